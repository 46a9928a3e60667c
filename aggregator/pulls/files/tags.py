"""The tag from which a project computes its version."""

import re
from collections.abc import Iterable

from aggregator.pulls.fix import TAG_HEADER

_VERSION = re.compile(
    r"(?P<name>[a-z][\w-]{0,40}-)?v?(?P<numbers>\d{1,8}(?:\.\d{1,8}){1,3})"
    r"(?:[.-]?(?P<stage>a|alpha|b|beta|rc|post)\.?(?P<step>\d{0,4}))?",
    re.ASCII | re.IGNORECASE,
)


def write_tag_header(tags: Iterable[str]) -> dict[str, str]:
    """The headers of an archive, with the highest version. A tag with a name may belong to a part of the project."""

    def rank(tag: re.Match[str]) -> tuple[bool, list[int], int, int]:
        stage = "abr-p".index((tag["stage"] or "-")[0].lower())
        return not tag["name"], [*map(int, tag["numbers"].split("."))], stage, int(tag["step"] or 0)

    newest = max(filter(None, map(_VERSION.fullmatch, tags)), key=rank, default=None)
    return {TAG_HEADER: newest[0]} if newest else {}

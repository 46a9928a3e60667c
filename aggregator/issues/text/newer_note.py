"""The sentence at the end of an issue's first line that names a newer release without the error.

The hidden status holds a *mark* of each named release, which is a short hash. So the list of issues shows whether the
sentence is up to date.
"""

import re
from collections.abc import Mapping
from hashlib import blake2b

from msgspec.structs import replace

from aggregator.counts.release_names import read_release
from aggregator.issues.text.issue_status import (
    MARK_BYTES,
    NAMES,
    hide_status,
    read_status,
    replace_status,
)
from aggregator.issues.text.release_text import describe_release
from aggregator.issues.text.status_text import enumerated

_STATUS_START = "<!-- error-aggregator-status "
_OPENING = "**This error has not occurred in the newer "
# The line of an active error ends with "UTC", and has a full stop only before this sentence.
_SENTENCE = re.compile(rf"(?:(?<=UTC)\.)? ({re.escape(_OPENING)}.{{1,1500}}?\.\*\*)")
_MARK = re.compile(f"[0-9a-f]{{{2 * MARK_BYTES}}}")


def mark_release(service: str, release: str) -> str:
    text = f"{service}\n{read_release(release).key}"
    return blake2b(text.encode(errors="replace"), digest_size=MARK_BYTES).hexdigest()


def list_marks(releases: Mapping[str, str]) -> list[str]:
    """The marks of the releases that the sentence has room for. `releases` has one release for each service."""
    return [mark_release(service, releases[service]) for service in sorted(releases)[:NAMES]]


def read_marks(body: str) -> list[str]:
    status = read_status(body)
    return _MARK.findall(status.newer) if status else []


def with_newer_note(body: str, releases: Mapping[str, str], repository_url: str) -> str:
    """`body` with the sentence about these releases, if there is room for it. Without releases, it is removed."""
    sentence = _describe(releases, repository_url) if releases else ""
    return _with_sentence(body, sentence, "".join(list_marks(releases)))


def keep_newer_note(old: str, new: str) -> str:
    """`new` is the body `old` with a rewritten first line, which gets the old line's sentence.

    If a person has changed the sentence, its marks are dropped, so that the next run writes it again.
    """
    found, marks = _SENTENCE.search(_read_line(old)), read_marks(old)
    if not found or not marks:
        return _with_sentence(new, "", "")
    return _with_sentence(new, found[1], "".join(marks))


def _describe(releases: Mapping[str, str], repository_url: str) -> str:
    def describe(service: str) -> str:
        name = describe_release(releases[service], repository_url)
        return name if len(releases) == 1 else f"{name} of {enumerated([service])}"

    noun = "release" if len(releases) == 1 else "releases"
    return f"{_OPENING}{noun} {enumerated(sorted(releases), describe=describe)}.**"


def _with_sentence(body: str, sentence: str, marks: str) -> str:
    status = read_status(body)
    if status is None or not (sentence or status.newer):
        return body
    line = _SENTENCE.sub("", _read_line(body)).rstrip()
    if sentence:
        line += f". {sentence}" if line.endswith("UTC") else f" {sentence}"
    return replace_status(body, f"{line} {hide_status(replace(status, newer=marks))}")


def _read_line(body: str) -> str:
    """The text before the hidden status, from the beginning of its line."""
    before = body.partition(_STATUS_START)[0]
    return before.rpartition("\n")[2].rpartition("\r")[2]

"""The line that follows the status of an issue while the releases of its error no longer run.

A hidden comment holds a checksum of the releases, so the list of issues shows whether the line is up to date.
"""

import re
from collections.abc import Collection
from functools import partial
from hashlib import blake2b

from aggregator.issues.text.issue_status import BODY_CHARS
from aggregator.issues.text.newer_note import with_newer_note
from aggregator.issues.text.release_text import describe_release
from aggregator.issues.text.status_text import enumerated

_NOTE = re.compile(
    r"(?:\r?\n){0,2}(?:\*\*This error has occurred only in [^\r\n]{0,1500}?)?"
    r"<!-- error-aggregator-stopped ([0-9a-f]{8}) -->"
)
_STATUS_LINE = re.compile(r"<!-- error-aggregator-status [^\r\n]*")


def has_rollback_note(body: str) -> bool:
    return "<!-- error-aggregator-stopped " in body


def shows_rollback(body: str, releases: Collection[str]) -> bool:
    """Whether the body has the note about these releases. Without releases: whether it has no note."""
    found = _NOTE.search(body)
    return (found[1] if found else "") == (_checksum(releases) if releases else "")


def with_rollback_note(body: str, releases: Collection[str], repository_url: str) -> str:
    """`body` with the note about these releases, if there is room for it. Without releases, the note is removed."""
    rest = _NOTE.sub("", body)
    if releases:  # This note excludes the sentence about a newer release.
        rest = with_newer_note(rest, {}, repository_url)
    status = _STATUS_LINE.search(rest)
    if not releases or not status:
        return rest
    names = enumerated(
        sorted(releases), describe=partial(describe_release, repository_url=repository_url)
    )
    noun, verb = ("release", "runs") if len(releases) == 1 else ("releases", "run")
    hidden = f"<!-- error-aggregator-stopped {_checksum(releases)} -->"
    note = f"\n\n**This error has occurred only in {noun} {names}, which no longer {verb}.** {hidden}"
    new = rest[: status.end()] + note + rest[status.end() :]
    return new if len(new) <= BODY_CHARS else rest


def _checksum(releases: Collection[str]) -> str:
    return blake2b("\n".join(sorted(releases)).encode(errors="replace"), digest_size=4).hexdigest()

"""The words with which the first line of an issue begins while its error is muted.

A hidden comment holds their checksum, so the list of issues shows whether they are up to date.
"""

import re
from hashlib import blake2b
from typing import Any

from aggregator.base.text import dated_time, plural, truncate, word
from aggregator.issues.text.issue_status import BODY_CHARS
from aggregator.issues.text.release_text import describe_release
from aggregator.issues.triage.mutes import end_of
from aggregator.issues.triage.orders import REASON_BYTES, reason_of
from aggregator.redact import redact_public

_HIDDEN = re.compile(r"<!-- error-aggregator-mute ([0-9a-f]{8}) -->")
_NOTE = re.compile(rf"(\*\*Muted[^\n]{{0,300}}?\*\* )?{_HIDDEN.pattern} ?")


def describe_mute(mute: Any) -> str:
    """`Muted until 12 Dec 2026 06:04 UTC: known vendor problem`, as Markdown that is short enough for `_NOTE`."""
    reason = truncate(word(reason_of(mute).rstrip(".!")), REASON_BYTES)
    return f"{_describe_end(mute)}: {reason}" if reason else _describe_end(mute)


def _describe_end(mute: Any) -> str:
    if ends := end_of(mute):
        return f"Muted until {dated_time(ends)} UTC"
    match mute:
        case {"until": "rate", "count": int(count)}:
            return f"Muted until it occurs more than {plural(count, 'time')} in 15 minutes"
        case {"until": "release", "release": str(name)}:
            return f"Muted until it occurs in release {describe_release(name)}"
        case {"until": "environment", "environment": str(name)}:
            return f"Muted until it occurs in {word(redact_public(name))}"
        case _:
            return "Muted"


def shows_mute(body: str, mute: Any) -> bool:
    """Whether the body has the note about this mute. With None: whether it has no note."""
    found = _HIDDEN.search(body)
    return (found[1] if found else None) == (_checksum(mute) if mute else None)


def with_mute(body: str, mute: Any) -> str:
    """`body` with the note about this mute, if there is room for it. None removes the note."""
    rest = _NOTE.sub("", body)
    if rest != body:
        rest = rest.lstrip("\r\n")
    if not mute:
        return rest
    has_status = "<!-- error-aggregator-status " in rest.partition("\n")[0]
    gap = " " if has_status else "\n\n"
    new = f"**{describe_mute(mute)}.** <!-- error-aggregator-mute {_checksum(mute)} -->{gap}{rest}"
    return new if len(new) <= BODY_CHARS else rest


def _checksum(mute: Any) -> str:
    return blake2b(describe_mute(mute).encode(), digest_size=4).hexdigest()

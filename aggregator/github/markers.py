"""The hidden lines by which we recognise our own issues and comments.

A marker is valid only with its HMAC under the fleet's marker key, so error text cannot forge one. But anybody can copy
one. So a marker counts only in the issues of some authors (see `read_own_issue`), and the marker of a comment names its
issue. People may edit everything around a marker.
"""

import hashlib
import hmac
import re
from itertools import islice

from aggregator.base.old_formats import former_event

_ISSUE = re.compile(  # f80939c wrote `root`
    r"<!-- error-aggregator:1 repository=([!-~]+) (?:group|root)=([!-~]+) generation=([0-9]{1,9})"
    r" mac=([0-9a-f]{32}) -->"
)
_EVENT = re.compile(r"<!-- error-aggregator-event:1 ([!-~]++) ")
_HIDDEN = re.compile(r"<!-- error-aggregator[ -;=?-~]*+>")
FIRST = 4  # hidden lines of a body that are kept; ours has two, and one each for mute and pattern
HIDDEN_CHARS = 2_000  # of these lines together. If a status block is longer, the issue itself is read


def issue_marker(key: bytes, repository: str, group: str, generation: int) -> str:
    """The line that makes an issue the one about `group`."""
    mac = _mac(key, "issue", repository.lower(), group, str(generation))
    return f"<!-- error-aggregator:1 repository={repository} group={group} generation={generation} mac={mac} -->"


def read_issue_marker(key: bytes, body: str) -> tuple[str, int] | None:
    """(group, generation) of the first genuine marker in `body`; None if there is none."""
    for repository, group, generation, mac in _ISSUE.findall(body):
        if hmac.compare_digest(mac, _mac(key, "issue", repository.lower(), group, generation)):
            return group, int(generation)
    return None


def hidden_lines(body: str) -> str:
    """The marker of an issue and the numbers of its status block, without the text around them."""
    return "\n".join(found[0] for found in islice(_HIDDEN.finditer(body), FIRST))[:HIDDEN_CHARS]


def has_marker(body: str) -> bool:
    """Whether there is an issue marker, made with any key."""
    return _ISSUE.search(body) is not None


def event_marker(key: bytes, event: str) -> str:
    """The line that makes a comment the one about `event` (no white space), so that it is made once."""
    return f"<!-- error-aggregator-event:1 {event} mac={_mac(key, 'event', event)} -->"


def has_event(key: bytes, body: str, event: str) -> bool:
    """Whether `body` carries the genuine marker of `event`."""
    return any(event_marker(key, each) in body for each in {event, former_event(event)})


def is_own_comment(key: bytes, body: str) -> bool:
    """Whether a comment begins with the genuine marker of any event."""
    return bool(read_own_event(key, body))


def read_own_event(key: bytes, body: str) -> str:
    """The event with whose genuine marker a comment begins. It is empty for any other comment."""
    found = _EVENT.match(body)
    return found[1] if found and body.startswith(event_marker(key, found[1])) else ""


def _mac(key: bytes, *parts: str) -> str:
    return hmac.new(key, "\0".join(parts).encode(), hashlib.sha256).hexdigest()[:32]

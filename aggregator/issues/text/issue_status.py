"""Reads and writes the status of an issue. It is stored on GitHub, so every later release must read it.

The first line of the body is the status: how often the error occurred, where, and since when. This program writes it
again. A hidden comment at the end of the line carries the numbers, and only that comment is read, so people may edit
everything that they see. The rest stays as it is, byte for byte, unless it lacks its stack trace (see `late_trace`)
or lists callers (see `callers_text`).
"""

import heapq
import re
from collections import Counter
from hashlib import blake2b
from typing import Annotated

import msgspec
from msgspec.structs import replace

from aggregator.base.old_formats import upgrade_status
from aggregator.counts.tally import MAX_COUNT, MAX_TIME, Total
from aggregator.issues.bundles import Bundle

BODY_CHARS = 65_536  # of an issue or a comment: GitHub takes no more
NAMES = 3  # of machines, services or releases in the line; further ones are counted
# seconds after which the line is written again while the error occurs: at most a day with the tick
STALE = 20 * 3600.0
RECORDED = 8  # environments in the hidden comment: the most frequent ones
MARK_BYTES = 3  # of the hash of each

_STATUS = re.compile(r"<!-- error-aggregator-status ([a-z0-9= ]{1,300}) -->")
_OPTIONAL = frozenset({"environments", "quiet", "closes", "kept", "callers", "newer", "duplicates"})
_FIELD = re.compile(r"(?<!\w)(\w++)=(\S*+)")


Number = Annotated[int, msgspec.Meta(ge=0, le=MAX_COUNT)]
Seconds = Annotated[int, msgspec.Meta(ge=0, lt=int(MAX_TIME))]


class IssueStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The numbers in the hidden comment. Times are Unix seconds."""

    count: Number  # within the lookback
    first: Seconds
    last: Seconds
    reopened: Number = 0  # times
    updated: Seconds = 0  # when the line was written
    environments: str = ""  # their hashes; empty: it had none, or an earlier release wrote the line
    # The stage of a quiet issue (see `life.quiet`).
    quiet: Number = 0  # 1 if the line says when the error was last seen
    closes: Seconds = 0  # the announced time of the closing
    kept: Number = 0  # 1 if a person has attended to the issue, so that it stays open
    callers: Number = 0  # 1 if the issue has got a list of callers
    newer: str = ""  # the hashes of the newer releases that the line names (see `newer_note`)
    # The line includes the counts of this many issues that people have closed as duplicates.
    duplicates: Number = 0


def status_of(bundle: Bundle, now: float, old: IssueStatus | None = None) -> IssueStatus:
    """The status of `bundle` at `now`. Some of it only the issue remembers: `old` is the status that stands there."""
    first = int(bundle.total.first)
    last = int(bundle.total.last)
    status = IssueStatus(
        count=bundle.total.count,
        first=first,
        last=last,
        updated=int(now),
        environments="".join(_mark_environments(bundle.total)),
        callers=int(bool(bundle.callers)),
        duplicates=bundle.duplicates,
    )
    return replace(status, first=min(old.first, first), reopened=old.reopened) if old else status


def needs_update(old: IssueStatus | None, new: IssueStatus, interval: float) -> bool:
    """Whether to write the line again: if the count gained a digit, or the error occurs and the line is a day old.

    `interval`: seconds that must pass between two updates.
    """
    if old is None:
        return True
    if old.quiet:  # Counts that move into the history are no news, but any occurrence is.
        return new.last > old.last
    age = abs(new.updated - old.updated)  # the clock that wrote it need not be ours
    if age < interval:
        return False
    gained_digit = len(str(new.count)) > len(str(old.count))
    return gained_digit or (age > STALE and new.last > old.last)


def lacks_news(old: IssueStatus, bundle: Bundle, returned: float) -> bool:
    """Whether the line is older than a return, a further environment or the bug's second caller.

    Such an update waits for no interval.
    `returned`: the closing after which the error came back, in Unix seconds; 0: none.
    """
    total, marks = bundle.total, _mark_environments(bundle.total)
    if old.quiet or (total.count, int(total.last)) == (old.count, old.last):
        return False
    if bool(old.callers) != bool(bundle.callers):
        return True
    if old.last < int(returned) <= total.last or (
        int(total.first) > old.last and (bundle.members or marks)
    ):
        return True
    if not old.environments:
        has_unnamed = sum(total.environments.values()) < total.count
        return len(marks) + has_unnamed > 1 and (int(total.last) > old.last or total.count > old.count)
    # Among many environments, only those matter that the line names.
    is_full = len(old.environments) >= RECORDED * MARK_BYTES * 2
    return any(mark not in old.environments for mark in (marks[:NAMES] if is_full else marks))


def _mark_environments(total: Total) -> list[str]:
    counts = Counter[str]()
    for name, count in total.environments.items():
        counts[name.casefold()] += count
    names = heapq.nsmallest(RECORDED, counts, key=lambda name: (-counts[name], name))
    return [blake2b(name.encode(errors="replace"), digest_size=MARK_BYTES).hexdigest() for name in names]


def hide_status(status: IssueStatus) -> str:
    """The hidden comment. It leaves out the optional fields that are empty."""
    fields = msgspec.structs.asdict(status).items()
    numbers = " ".join(f"{name}={value}" for name, value in fields if value or name not in _OPTIONAL)
    return f"<!-- error-aggregator-status {numbers} -->"


def read_status(body: str) -> IssueStatus | None:
    """The numbers in `body`; None if there are none that make sense."""
    found = _STATUS.search(body) or _STATUS.search(upgrade_status(body))
    if not found:
        return None
    fields: dict[str, str] = dict(_FIELD.findall(found[1]))
    try:
        return msgspec.convert(fields, IssueStatus, strict=False)
    except msgspec.ValidationError:
        return None


def replace_status(body: str, line: str) -> str:
    """`body` with `line` in the place of its status line.

    If somebody removed that line, the new one comes first. If GitHub's limit leaves no room, `body` stays as it is:
    the words of people matter more than our numbers.
    """
    text = body if _STATUS.search(body) else upgrade_status(body)
    found = _STATUS.search(text)
    if not found:
        new = f"{line}\n\n{body}" if body else line
    else:
        start = max(text.rfind(end, 0, found.start()) for end in "\r\n") + 1
        new = text[:start] + line + text[found.end() :]
    return new if len(new) <= BODY_CHARS else body


def with_line(body: str, ending: re.Pattern[str], line: str) -> str:
    """`body` with `line` in the place of the line with this ending, or at its end if somebody removed that."""
    new = f"{body}\n\n{line}"
    if found := ending.search(body):
        new = body[: body.rfind("\n", 0, found.start()) + 1] + line + body[found.end() :]
    return new if len(new) <= BODY_CHARS else body

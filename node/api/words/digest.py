"""The lines of the digest, for the terminal and for notifications."""

from collections.abc import Sequence
from datetime import datetime
from typing import NamedTuple

from aggregator.base.text import how_often, join_with_and, plural
from node.api.schemas.digest import Digest, DigestError, Reminder
from node.api.words.answers import NAME

LINES = 15
LABELS = {
    "outage": "Outage",
    "machine": "Broken machine",
    "back": "Back",
    "new": "New",
    "worse": "Worse",
    "ongoing": "Ongoing",
}
NAMED, SERVICES = 3, 8  # A line names this many reminders or running services, and counts the rest.
ENVIRONMENTS = 2  # The line of an error names this many environments.


class Line(NamedTuple):
    """A narrow screen may shorten `text`, but not `ending`."""

    text: str
    ending: str = ""
    url: str = ""


def write_digest(digest: Digest) -> list[Line]:
    if digest.is_quiet:
        return [Line(_describe_quiet(digest))]
    return [*_write_head(digest), *map(_describe_error, digest.worst), *_write_reminders(digest)]


def count_free_lines(digest: Digest) -> int:
    """The number of errors for which the digest has room."""
    return LINES - len(_write_head(digest)) - len(_write_reminders(digest))


def _write_head(digest: Digest) -> list[Line]:
    totals = digest.totals
    changes = [
        f"{totals[each]:,} {each}"
        for each in ("new", "back", "worse", "held", "resolved")
        if totals.get(each)
    ]
    text = f"Since {_name_start(digest)}: {_describe_totals(digest)}"
    lines = [Line(text, f" ({', '.join(changes)})" if changes else "")]
    return [*lines, Line(f"Incomplete: {digest.warning}")] if digest.warning else lines


def _describe_quiet(digest: Digest) -> str:
    totals = _describe_totals(digest) + (", nothing that needs attention" if digest.errors else "")
    running = f"Running: {_enumerate(digest.running, SERVICES)}."
    if not digest.running:
        running = "No service says that it runs, so errors may be missing."
    return f"Quiet since {_name_start(digest)}: {totals}. {running}"


def _describe_totals(digest: Digest) -> str:
    if not digest.errors:
        return "no errors"
    return f"{plural(digest.errors, 'error')}, {plural(digest.occurrences, 'time')}"


def _name_start(digest: Digest) -> str:
    start = datetime.fromisoformat(digest.since)
    day = f"{start.day} {start:%b}"
    return f"{day} {start:%H:%M} UTC" if start.hour or start.minute else day


def _describe_error(error: DigestError) -> Line:
    facts = error.services[:1] if len(error.services) < 2 else [plural(len(error.services), "service")]
    if error.environments:
        facts = [" ".join([*facts, "in", _enumerate(error.environments, ENVIRONMENTS)])]
    facts.append(how_often(error.count, error.at_least))
    if error.section == "worse":
        facts.append(f"usually {error.usual:,}")
    issue = (
        f"#{error.issue} closed as duplicate of #{error.original}"
        if error.original
        else f"#{error.issue}"
    )
    facts.append(issue if error.issue else error.name[:NAME])
    label = LABELS[error.section]
    title = error.title.removeprefix(f"{label}: ")
    return Line(f"{label}: {title}", f" ({', '.join(facts)})", error.original_url or error.url)


def _write_reminders(digest: Digest) -> list[Line]:
    kinds: dict[str, Sequence[Reminder]] = {
        "Fixes to review": digest.fixes,
        "Red workflows": digest.workflows,
        "Late jobs": digest.jobs,
    }
    return [
        Line(f"{label}: {_enumerate([each.name for each in some], NAMED)}", url=some[0].url)
        for label, some in kinds.items()
        if some
    ]


def _enumerate(names: list[str], most: int) -> str:
    more = [f"{len(names) - most:,} more"] if len(names) > most else []
    return join_with_and([*names[:most], *more])

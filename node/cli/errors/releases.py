"""`aggregator releases` lists the releases, `releases show` sorts the errors of one, and `releases check` judges it."""

import sys
import textwrap
import time
from collections.abc import Iterable

from aggregator.counts.release_names import shorten_release
from aggregator.times import read_duration
from node.api.client import Refused, Unreachable
from node.api.schemas.releases import (
    ErrorGroup,
    ReleaseFilter,
    ReleaseList,
    ReleaseVerdict,
    ServiceRelease,
)
from node.api.words import releases as words
from node.cli.command import DONE, PROBLEM, UNREACHABLE, Answer, Cli, Usage, complain
from node.cli.tables import BOLD, NAME, ago, paint, safe, table
from node.config import SetupError

NO_VERDICT = UNREACHABLE  # the exit code
POLL = 1.0  # seconds between two questions of `--wait`
LINE = 80  # characters
SHOWN = 20  # A group prints this many errors.
FIGURES = {"Known": ("TIMES", "RATE", "RATE BEFORE"), "Not seen": ("TIMES BEFORE", "RATE BEFORE")}
IGNORED = "An error with a reason in brackets does not count against the release."
CLEAR_LINE = "\r\x1b[K"


def releases(cli: Cli, service: str = "", environment: str = "") -> Answer:
    found = cli.node.releases(ReleaseFilter(service=service, environment=environment))
    _warn(cli, found.warnings)
    return Answer(found, lambda found: _format_list(found, service))


def show(cli: Cli, name: str, service: str = "", environment: str = "") -> Answer | int:
    found = cli.node.release(
        _require_name(name), ReleaseFilter(service=service, environment=environment)
    )
    if found.passed is None:
        return complain(found.reason, NO_VERDICT)
    _warn(cli, found.warnings)
    return Answer(found, lambda found: _format_groups(found, service))


def check(
    cli: Cli, name: str, service: str = "", environment: str = "", min_count: int = 1, wait: str = "0s"
) -> Answer | int:
    """Only a verdict against the release exits with 1, because deploy scripts roll back on that."""
    seconds = read_duration(wait)
    if seconds is None:
        raise Usage(f"--wait {safe(wait)}: expected a duration with a unit, such as 30s, 10m or 1h")
    wanted = ReleaseFilter(service=service, environment=environment, min_count=min_count, brief=True)
    try:
        found = _watch(cli, _require_name(name), wanted, seconds)
    except (Refused, Unreachable, SetupError) as error:
        found = ReleaseVerdict(release=name, passed=None, reason=str(error))
    if found.passed is None:
        complain(f"no verdict: {found.reason}", NO_VERDICT)
        return Answer(found, "", NO_VERDICT) if cli.as_json else NO_VERDICT
    _warn(cli, found.warnings)
    return Answer(
        found, lambda found: _format_verdict(found, service), DONE if found.passed else PROBLEM
    )


def _require_name(name: str) -> str:
    if not name.strip():  # A script's variable was not set.
        raise Usage("the name of the release is empty: `aggregator releases` lists the names")
    return name


def _watch(cli: Cli, name: str, wanted: ReleaseFilter, seconds: float) -> ReleaseVerdict:
    """Ask until the release fails or the time is over. A node that has answered once may restart meanwhile."""
    deadline, has_answered = time.monotonic() + seconds, False
    is_terminal = seconds > 0 and sys.stderr.isatty()
    try:
        while True:
            is_last = time.monotonic() >= deadline
            try:
                found, has_answered = cli.node.release(name, wanted), True
            except Unreachable as error:
                if not has_answered:
                    raise
                found = ReleaseVerdict(release=name, passed=None, reason=str(error))
            if found.passed is False or is_last:
                return found
            left = max(deadline - time.monotonic(), 0.0)
            if is_terminal:
                print(CLEAR_LINE + _format_progress(found, left), end="", file=sys.stderr, flush=True)
            time.sleep(min(POLL, left))
    finally:
        if is_terminal:
            print(CLEAR_LINE, end="", file=sys.stderr, flush=True)


def _format_progress(found: ReleaseVerdict, left: float) -> str:
    state = (
        "waiting for the node" if found.passed is None else "passing" if found.services else "no errors"
    )
    name = safe(shorten_release(found.release))[:32]
    return f"Watching {name}: {state} so far, {int(left) // 60}:{int(left) % 60:02} left"


def _warn(cli: Cli, warnings: Iterable[str]) -> None:
    for warning in () if cli.as_json else warnings:
        print(_fill(f"Warning: {warning}"), file=sys.stderr)


def _fill(text: str) -> str:
    return textwrap.fill(safe(text), LINE, break_long_words=False, break_on_hyphens=False)


def _format_list(found: ReleaseList, service: str) -> str:
    if not found.releases and service:
        return _fill(f"No error of the service {service} has named a release in the last 30 days.")
    if not found.releases:
        return f'{words.NO_RELEASES}\nTo name one: aggregator.install(release="1.0"), or AGGREGATOR_RELEASE=1.0'
    rows = [
        (
            row.service or "-",
            words.name_version(row.name, row.service),
            ago(row.first_seen),
            row.new,
            row.returned,
        )
        for row in found.releases
    ]
    listed = table(("SERVICE", "RELEASE", "FIRST SEEN", "NEW", "RETURNED"), rows, "")
    return f"{listed}\n\nTo see one: aggregator releases show RELEASE" if sys.stdout.isatty() else listed


def _format_verdict(found: ReleaseVerdict, service: str) -> str:
    if not found.services:
        return _format_unknown(found, service, "Passed. ")
    parts: list[str] = []
    for each in found.services:
        verdict = "Failed" if each.has_failed else "Passed"
        row = each.summary
        parts.append(_fill(f"{verdict}: {words.name_release(row)} has {words.describe_verdict(each)}."))
        parts += _format_service(each)
    return "\n\n".join(parts + _list_notes(found))


def _format_groups(found: ReleaseVerdict, service: str) -> str:
    if not found.services:
        return _format_unknown(found, service)
    parts: list[str] = []
    for each in found.services:
        row = each.summary
        previous = f", after {words.name_version(each.previous, row.service)}" if each.previous else ""
        text = f"{words.name_release(row)} was first seen {ago(row.first_seen)}{previous}."
        parts.append(_fill(f"{text} It has {words.describe_verdict(each)}."))
        parts += _format_service(each)
    return "\n\n".join(parts + _list_notes(found))


def _format_unknown(found: ReleaseVerdict, service: str, verdict: str = "") -> str:
    names = ", ".join(found.known_releases)
    known = f"The latest releases are {names}." if names else words.NO_RELEASES
    return f"{_fill(verdict + words.explain_unknown(found.release, service))}\n{_fill(known)}"


def _format_service(found: ServiceRelease) -> list[str]:
    return [
        f"{paint(name, BOLD)}: {safe(meaning)}\n{_format_errors(group, FIGURES.get(name))}"
        for name, meaning, group in words.list_groups(found)
    ]


def _format_errors(group: ErrorGroup, figures: tuple[str, ...] | None) -> str:
    """Without `figures`, each error has its count and its issue."""
    rows: list[tuple[str, ...]] = []
    for each in group.errors[:SHOWN]:
        cells = words.list_figures(each)
        if not figures:
            cells = cells[0], f"#{each.issue.number}" if each.issue else "-"
        rows.append(
            (each.name[:NAME], *cells, f"[{each.ignored}] {each.title}" if each.ignored else each.title)
        )
    more = f"\nand {group.total - len(rows):,} more" if group.total > len(rows) else ""
    return table(("ERROR", *(figures or ("TIMES", "ISSUE")), "TITLE"), rows, "") + more


def _list_notes(found: ReleaseVerdict) -> list[str]:
    changes = [error for each in found.services for error in (*each.new.errors, *each.returned.errors)]
    known = [error for each in found.services for error in each.known.errors[:SHOWN]]
    notes = [
        IGNORED if any(each.ignored for each in changes) else "",
        words.RATES if known else "",
        "" if all(each.exact for each in (*changes, *known)) else words.UPPER_BOUND,
    ]
    return ["\n".join(map(_fill, filter(None, notes)))] if any(notes) else []

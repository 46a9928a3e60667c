"""`aggregator releases` lists the releases, `releases show` sorts the errors of one, and `releases check` judges it."""

import shutil
import sys
import textwrap
import time
from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from aggregator.base.text import join_with_and, plural
from aggregator.base.times import read_duration
from aggregator.base.width import display_width
from aggregator.counts.release_names import is_same_release, shorten_release
from node.api.client import InvalidRequest, Refused, Unreachable
from node.api.schemas.releases import (
    ErrorGroup,
    ReleaseError,
    ReleaseFilter,
    ReleaseList,
    ReleaseVerdict,
    ServiceRelease,
)
from node.api.words import releases as words
from node.api.words.answers import NAME, ago, safe
from node.api.words.callers import MUTED_BEFORE, describe_judged_caller
from node.api.words.links import describe_link, explain_links, write_split_command
from node.cli.command import DONE, PROBLEM, UNREACHABLE, Answer, Cli, Usage, complain
from node.cli.tables import BOLD, GAP, paint, table
from node.config import SetupError

NO_VERDICT = UNREACHABLE  # the exit code
POLL = 1.0  # seconds between two questions of `--wait`
# Some CI systems end a silent job, so `--wait` prints a line after this many seconds if it has no terminal.
PROGRESS = 60.0
RESTART = 60.0  # A wait lasts at most this many seconds longer if the node is restarting at its end.
STARTUP = 15.0  # Even without `--wait`, a release has this many seconds to announce its start.
LINE = 80  # characters
SHOWN = 20  # A group prints this many errors.
HINTS = 5  # A verdict explains this many errors that are callers, began elsewhere or have a namesake.
FIGURES = {
    "Rising": ("TIMES", "PEAK", "PEAK BEFORE"),
    "Known": ("TIMES", "RATE", "RATE BEFORE"),
    "Not seen": ("TIMES BEFORE", "RATE BEFORE"),
}
IGNORED = "An error with a reason in brackets does not count against the release."
ELSEWHERE = "new since 10 minutes before this check, without effect on the verdict"
CLEAR_LINE = "\r\x1b[K"


def releases(cli: Cli, service: str = "", environment: str = "") -> Answer:
    found = cli.node.releases(ReleaseFilter(service=service, environment=environment))
    _warn(cli, found.warnings)
    return Answer(found, lambda found: _format_list(found, service))


def show(cli: Cli, name: str, service: str = "", environment: str = "") -> Answer | int:
    found = cli.node.release(
        _require_name(name), ReleaseFilter(service=service, environment=environment)
    )
    if found.passed is None and not found.doubts:
        return complain(found.reason, NO_VERDICT)
    _warn(cli, [*found.warnings, *found.doubts])
    return Answer(found, lambda found: _format_groups(found, service))


def check(
    cli: Cli,
    name: str,
    service: str = "",
    environment: str = "",
    min_count: int = 1,
    wait: str = "0s",
    against: str = "",
    expect_running: bool = False,
) -> Answer | int:
    """Only a verdict against the release exits with 1, because deploy scripts roll back on that."""
    seconds = read_duration(wait)
    if seconds is None:
        raise Usage(f"--wait {safe(wait)}: expected a duration with a unit, such as 30s, 10m or 1h")
    wanted = ReleaseFilter(
        service=service,
        environment=environment,
        min_count=min_count,
        brief=True,
        against=against.strip(),
        expect_running=expect_running,
    )
    _require_name(name)
    if seconds > 0 and not sys.stderr.isatty():  # The log of a deploy must show why nothing happens.
        print(_fill(f"Watching {shorten_release(name)} for {wait}."), file=sys.stderr, flush=True)
    try:
        found = _watch(cli, name, wanted, seconds)
    except InvalidRequest as error:
        raise Usage(str(error)) from None
    except (Refused, Unreachable, SetupError) as error:
        found = ReleaseVerdict(release=name, passed=None, reason=str(error))
    if found.passed is None and not found.doubts:
        complain(f"no verdict: {found.reason}", NO_VERDICT)
        return Answer(found, "", NO_VERDICT) if cli.as_json else NO_VERDICT
    _warn(cli, found.warnings)
    code = NO_VERDICT if found.passed is None else DONE if found.passed else PROBLEM
    return Answer(found, lambda found: _format_verdict(found, service) + _format_elsewhere(found), code)


def _require_name(name: str) -> str:
    if not name.strip():  # A script's variable was not set.
        raise Usage("the name of the release is empty: `aggregator releases` lists the names")
    return name


def _watch(cli: Cli, name: str, wanted: ReleaseFilter, seconds: float) -> ReleaseVerdict:
    """Ask until the release fails or the time is over. A node that has answered once may restart meanwhile."""
    began, has_answered, next_line = time.monotonic(), False, PROGRESS
    is_terminal = seconds > 0 and sys.stderr.isatty()
    # The node lists errors elsewhere only during a wait, and the first answer may already end the wait.
    wanted = replace(wanted, waited=min(seconds, 0.001))
    try:
        while True:
            try:
                found, has_answered = cli.node.release(name, wanted), True
            except Unreachable as error:
                if not has_answered:
                    raise
                found = ReleaseVerdict(release=name, passed=None, reason=str(error))
            is_starting = found.passed is None and not found.doubts
            end = seconds + min(seconds, RESTART) if is_starting else seconds
            if found.awaits_start:  # A program that has started late needs time to show that it stays.
                is_running = any(each.summary.state == "running" for each in found.services)
                end = max(end, 2 * STARTUP if is_running else STARTUP)
            if found.passed is False or wanted.waited >= end:
                return found
            left = max(began + end - time.monotonic(), 0.0)
            if is_terminal:
                print(CLEAR_LINE + _format_progress(found, left), end="", file=sys.stderr, flush=True)
            elif wanted.waited >= next_line:
                print(_format_progress(found, left), file=sys.stderr, flush=True)
                next_line = (wanted.waited // PROGRESS + 1) * PROGRESS
            time.sleep(min(POLL, left))
            nodes = wanted.earlier_nodes or " ".join(found.reachable_nodes)
            wanted = replace(wanted, waited=time.monotonic() - began, earlier_nodes=nodes)
    finally:
        if is_terminal:
            print(CLEAR_LINE, end="", file=sys.stderr, flush=True)


def _format_progress(found: ReleaseVerdict, left: float) -> str:
    state = "passing" if found.services else "no errors"
    if found.passed is None:
        state = "no verdict" if found.doubts else "waiting for the node"
    name = safe(shorten_release(found.release))[:32]
    return f"Watching {name}: {state} so far, {int(left) // 60}:{int(left) % 60:02} left"


def _warn(cli: Cli, warnings: Iterable[str]) -> None:
    for warning in () if cli.as_json else warnings:
        print(_fill(f"Warning: {warning}"), file=sys.stderr)


def _fill(text: str) -> str:
    return textwrap.fill(safe(text), LINE, break_long_words=False, break_on_hyphens=False)


def _format_list(found: ReleaseList, service: str) -> str:
    if not found.releases and service:
        return _fill(words.explain_empty_list(service))
    if not found.releases:
        return f'{words.NO_RELEASES}\nTo name one: aggregator.install(release="1.0"), or AGGREGATOR_RELEASE=1.0'
    rows = [
        (
            row.service or "-",
            words.name_version(row.name, row.service),
            words.name_version(row.baseline, row.service) or "-",
            ago(row.first_seen),
            row.new,
            row.returned,
            row.rising,
            words.RUNNING.get(row.state, row.state),
        )
        for row in found.releases
    ]
    columns = "SERVICE", "RELEASE", "BASELINE", "FIRST SEEN", "NEW", "RETURNED", "RISING", "RUNNING"
    parts = [_fit_list(columns, rows)]
    if found.omitted:
        parts.append(_fill(words.describe_omitted(sum(found.omitted.values()), service)))
    if unclear := [
        words.name_release(row) for row in found.releases if row.doubts and not row.has_failed
    ]:
        parts.append(_fill(f"There is no verdict on {join_with_and(unclear)}."))
    if sys.stdout.isatty():
        parts.append("To see one: aggregator releases show RELEASE")
    return "\n\n".join(parts)


def _fit_list(columns: Sequence[str], rows: Sequence[Sequence[object]]) -> str:
    """If long names leave no room on a terminal, omit columns that `releases show` also has."""
    cells = dict(zip(columns, zip(*rows, strict=True), strict=True))
    for optional in ("BASELINE", "FIRST SEEN"):
        widths = [
            max(display_width(safe(each)) for each in (name, *column)) for name, column in cells.items()
        ]
        width = sum(widths) + len(GAP) * (len(widths) - 1)
        if sys.stdout.isatty() and width > shutil.get_terminal_size().columns:
            del cells[optional]
    return table(list(cells), zip(*cells.values(), strict=True), "")


def _format_elsewhere(found: ReleaseVerdict) -> str:
    if not found.elsewhere:
        return ""
    rows = [
        (
            each.name[:NAME],
            f"{each.count:,}",
            ", ".join(each.services) or "-",
            shorten_release(each.first_release) or "-",
            each.title,
        )
        for each in found.elsewhere
    ]
    columns = "ERROR", "TIMES", "SERVICE", "RELEASE", "TITLE"
    text = f"\n\n{paint('Elsewhere', BOLD)}: {ELSEWHERE}\n{table(columns, rows, '')}"
    services = {each.summary.service for each in found.services}
    if broken := sum(
        is_same_release(found.baseline, each.first_release) and not services.isdisjoint(each.services)
        for each in found.elsewhere
        if found.baseline
    ):
        text += "\n\n" + _fill(
            f"Warning: the baseline {shorten_release(found.baseline)} has {plural(broken, 'new error')}. "
            "If a migration is the cause, a rollback of the code alone will not help."
        )
    return text


def _format_verdict(found: ReleaseVerdict, service: str) -> str:
    parts = [_fill(f"No verdict: {found.reason}")] if found.passed is None else []
    if not found.services:
        return "\n\n".join([*parts, _format_unknown(found, service, "Passed. " if found.passed else "")])
    for each in found.services:
        row = each.summary
        verdict = "Failed: " if each.has_failed else "" if found.doubts else "Passed: "
        baseline = words.describe_baseline(row.baseline, row.service)
        text = f"{verdict}{words.name_release(row)} has {words.describe_verdict(each)}. {baseline}"
        if found.passed and row.running_in:
            text += f" It is {words.describe_state(row)}."
        parts.append(_fill(text))
        parts += _format_service(each)
    return "\n\n".join(parts + _list_notes(found))


def _format_groups(found: ReleaseVerdict, service: str) -> str:
    if not found.services:
        return _format_unknown(found, service)
    parts: list[str] = []
    for each in found.services:
        row = each.summary
        text = f"{words.name_release(row)} was first seen {ago(row.first_seen)}."
        if state := words.describe_state(row):
            text += f" It is {state}."
        baseline = words.describe_baseline(row.baseline, row.service)
        parts.append(_fill(f"{text} It has {words.describe_verdict(each)}. {baseline}"))
        parts += _format_service(each)
    return "\n\n".join(parts + _list_notes(found))


def _format_unknown(found: ReleaseVerdict, service: str, verdict: str = "") -> str:
    names = ", ".join(found.known_releases)
    known = f"The latest releases are {names}." if names else words.NO_RELEASES
    if found.awaits_start:  # The reason has already said that the release is unknown.
        return _fill(known)
    baseline = f" {words.describe_baseline(found.baseline, service)}" if found.baseline else ""
    return f"{_fill(verdict + words.explain_unknown(found.release, service) + baseline)}\n{_fill(known)}"


def _format_service(found: ServiceRelease) -> list[str]:
    parts = [
        f"{paint(name, BOLD)}: {safe(meaning)}\n{_format_errors(group, FIGURES.get(name))}"
        for name, meaning, group in words.list_groups(found)
    ]
    hints = [
        _format_hints(each, found.summary.service)
        for group in (found.new, found.returned, found.rising)
        for each in group.errors[:SHOWN]
        if not each.ignored and (each.began_in or each.same_title or each.caller)
    ]
    return [*parts, *filter(None, ["\n".join(hints[:HINTS]), _format_links(found)])]


def _format_links(found: ServiceRelease) -> str:
    if not found.links:
        return ""
    lines = [f"{paint('Renamed', BOLD)}: {explain_links(found.links)}"]
    for link in found.links[:SHOWN]:
        lines += [_fill(link.title)] if link.title else []
        lines += [f"  {safe(describe_link(link))}", f"  To undo this: {write_split_command(link)}"]
    if more := len(found.links[SHOWN:]) + found.further_links:
        lines.append(f"and {more:,} more")
    return "\n".join(lines)


def _format_hints(error: ReleaseError, service: str) -> str:
    """The command has a line of its own, so that it can be copied."""
    name, namesake = error.name[:NAME], error.same_title[:NAME]
    lines = (
        [_fill(f"{name} began in {words.name_version(error.began_in, service)}.")]
        if error.began_in
        else []
    )
    if error.caller:
        lines.append(
            _fill(
                f"{name} {'counts' if error.further_callers else 'is'} {describe_judged_caller(error)}."
            )
        )
    if error.bug_muted:
        lines += [_fill(MUTED_BEFORE), f"  aggregator mute {error.caller_of[:NAME]}"]
    if namesake:
        lines.append(_fill(f"{name} has the same title as the known error {namesake}. {words.RENAMED}"))
        lines.append(f"  aggregator merge {namesake} {name}")
    return "\n".join(lines)


def _format_errors(group: ErrorGroup, figures: tuple[str, ...] | None) -> str:
    """Without `figures`, each error has its count and its issue."""
    rows: list[tuple[str, ...]] = []
    for each in group.errors[:SHOWN]:
        cells = words.list_figures(each)
        if not figures:
            cells = cells[0], f"#{each.issue.number}" if each.issue else "-"
        callers = f"{len(each.further_callers) + 1:,} callers" if each.further_callers else each.caller
        title = f"From {callers}: {each.title}" if callers else each.title
        rows.append((each.name[:NAME], *cells, f"[{each.ignored}] {title}" if each.ignored else title))
    more = f"\nand {group.total - len(rows):,} more" if group.total > len(rows) else ""
    return table(("ERROR", *(figures or ("TIMES", "ISSUE")), "TITLE"), rows, "") + more


def _list_notes(found: ReleaseVerdict) -> list[str]:
    rising = [error for each in found.services for error in each.rising.errors]
    changes = [error for each in found.services for error in (*each.new.errors, *each.returned.errors)]
    known = [error for each in found.services for error in each.known.errors[:SHOWN]]
    errors = *changes, *rising, *known
    notes = [
        IGNORED
        if found.passed is not None and any(each.ignored for each in (*changes, *rising))
        else "",
        words.PEAKS if rising else "",
        words.RATES if known else "",
        "" if all(each.exact for each in errors) else words.UPPER_BOUND,
        words.LOWER_BOUND if any(each.at_least for each in errors) else "",
    ]
    return ["\n".join(map(_fill, filter(None, notes)))] if any(notes) else []

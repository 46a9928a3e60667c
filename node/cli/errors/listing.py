"""Verbs about errors: errors, show and stats."""

import math
import shutil
import sys
import textwrap
from collections.abc import Sequence
from datetime import datetime, timedelta
from itertools import chain
from typing import Any

from msgspec.structs import replace

from aggregator.counts.affected import users
from aggregator.text import plural
from aggregator.times import is_bare_number, read_duration
from node.api.schemas.errors import (
    Detail,
    ErrorFilter,
    ErrorPage,
    ErrorRow,
    Lifetime,
    Listed,
    Series,
    Stats,
)
from node.api.schemas.patterns import PatternRow
from node.api.words.answers import (
    AT_LEAST,
    COUNTING,
    INEXACT,
    NAME,
    ONLY_RECENT,
    ONLY_SAMPLES,
    ago,
    bound_sign,
    change_text,
    count_text,
    environments_of,
    first_of,
    literal,
    mute_text,
    muted_text,
    period_note,
    reason_text,
    safe,
    share_texts,
    state_text,
    threshold_text,
)
from node.api.words.code import code_facts
from node.api.words.lifetime import QUIET, list_quiet_facts, name_month
from node.api.words.occurrences import kept_text
from node.api.words.patterns import pattern_facts
from node.api.words.rules import rule_facts
from node.cli.command import Answer, Cli
from node.cli.errors.occurrences import detail_parts, reach_lines, rows_table
from node.cli.tables import BOLD, GAP, fields, paint, table, wrap_fields

SHOWN = 50  # errors on a terminal without --limit
LINE = 80  # characters
WIDE = 120  # columns of a terminal that has room for a whole row
SERVICE = 16  # characters in a row
ENVIRONMENT = 14
TREND = 9  # bars in a row
BARS = "·▁▂▃▄▅▆▇█"
FOUND = 5  # occurrences that a search prints
MEMBERS = 10  # of a pattern that `show` prints
LOG_LINES = 10  # that `show` prints


def errors(
    cli: Cli,
    state: str = "",
    service: str = "",
    environment: str = "",
    severity: str = "",
    limit: int = 0,
    words: Sequence[str] = (),
    page: int = 0,
    **more: Any,
) -> Answer:
    """`more`: further fields of `ErrorFilter`."""
    since = more.get("since", "")
    if words and is_bare_number(since) and read_duration(f"{since} {words[0]}"):
        print(
            f"{since} means seconds here. Did you mean --since '{since} {safe(words[0])}'?",
            file=sys.stderr,
        )
    wanted = ErrorFilter(
        state=state,
        service=service,
        environment=environment,
        severity=severity,
        limit=limit or (SHOWN if page or sys.stdout.isatty() else 0),
        page=page or 1,
        text=search_text(words),
        **more,
    )
    if cli.as_json:
        return Answer(cli.node.errors(wanted), errors_table)
    found = cli.node.search(replace(wanted, list_machines="none"))
    if note := period_note(since):
        print(note, file=sys.stderr)
    return Answer(found.rows, lambda _: "\n".join([page_text(found, wanted), *reach_lines(found.reach)]))


def search_text(words: Sequence[str]) -> str:
    """Put back the quotes around a phrase, which the shell has removed."""
    return " ".join(
        f'"{each}"' if " " in each and '"' not in each else each for each in map(str.strip, words)
    )


def page_text(page: ErrorPage, wanted: ErrorFilter) -> str:
    pages = math.ceil(page.total / wanted.limit) if wanted.limit else 1
    if page.total and not page.rows:
        return f"The list has only {plural(pages, 'page')}."
    hint = f"\n{textwrap.fill(ONLY_SAMPLES, LINE)}\n{ONLY_RECENT}" if wanted.text else ""
    if not page.rows and (wanted.service or wanted.release or wanted.machine or wanted.environment):
        longer = "" if wanted.since or wanted.text else " For older errors: --since 30d"
        return f"No errors match. A filter needs the whole name.{longer}{hint}"
    if not page.rows and (wanted.text or wanted.state or wanted.severity):
        return f"No errors match.{hint}"
    lines = [errors_table(page.rows)]
    if not all(row.exact or row.kept_matching for row in page.rows):
        lines.append(textwrap.fill(INEXACT, LINE))
    if any(row.at_least for row in page.rows):
        lines.append(AT_LEAST)
    if pages > 1:
        more = f" For the next one, add --page {wanted.page + 1}" if wanted.page < pages else ""
        lines.append(f"Page {wanted.page:,} of {pages:,}, {plural(page.total, 'error')}.{more}")
    elif page.rows and sys.stdout.isatty():
        listed = Listed(page.total, sum(row.state == "muted" for row in page.rows))
        note = f" {COUNTING}" if any(row.members > 1 for row in page.rows) else ""
        lines.append(f"{plural(page.total, 'error')}{muted_text(listed)}.{note}")
    if found := sorted(
        (each for row in page.rows for each in row.occurrences), key=lambda each: each.name
    ):
        lines += ["", rows_table(found[: -FOUND - 1 : -1]), "To see one: aggregator show OCCURRENCE"]
        lines += ["To list more: aggregator occurrences ERROR WORD"] if found[FOUND:] else []
    return "\n".join(lines)


def errors_table(found: Sequence[ErrorRow]) -> str:
    """On a narrow terminal, each title has a line of its own. Environments get a column if it fits."""
    columns = ("ERROR", "TIMES", "LAST SEEN", "STATE", "TREND", "SERVICE", "TITLE")
    rows, severities = [cells_of(row) for row in found], [row.severity for row in found]
    width = shutil.get_terminal_size().columns if sys.stdout.isatty() else sys.maxsize
    used = sum(max(map(len, each)) + len(GAP) for each in list(zip(columns, *rows, strict=True))[:-1])
    room = min(width - used, ENVIRONMENT)
    if room >= ENVIRONMENT // 2 and any(row.environments for row in found):
        places = [fit_names(environments_of(row), room) for row in found]
        head = "ENVIRONMENT" if room >= len("ENVIRONMENT") else "ENV"
        columns, width = (*columns[:-1], head, columns[-1]), width - room
        rows = [(*row[:-1], place, row[-1]) for row, place in zip(rows, places, strict=True)]
    if not rows or width >= WIDE:
        return table(columns, rows, "No errors.", severities)
    head, *facts = table(columns[:-1], [row[:-1] for row in rows], "").split("\n")
    _, *titles = table([""], [[f"  {row[-1]}"] for row in rows], "", severities).split("\n")
    return "\n".join([head, *chain.from_iterable(zip(facts, titles, strict=True))])


def fit_names(names: Sequence[str], room: int) -> str:
    return first_of(names, room - len(f" +{len(names) - 1}") if names[1:] else room)


def cells_of(row: ErrorRow) -> tuple[str, ...]:
    outage = row.outage if row.members > 1 else ""
    members = f"{row.members:,} errors"
    remarks = ["regression"] if row.regression else []
    if row.signature == row.pattern and not outage:
        remarks.append("pattern")
    elif row.members > 1:
        remarks.append(members)
    if row.assignees:
        remarks.append(f"@{first_of(row.assignees)}")
    return (
        (outage or row.signature)[:NAME],
        kept_text(row) or f"{bound_sign(row)}{row.matched or row.count:,}",
        ago(row.last_seen),
        state_text(row),
        sparkline(row.trend, TREND) + ("↑" if row.rise else ""),
        first_of(sorted(row.services, key=lambda name: -row.services[name]), SERVICE),
        f"[{', '.join(remarks)}] {row.title}" if remarks else row.title,
    )


def sparkline(counts: Sequence[int], width: int) -> str:
    """At most `width` bars. Each shows a mean, because their numbers of steps may differ by one."""
    bars = min(len(counts), width)
    parts = [counts[len(counts) * bar // bars : len(counts) * (bar + 1) // bars] for bar in range(bars)]
    means = [sum(part) / len(part) for part in parts]
    return "".join(BARS[math.ceil(each / (max(means) or 1) * (len(BARS) - 1))] for each in means)


def series_lines(label: str, series: Series, form: str) -> list[tuple[str, str]]:
    """A chart, and below it the counts that are not zero."""
    if not any(series.counts):
        return []
    start = datetime.fromisoformat(series.start)
    cells = [
        f"{start + timedelta(seconds=number * series.step):{form}}".ljust(7) + f"{count:<8,}"
        for number, count in enumerate(series.counts)
        if count
    ]
    lines = [("", " ".join(cells[first : first + 4]).rstrip()) for first in range(0, len(cells), 4)]
    return [(label, f"{sparkline(series.counts, len(series.counts))}  until now, in UTC"), *lines]


def _month_lines(lifetime: Lifetime | None) -> list[tuple[str, str]]:
    """A chart by month, and below it the counts that are not zero."""
    if not lifetime or not lifetime.total:
        return []
    counts = [each.count for each in lifetime.months]
    cells = [f"{name_month(each)} {each.count:<11,}" for each in lifetime.months if each.count]
    lines = [("", " ".join(cells[first : first + 3]).rstrip()) for first in range(0, len(cells), 3)]
    return [
        ("By month", f"{sparkline(counts, len(counts))}  since {name_month(lifetime.months[0])}"),
        *lines,
    ]


def show(cli: Cli, name: str, markdown: bool = False) -> Answer:
    from node.api.words.markdown import (
        error_markdown,  # slow to import, and the other commands do without
    )

    return Answer(cli.node.show(name, brief=cli.for_people), error_markdown if markdown else detail_text)


def detail_text(detail: Detail) -> str:
    import msgspec

    from aggregator.issues.text.advice import advise
    from aggregator.records.record import ErrorRecord
    from aggregator.records.traceback_text import list_context, trace

    if detail.errors and detail.errors[0].outage == detail.group:
        parts = [outage_text(detail.errors, detail.title), errors_table(detail.errors)]
    elif not detail.errors and detail.lifetime:
        facts = wrap_fields(pattern_facts(detail.pattern)) if detail.pattern else []
        facts = [("Error", detail.group), *facts, *list_quiet_facts(detail.lifetime)]
        parts = [fields(facts), textwrap.fill(QUIET, LINE)]
    elif detail.pattern:
        parts = pattern_texts(detail.pattern, detail.errors, detail.lifetime)
    else:
        parts = [error_text(row) for row in detail.errors]
    links = [
        *wrap_fields(code_facts(detail.code)),
        *share_texts(detail.shares),
        *series_lines("By hour", detail.hours, "%H:%M"),
        *series_lines("By day", detail.days, "%d %b"),
        *_month_lines(detail.lifetime),
        ("Merged with", [] if detail.pattern else detail.joined),
        ("Similar", detail.related),
        ("Muted", mute_text(detail.mute)),
        *wrap_fields(rule_facts(detail.rules)),
        ("Samples", detail.erased and f"erased {ago(detail.erased)}"),
    ]
    if any(value for _, value in links):
        parts.append(fields((name, value) for name, value in links if value))
    parts += detail_parts(detail)
    if detail.records:  # --json shows all of them
        record = msgspec.convert(detail.records[0], ErrorRecord)
        lines = trace(record).expandtabs().splitlines() or [f"{record.type_name}: {record.message}"]
        parts.append("\n".join(map(safe, lines)))
        if advice := advise(record):
            parts.append(textwrap.fill(advice, LINE, break_on_hyphens=False))
        if record.logs:
            logs = map(safe, record.logs[-LOG_LINES:])
            parts.append("\n".join([paint("Log", BOLD), *logs]))
        # as literals, because a process id is not a count
        context = list_context(record)
        parts.append(fields((key, literal(value)) for key, value in context.items() if key != "env"))
    return "\n\n".join(parts)


def pattern_texts(
    pattern: PatternRow, rows: list[ErrorRow], lifetime: Lifetime | None = None
) -> list[str]:
    """The pattern as one error, and its most frequent members."""
    from node.api.words.markdown import heading_row

    facts = wrap_fields(pattern_facts(pattern))
    if not rows:
        return [fields([("Error", pattern.name), *facts, ("Times", 0)])]
    parts = [error_text(heading_row(rows, pattern, lifetime=lifetime), facts)]
    members = [row for row in rows if row.signature != pattern.name]
    members.sort(key=lambda row: (-row.total, row.title))
    if cells := [
        (row.signature[:NAME], count_text(row.total, row.at_least), row.title)
        for row in members[:MEMBERS]
    ]:
        more = f"\nand {len(members) - MEMBERS:,} more; --json lists all" if members[MEMBERS:] else ""
        parts.append(table(("MERGED", "TIMES", "TITLE"), cells, "") + more)
    return parts


def outage_text(rows: Sequence[ErrorRow], title: str = "") -> str:
    first, last = min(row.first_seen for row in rows), max(row.last_seen for row in rows)
    return fields(
        [
            ("Outage", f"{rows[0].outage}: {plural(len(rows), 'error')} with one cause"),
            *([("Title", title)] if title else []),
            ("Seen", f"first {ago(first)}, last {ago(last)}"),
            *([("Trend", "regression")] if rows[0].regression else []),
            *wrap_fields([("State", reason_text(rows[0]))]),
            ("Issue", [issue.url for issue in rows[0].issues]),
            *([("Assignee", rows[0].assignees)] if rows[0].assignees else []),
        ]
    )


def error_text(row: ErrorRow, more: Sequence[tuple[str, str]] = ()) -> str:
    least = "at least " if row.at_least else ""
    return fields(
        [
            ("Error", row.signature),
            ("Title", row.title),
            *more,
            ("Severity", row.severity),
            (
                "Times",
                f"{least}{row.count:,} recently, {least}{row.total:,} in total{threshold_text(row)}",
            ),
            ("Seen", f"first {ago(row.first_seen)}, last {ago(row.last_seen)}"),
            *([("Trend", change_text(row))] if change_text(row) else []),
            *([("First release", row.first_release)] if row.first_release else []),
            *([("Affected", users(row.affected))] if row.affected else []),
            *([("Outage", row.outage)] if row.outage else []),
            *wrap_fields([("State", reason_text(row))]),
            *([("Issue", [issue.url for issue in row.issues])] if row.threshold else []),
            *([("Assignee", row.assignees)] if row.assignees else []),
        ]
    )


def stats(cli: Cli) -> Answer:
    found = cli.node.stats(brief=cli.for_people, machines=not cli.for_people)
    if cli.for_people and any(row.pattern for row in found.top):  # its members would fill the list
        found = replace(
            found, top=cli.node.search(ErrorFilter(limit=len(found.top), list_machines="none")).rows
        )
    return Answer(found, stats_text)


def stats_text(found: Stats) -> str:
    errors = found.listed.errors if found.listed else found.signatures
    counts = fields(
        [
            ("Errors", f"{errors:,}, which occurred {found.occurrences:,} times"),
            *([("", COUNTING)] if errors != found.signatures else []),
            ("Times by severity", found.by_severity),
            ("Times by service", found.by_service),
            ("Decisions", found.actions),
        ]
    )
    return f"{counts}\n\n{errors_table(found.top)}"

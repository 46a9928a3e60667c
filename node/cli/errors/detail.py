"""The verb `show`, which prints one error."""

import textwrap
from collections.abc import Sequence
from datetime import datetime, timedelta
from functools import partial

import msgspec

from aggregator.base.text import plural
from aggregator.counts.affected import users
from aggregator.counts.release_names import shorten_release
from aggregator.issues.text.advice import advise
from aggregator.records.facts import describe_shortages
from aggregator.records.record import ErrorRecord
from node.api.schemas.errors import CallerRow, Detail, ErrorRow, Lifetime, Series
from node.api.schemas.occurrences import OccurrenceFilter
from node.api.words import callers as caller_words
from node.api.words.answers import (
    NAME,
    ago,
    change_text,
    count_text,
    list_originals,
    literal,
    mute_text,
    reason_text,
    safe,
    share_texts,
    threshold_text,
)
from node.api.words.code import code_facts
from node.api.words.job import ShownJob, choose_job
from node.api.words.lifetime import QUIET, list_quiet_facts, name_month
from node.api.words.links import list_link_facts, list_merged
from node.api.words.patterns import pattern_facts
from node.api.words.rules import rule_facts
from node.cli.command import Answer, Cli
from node.cli.errors.listing import LINE, errors_table, sparkline
from node.cli.errors.occurrences import detail_parts
from node.cli.errors.stack import trace_lines
from node.cli.tables import BOLD, fields, indented_fields, paint, table, wrap, wrap_fields

MEMBERS = 10  # `show` prints this many members of a pattern.
LOG_LINES = 10  # `show` prints this many log lines of an error, and all lines of an occurrence.
_EXAMPLE = "One occurrence as an example (the newest ones are listed at the end)"
_OCCURRENCES = 5  # `show` lists this many of the newest occurrences.


def _log_text(logs: list[str], *, is_whole: bool) -> str:
    shown = logs if is_whole else logs[-LOG_LINES:]
    heading = paint("Log", BOLD)
    if len(shown) < len(logs):
        heading += f" (last {len(shown)} of {len(logs)} lines; `aggregator show OCCURRENCE` prints all)"
    return "\n".join([heading, *(line and safe(line) for line in shown)])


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


def show(cli: Cli, name: str, markdown: bool = False, all_frames: bool = False) -> Answer:
    listed = OccurrenceFilter(limit=_OCCURRENCES, nearby=True, samples=True, job=not markdown)
    text = _markdown_text if markdown else partial(detail_text, all_frames=all_frames)
    return Answer(cli.node.show(name, listed if cli.for_people else None, brief=cli.for_people), text)


def _markdown_text(detail: Detail) -> str:
    from node.api.words.markdown import error_markdown  # It loads the slow rules for published text.

    return error_markdown(detail)


def detail_text(detail: Detail, *, all_frames: bool = False) -> str:
    if detail.errors and detail.errors[0].outage == detail.group:
        parts = [outage_text(detail.row, detail.title), errors_table(detail.members or [detail.row])]
    elif not detail.errors and detail.lifetime:
        facts = wrap_fields(pattern_facts(detail.pattern)) if detail.pattern else []
        facts = [("Error", detail.group), *facts, *list_quiet_facts(detail.lifetime)]
        parts = [fields(facts), textwrap.fill(QUIET, LINE)]
    else:
        parts = _describe_group(detail)
    if detail.callers:
        parts.append(format_callers(detail.callers, is_merged=len(detail.members) > 1))
    if detail.links:
        parts.append(fields(wrap_fields(list_link_facts(detail.links))))
    if detail.held:
        parts.append(
            table(("HELD", "TITLE"), [(name[:NAME], title) for name, title in detail.held.items()], "")
        )
    links = [
        *wrap_fields(code_facts(detail.code)),
        *share_texts(detail.shares),
        *series_lines("By hour", detail.hours, "%H:%M"),
        *series_lines("By day", detail.days, "%d %b"),
        *_month_lines(detail.lifetime),
        ("Merged with", [] if detail.pattern or detail.members else list_merged(detail)),
        ("Similar", detail.related),
        ("Muted", mute_text(detail.mute)),
        *wrap_fields(rule_facts(detail.rules)),
        ("History", detail.erased and f"occurrences erased {ago(detail.erased)}"),
    ]
    if any(value for _, value in links):
        parts.append(fields((name, value) for name, value in links if value))
    if detail.opened:  # The facts of an opened occurrence introduce its stack trace.
        parts += detail_parts(detail)
    record = msgspec.convert(detail.records[0], ErrorRecord) if detail.records else None
    job = choose_job(detail, record)
    if job.rows or job.note:
        parts.append(_job_text(job))
    if record:  # --json shows all of them
        lines = trace_lines(record, all_frames=all_frames)
        title = _EXAMPLE if job.is_of_record else "Another occurrence, from the newest release"
        is_introduced = detail.opened or (job.source and job.is_of_record)
        heading = [paint(title, BOLD)] if detail.occurrences.rows and not is_introduced else []
        parts.append("\n".join([*heading, *(line and safe(line) for line in lines)]))
        if shortages := describe_shortages(record):
            parts.append(textwrap.fill(shortages, LINE))
        if advice := advise(record):
            parts.append(textwrap.fill(advice, LINE, break_on_hyphens=False))
        if record.logs:
            parts.append(_log_text(record.logs, is_whole=bool(detail.opened)))
        # as literals, because a process id is not a count
        parts.append(fields((key, literal(value)) for key, value in job.context.items() if key != "env"))
    if not detail.opened:
        parts += detail_parts(detail)
    return "\n\n".join(parts)


def _job_text(job: ShownJob) -> str:
    heading = paint(job.title, BOLD)
    if source := job.source:
        heading += f", {safe(source.name)}, {source.at[:19].replace('T', ' ')} UTC"
    lines = [heading, *wrap(job.note, 0), indented_fields(job.rows)]
    return "\n".join(filter(None, lines))


def _describe_group(detail: Detail) -> list[str]:
    """The whole group as one error, and its most frequent members."""
    pattern = detail.pattern
    facts = wrap_fields(pattern_facts(pattern)) if pattern else []
    if not detail.errors:
        return [fields([("Error", detail.group), *facts, ("Times", 0)])]
    if detail.members and not pattern:
        facts = [("Size", f"{len(detail.members):,} errors with one issue")]
    parts = [error_text(detail.row, facts)]
    members = [row for row in detail.members if not pattern or row.signature != pattern.name]
    members.sort(key=lambda row: (-row.total, row.title))
    if cells := [
        (row.signature[:NAME], count_text(row.total, row.at_least), row.title)
        for row in members[:MEMBERS]
    ]:
        more = f"\nand {len(members) - MEMBERS:,} more; --json lists all" if members[MEMBERS:] else ""
        parts.append(table(("MERGED", "TIMES", "TITLE"), cells, "") + more)
    return parts


def format_callers(callers: Sequence[CallerRow], *, is_merged: bool = False) -> str:
    shown = callers[: caller_words.SHOWN]
    rows = [(caller_words.write_split_command(each), f"{each.total:,}", each.function) for each in shown]
    lines = [
        f"{paint('Callers', BOLD)}: {caller_words.EXPLANATION}",
        table(("TO SEPARATE IT", "TIMES", "CALLER"), rows, ""),
    ]
    if more := len(callers) - len(shown):
        lines.append(f"and {more:,} more; --json lists all")
    return "\n".join([*lines, *caller_words.explain_heads(callers, is_merged=is_merged)])


def outage_text(row: ErrorRow, title: str = "") -> str:
    return fields(
        [
            ("Outage", f"{row.outage}: {plural(row.members, 'error')} with one cause"),
            *([("Title", title)] if title else []),
            ("Seen", f"first {ago(row.first_seen)}, last {ago(row.last_seen)}"),
            *([("Trend", "regression")] if row.regression else []),
            *([("Affected", users(row.affected))] if row.affected else []),
            *wrap_fields([("State", reason_text(row))]),
            ("Issue", [issue.url for issue in row.issues]),
            *([("Assignee", row.assignees)] if row.assignees else []),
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
            *([("First release", shorten_release(row.first_release))] if row.first_release else []),
            *([("Affected", users(row.affected))] if row.affected else []),
            *([("Outage", row.outage)] if row.outage else []),
            *wrap_fields([("State", reason_text(row))]),
            *([("Issue", [issue.url for issue in row.issues])] if row.threshold else []),
            *([("Duplicate of", originals)] if (originals := list_originals(row.issues)) else []),
            *([("Assignee", row.assignees)] if row.assignees else []),
        ]
    )

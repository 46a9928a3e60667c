"""Verbs about errors: errors, show and stats."""

import sys
from collections.abc import Sequence

from aggregator.counts.affected import users
from node.api.schemas import Detail, ErrorFilter, ErrorRow, Stats
from node.api.words import (
    NAME,
    ago,
    literal,
    mute_text,
    reason_text,
    safe,
    state_text,
)
from node.cli.command import Answer, Cli
from node.cli.tables import BOLD, fields, paint, table

SHOWN = 50  # errors on a terminal without --limit
LOG_LINES = 10  # that `show` prints


def errors(
    cli: Cli,
    state: str = "",
    service: str = "",
    environment: str = "",
    severity: str = "",
    limit: int = 0,
) -> Answer:
    shown = limit or (SHOWN if sys.stdout.isatty() else 0)
    wanted = ErrorFilter(
        state=state, service=service, environment=environment, severity=severity, limit=shown
    )
    found = cli.node.errors(wanted)
    more = "\nThere may be more. To see them, add --limit 1000" if len(found) == shown != limit else ""
    return Answer(found, lambda _: errors_table(found) + more)


def errors_table(found: Sequence[ErrorRow]) -> str:
    columns = ("ERROR", "TIMES", "LAST SEEN", "STATE", "TITLE")
    rows = [
        (row.signature[:NAME], row.count, ago(row.last_seen), state_text(row), row.title)
        for row in found
    ]
    return table(columns, rows, "No errors.", [row.severity for row in found])


def show(cli: Cli, name: str) -> Answer:
    return Answer(cli.node.show(name), detail_text)


def detail_text(detail: Detail) -> str:
    import msgspec

    from aggregator.records.record import ErrorRecord
    from aggregator.records.traceback_text import request_and_task, trace

    parts = [error_text(row) for row in detail.errors]
    links = [
        ("Merged with", detail.joined),
        ("Similar", detail.related),
        ("Muted", mute_text(detail.mute)),
    ]
    if any(value for _, value in links):
        parts.append(fields((name, value) for name, value in links if value))
    if detail.records:  # --json shows all of them
        record = msgspec.convert(detail.records[0], ErrorRecord)
        lines = trace(record).splitlines() or [f"{record.type_name}: {record.message}"]
        parts.append("\n".join(map(safe, lines)))
        if record.logs:
            logs = map(safe, record.logs[-LOG_LINES:])
            parts.append("\n".join([paint("Log", BOLD), *logs]))
        # as literals, because a process id is not a count
        context = record.context | request_and_task(record)
        parts.append(fields((key, literal(value)) for key, value in context.items() if key != "env"))
    return "\n\n".join(parts)


def error_text(row: ErrorRow) -> str:
    return fields(
        [
            ("Error", row.signature),
            ("Title", row.title),
            ("Severity", row.severity),
            (
                "Times",
                f"{row.count:,} recently, {row.total:,} in total; threshold {row.threshold:,}",
            ),
            ("Seen", f"first {ago(row.first_seen)}, last {ago(row.last_seen)}"),
            ("Machines", row.machines),
            ("Services", row.services),
            ("Releases", row.releases),
            *([("Environments", row.environments)] if row.environments else []),
            *([("Affected", users(row.affected))] if row.affected else []),
            ("State", reason_text(row)),
            ("Issue", [issue.url for issue in row.issues]),
        ]
    )


def stats(cli: Cli) -> Answer:
    return Answer(cli.node.stats(), stats_text)


def stats_text(found: Stats) -> str:
    counts = fields(
        [
            ("Errors", f"{found.signatures:,}, which occurred {found.occurrences:,} times"),
            ("By severity", found.by_severity),
            ("By service", found.by_service),
            ("Decisions", found.actions),
        ]
    )
    return f"{counts}\n\n{errors_table(found.top)}"

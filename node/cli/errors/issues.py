"""Verbs about issues: issues and bundles."""

from aggregator.base.reason import Reason
from node.api.words.answers import NAME, SHORT_REASONS, ago, count_text
from node.cli.command import Answer, Cli
from node.cli.tables import table


def bundles(cli: Cli) -> Answer:
    found = cli.node.bundles()
    columns = ("ERROR", "TIMES", "DUE SINCE", "REASON", "TITLE")
    rows: list[tuple[object, ...]] = []
    for row in found:
        reason = (
            "next run" if row.reason == Reason.DUE.name else SHORT_REASONS.get(row.reason, row.state)
        )
        rows.append(
            (
                row.group[:NAME],
                count_text(row.count, row.at_least),
                ago(row.due_since),
                reason,
                row.title,
            )
        )
    severities = [row.severity for row in found]
    return Answer(
        found, lambda _: table(columns, rows, "No errors are waiting for an issue.", severities)
    )


def issues(cli: Cli) -> Answer:
    found = cli.node.issues()
    columns = ("ISSUE", "STATE", "TIMES", "LAST SEEN", "TITLE")
    rows = [
        (
            f"{row.repository}#{row.number}",
            row.state,
            count_text(row.count, row.at_least),
            ago(row.last_seen),
            row.title,
        )
        for row in found
    ]
    return Answer(found, lambda _: table(columns, rows, "No issues."))

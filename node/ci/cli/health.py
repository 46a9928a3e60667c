"""`aggregator ci` shows the health of the workflows."""

from aggregator.base.text import plural
from node.api.words.answers import NAME, duration, safe, workflow_state
from node.ci.schemas import CiHealth, WorkflowRow
from node.cli.command import Answer, Cli
from node.cli.tables import table, wrap

OFF = "CI is not watched. To turn it on: aggregator enable --ci"
NO_RUNS = "No finished run on a default branch is known yet."
COLUMNS = ("STATE", "RUNS", "SUCCESS", "FLAKY", "TAKES", "TO GREEN", "WORKFLOW")


def health(cli: Cli) -> Answer:
    return Answer(cli.node.ci(), health_text)


def health_text(found: CiHealth) -> str:
    if not found.enabled:
        return OFF
    parts: list[str] = []
    for repository in sorted({row.repository for row in found.workflows}):
        rows = [row for row in found.workflows if row.repository == repository]
        colours = ["high" if row.red_since else "" for row in rows]
        parts.append(f"{repository}\n{table(COLUMNS, map(cells, rows), '', colours)}")
    notes = [
        f"The success rate of {safe(row.name)} has fallen." for row in found.workflows if row.falling
    ]
    notes += [f"Cannot watch {name}: {safe(trouble)}" for name, trouble in found.troubles.items()]
    notes += [line for row in found.workflows for line in _explain_failures(row)]
    lines = "\n".join("\n  ".join(wrap(note, 2)) for note in notes)
    return "\n\n".join(filter(None, [*parts, lines])) or NO_RUNS


def _explain_failures(row: WorkflowRow) -> list[str]:
    lines: list[str] = []
    for name in row.shown_errors:
        where = f" in {safe(job)}" if (job := row.jobs.get(name)) else ""
        lines.append(f"Why {safe(row.name)} fails{where}: aggregator show {name[:NAME]}")
    if more := len(row.errors) - len(row.shown_errors):
        lines.append(f"{safe(row.name)} has {plural(more, 'more error')}; --json lists all")
    return lines


def cells(row: WorkflowRow) -> list[object]:
    state = workflow_state(row.red_since)
    rates = (f"{rate:.0%}" for rate in (row.success_rate, row.flaky_rate))
    return [
        state,
        row.runs,
        *rates,
        duration(row.usual_seconds),
        duration(row.seconds_to_green),
        row.name,
    ]

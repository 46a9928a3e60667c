"""The text that a demo prints at its end: an issue, the verdict, and the commands to try next."""

import re
import textwrap

from aggregator.base.text import plural
from node.api.words.answers import safe
from node.cli.tables import table
from tests.demo.cast import NODES
from tests.demo.hub import Issue
from tests.demo.play import Result
from tests.demo.progress import WIDTH
from tests.demo.verdict import BugRow

COMMENT = re.compile(r"<!--.*?-->", re.DOTALL)
DETAILS = re.compile(r"<details><summary>(.*?)</summary>.*?</details>\s*", re.DOTALL)
COLUMNS = ("", "REPORTED ON", "COUNT", "ISSUE: COUNT", "CREATED BY", "BUG")
KEEP = "  make demo DEMO_ARGS=--keep  # keeps the fleet running, so you can look around"
WEB = "  make web-demo               # shows the web page, with four weeks of errors"
MORE = "  make demo-full              # also kills nodes, fails a CI run and fixes bugs"


def format_short(result: Result) -> str:
    """The text has one issue, with its details folded as on GitHub, so that it fits on a small screen."""
    parts = [_format_issue(result.issue, folded=True)] if result.issue else []
    if result.problems:
        return "\n\n".join([*parts, _format_problems(result), *_format_running(result)])
    [bug] = result.bugs
    verdict = (
        f"The program crashed {plural(bug.happened, 'time')} on {plural(len(bug.reported_on), 'machine')}. "
        f"Every node counted {bug.counted},\nand {bug.filed_by} created {plural(result.issues, 'issue')} "
        f"with that count. Time: {result.seconds:.0f} s."
    )
    hints = ["To see more:", MORE] if result.look else ["Try next:", KEEP, WEB, MORE]
    return "\n\n".join([*parts, verdict, *_format_running(result), "\n".join(hints)])


def format_full(result: Result) -> str:
    parts = [_format_issue(result.issue, folded=False)] if result.issue else []
    errors, bugs = sum(row.counted for row in result.bugs), sum(row.issue > 0 for row in result.bugs)
    totals = (
        f"Each of {plural(len(result.nodes), 'node')} counted {errors:,} errors. {plural(bugs, 'bug')} led to "
        f"{plural(result.issues, 'issue')}.\nNodes killed: {result.kills}. Time: {result.seconds:.0f} s."
    )
    verdict = _format_problems(result) if result.problems else "Every count and every issue is right."
    rows = table(COLUMNS, map(_format_bug, result.bugs), "No bugs.")
    return "\n\n".join([*parts, rows, f"{totals}\n{verdict}", *_format_running(result)])


def _format_problems(result: Result) -> str:
    return "\n".join(["Problems:", *result.problems])


def _format_running(result: Result) -> list[str]:
    """Return the paragraphs about a fleet that `--keep` has left running."""
    if not result.look:
        return []
    *look, end = result.look
    sections = {
        "The fleet is still running. To look around:": look,
        "To see its web page, until you press Ctrl-C:": [result.web] if result.web else [],
        "To stop the fleet and remove its files:": [end],
    }
    return ["\n  ".join([heading, *commands]) for heading, commands in sections.items() if commands]


def _format_issue(issue: Issue, *, folded: bool) -> str:
    body = COMMENT.sub("", issue.body)
    if folded:
        body = DETAILS.sub(r"[+] \1\n", body).partition("\n---\n")[0]
    lines = [_wrap(f"Issue #{issue.number}: {issue.title}"), ""]
    return "\n".join([*lines, *(_wrap(f"  {line}") for line in body.strip().splitlines())])


def _wrap(line: str) -> str:
    """Continuation lines are indented further than the line itself."""
    text = line.strip()
    if not text:
        return ""
    indent = " " * (len(line) - len(line.lstrip()))
    return textwrap.fill(
        safe(text),
        WIDTH,
        initial_indent=indent,
        subsequent_indent=f"{indent}    ",
        break_on_hyphens=False,
    )


def _format_bug(row: BugRow) -> tuple[str, ...]:
    return (
        "!!" if row.problems else "ok",
        "all nodes" if len(row.reported_on) == len(NODES) else ", ".join(row.reported_on),
        f"{row.counted:,}" if row.counted == row.happened else f"{row.counted:,} of {row.happened:,}",
        f"#{row.issue}: {row.issue_says:,}" if row.issue else "none",
        row.filed_by,
        row.bug,
    )

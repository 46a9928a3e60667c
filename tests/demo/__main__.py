"""`make demo`: crash programs on three nodes, kill the node that files, and show the result.

python -m tests.demo [--keep] [--json]
"""

import argparse
import re
import sys

from aggregator.text import plural
from node.cli.command import format_json
from node.cli.tables import safe, table
from tests.demo.cast import NODES
from tests.demo.hub import Issue
from tests.demo.play import Result, play
from tests.demo.verdict import BugRow

COMMENT = re.compile(r"<!--.*?-->", re.DOTALL)
COLUMNS = ("", "REPORTED ON", "COUNT", "ISSUE: COUNT", "CREATED BY", "BUG")


def main(arguments: list[str]) -> int:
    """Run the demo. Returns 0 if every count and every issue is right."""
    parser = argparse.ArgumentParser(
        prog="python -m tests.demo", description="Run the demo. It takes about two minutes."
    )
    parser.add_argument(
        "--keep", action="store_true", help="leave the fleet running, so that you can look around"
    )
    parser.add_argument("--json", action="store_true", help="print the result as JSON")
    options = parser.parse_args(arguments)
    try:
        return show(play(keep=options.keep), options.json)
    except KeyboardInterrupt:
        return 130


def show(result: Result, as_json: bool) -> int:
    """Print the result. Returns the exit status."""
    if as_json:
        print(format_json(result))
        return int(bool(result.problems))
    if result.issue:
        print(f"\n{issue_text(result.issue)}\n")
    print(table(COLUMNS, map(bug_row, result.bugs), "No bugs."))
    errors, bugs = sum(row.counted for row in result.bugs), sum(row.issue > 0 for row in result.bugs)
    print(
        f"\nEach of {plural(len(result.nodes), 'node')} counted {errors:,} errors. {plural(bugs, 'bug')} led to "
        f"{plural(result.issues, 'issue')}. Nodes killed: {result.kills}. Time: {result.seconds:.0f} s."
    )
    print(
        "\n".join(
            ["Problems:", *result.problems]
            if result.problems
            else ["Every count and every issue is right."]
        )
    )
    if result.look:
        print(
            "\n".join(
                [
                    "\nThe fleet is still running. To look around, and to stop it in the end:",
                    *result.look,
                ]
            )
        )
    return int(bool(result.problems))


def issue_text(issue: Issue) -> str:
    lines = (
        f"  {safe(line) if line else ''}" for line in COMMENT.sub("", issue.body).strip().splitlines()
    )
    return "\n".join([f"Issue #{issue.number}: {safe(issue.title)}", *lines])


def bug_row(row: BugRow) -> tuple[str, ...]:
    return (
        "!!" if row.problems else "ok",
        "all nodes" if len(row.reported_on) == len(NODES) else ", ".join(row.reported_on),
        f"{row.counted:,}" if row.counted == row.happened else f"{row.counted:,} of {row.happened:,}",
        f"#{row.issue}: {row.issue_says:,}" if row.issue else "none",
        row.filed_by,
        row.bug,
    )


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

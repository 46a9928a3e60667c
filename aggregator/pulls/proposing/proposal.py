"""A checked fix, and its texts. Titles, reasons and outputs may come from an error or from a language model."""

import re

import msgspec

from aggregator.commands import Command, show
from aggregator.github import Head
from aggregator.issues.task import FilingTask
from aggregator.pulls.checks.judge import list_names
from aggregator.pulls.fix import Checked, Comparison, Fix
from aggregator.pulls.fixers.engine import ENGINE
from aggregator.redact import redact_public, redact_strictly
from aggregator.text import (
    brief,
    code_span,
    fenced,
    join_with_and,
    one_line,
    own_block,
    own_span,
    plural,
    prose,
    truncate,
)

SKIP_CHECKS = re.compile(r"\[((?:skip|no)[ -](?:ci|actions)|(?:ci|actions)[ -]skip)\]", re.IGNORECASE)
TITLE_CHARS = 100
NAMES = 20  # of tests or files in one list of a description
OUTPUT_BYTES, OUTPUT_LINES, EXPLANATION_BYTES = 8_000, 25, 1_000
FILES, PATH_CHARS = 10, 200  # that a record names, because other nodes refuse a large decision


class Proposal(msgspec.Struct, frozen=True):
    """A fix that passed its check."""

    task: FilingTask  # of kind `pull`, with the number of the issue
    fix: Fix
    checked: Checked
    head: Head  # that the fix changes
    extra: tuple[Command, ...] = ()  # commands of the operator that passed, too
    diff: str = (
        ""  # of the changed workflow files; GitHub runs them with secrets as soon as they are pushed
    )
    shown: str = ""  # the whole change as Markdown, for the request for an approval
    description: str = ""  # Markdown that replaces the usual one


def title(proposal: Proposal) -> str:
    return truncate(keep_checks(one_line(redact_public(proposal.fix.title))), TITLE_CHARS)


def keep_checks(text: str) -> str:
    """GitHub runs no checks for a commit whose message says `[skip ci]`."""
    return SKIP_CHECKS.sub(r"(\1)", text)


def body(proposal: Proposal, footer: str = "") -> str:
    """The description of a pull request: the change, its reason, its checks, and how to reject it."""
    if proposal.description:
        return proposal.description
    fix, checked = proposal.fix, proposal.checked
    span = code_span if fix.fixer == ENGINE else own_span  # error text can steer an engine
    files = [span(change.path) for change in checked.changes]
    where = join_with_and(files) if len(files) <= FILES else plural(len(files), "file")
    explanation = truncate(redact_strictly(checked.explanation), EXPLANATION_BYTES)
    extra = [command for command in proposal.extra if command not in fix.check]
    parts = [
        f"{'Fixes' if fix.closes else 'Related to'} #{proposal.task.number}",
        f"{prose(redact_public(fix.reason), span)} This changes {where}, and nothing else.",
        *(prose(redact_public(note)) for note in checked.notes),
        explanation and f"The tool that wrote this change explains it:\n\n> {prose(explanation)}",
        checked.gave_up
        and "The tool ended with an error, so its change may be incomplete: "
        + code_span(brief(redact_strictly(checked.gave_up))),
        *(_describe_check(fix, checked) if fix.check else ()),
        proposal.diff
        and "The schema of workflows finds no fault in the change. **Only its own run proves this fix.** "
        "If this pull request does not start that workflow, start it on this branch before you merge.",
        *(
            f"{own_span(redact_public(show(command)))} also passes with the change{_but(checked)}."
            for command in extra
        ),
        list_findings(checked),
        footer
        or "---\nerror-aggregator proposes this change. It stays a draft until all checks are green, and only a person "
        "merges it. To reject the fix for good, close this pull request. To edit the fix, push to this branch. "
        "To ask a coding agent for changes, comment `/fix` and your words, such as `/fix keep the old default`. "
        "This text is about the first commit, and a comment describes each later round.",
    ]
    return "\n\n".join(filter(None, parts))


def _describe_check(fix: Fix, checked: Checked) -> list[str]:
    without = "With this branch's tests and the old code" if fix.tests else "Without the change"
    return [
        "This check ran in a fresh copy of the repository:",
        own_block(
            truncate(redact_public("\n".join(map(show, checked.check or fix.check))), OUTPUT_BYTES)
        ),
        _with_output(f"{without}, it **fails**", checked.output_before),
        _with_output(f"With the change, it **passes**{_but(checked)}", checked.output),
    ]


def _but(checked: Checked) -> str:
    return (
        ", except for tests that failed before"
        if checked.comparison and checked.comparison.still_red
        else ""
    )


def list_findings(checked: Checked) -> str:
    tests = checked.comparison or Comparison()
    lists = {
        "Tests that go from red to green": tests.repaired,
        "Tests that failed before, and still fail": tests.still_red,
        "**Tests that passed before, and are now skipped or gone**": tests.lost,
        "**Tests that pass only because they were rewritten**": tests.rewritten,
        "Deleted files": [each.path for each in checked.changes if each.removed],
        "Scratch files that stay out": checked.left_out,
    }
    return "\n".join(f"- {label}: {list_names(names, NAMES)}" for label, names in lists.items() if names)


def _with_output(sentence: str, output: str) -> str:
    end = "\n".join(redact_strictly(output).strip().splitlines()[-OUTPUT_LINES:])
    return f"{sentence}:\n\n{fenced(truncate(end, OUTPUT_BYTES))}" if end else f"{sentence}."

"""The paragraphs that describe a checked fix to its reviewer. A draft and `pulls try` show the same ones.

They answer the reviewer's questions in order: what was wrong, what has changed, who wrote it, and what proves it.
Titles, reasons and outputs may come from an error or from a language model, so each text is made harmless here.
"""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from aggregator.base.commands import Command, show
from aggregator.base.text import (
    brief,
    code_span,
    fenced,
    join_with_and,
    own_block,
    own_span,
    plural,
    prose,
    truncate,
)
from aggregator.pulls.agent.explanation import read_explanation
from aggregator.pulls.checks.comparison import list_once
from aggregator.pulls.checks.judge import list_names
from aggregator.pulls.fix import Checked, Comparison, Fix, Proof
from aggregator.pulls.fixers.engine import ENGINE, UNREVIEWED
from aggregator.redact import redact_public, redact_strictly

PARTIAL = "This fix is partial."  # After the merge, the node finds these words in the description.
NAMES = 20  # One list in a description names at most this many tests or files.
FILES = 10  # A description or a record names at most this many files.
OUTPUT_BYTES, OUTPUT_LINES, EXPLANATION_BYTES = 8_000, 25, 1_000
_APPROVAL_CHARS = 8_000  # An escaped explanation must fit into one comment with the longest diff.
_UNPROVEN = (
    "**This change is unproven.** The check found no test that it breaks, "
    "but the sandbox runs no workflow and builds no image. "
    "Before you merge, make sure that the failed job has passed with the change."
)

# Our agent names itself like this: `anthropic/claude-sonnet-5-5, 4 steps, $0.03`. A model that failed comes before it.
_AUTHOR = re.compile(
    r"(?:(?P<failed>.*); )?(?P<model>\S+), (?P<steps>\d{1,6}) steps?, "
    r"(?:(?P<bound>at least )?\$(?P<dollars>[\d.]+)|price unknown)"
)


class Paragraph(NamedTuple):
    text: str  # Markdown
    block: str = ""  # redacted output or commands that follow the text
    is_folded: bool = False  # The text is then a plain heading, and the block is hidden behind it.
    is_own: bool = False  # No error text has steered the block, so it stays exact.

    @property
    def markdown(self) -> str:
        if not self.block:
            return self.text
        block = own_block(self.block) if self.is_own else fenced(self.block)
        if self.is_folded:
            return f"<details><summary>{self.text}</summary>\n\n{block}\n\n</details>"
        return f"{self.text}\n\n{block}"


def describe_change(fix: Fix, checked: Checked) -> Iterator[Paragraph]:
    """The cause and the change. For an engine, these are its own words."""
    if fix.fixer != ENGINE:
        yield Paragraph(f"{prose(redact_public(fix.reason), own_span)} {_name_files(fix, checked)}")
    summary, _, cause, change, partial, _ = read_explanation(checked.explanation)
    for label, words in (
        ("", summary),
        ("**Cause:** ", cause),
        ("**Change:** ", change),
        (f"**{PARTIAL}** ", partial),
    ):
        if words:
            yield Paragraph(label + prose(_shorten(words)))


def explain_for_approval(fix: Fix, checked: Checked) -> str:
    """Return an engine's explanation as Markdown that follows another paragraph. It may be empty."""
    parts = [each.text for each in describe_change(fix, checked)] if fix.fixer == ENGINE else []
    while sum(map(len, parts)) > _APPROVAL_CHARS:
        parts.pop()
    if not parts:
        return ""
    return (
        "\n\nThe coding agent explains its change, and nobody has checked this text:\n\n> "
        + "\n>\n> ".join(parts)
    )


def describe_approval(reason: str) -> str:
    return reason and f"**A person approved this change.** It needed approval, because {reason}."


def describe_origin(fix: Fix, checked: Checked, is_approved: bool = False) -> Iterator[Paragraph]:
    """The author of the change, and the notes of the check."""
    if fix.fixer == ENGINE and checked.changes:
        category = prose(redact_public(fix.reason.removeprefix(UNREVIEWED)))
        yield Paragraph(
            f"{_name_author(checked, is_approved)} {_name_files(fix, checked)} {category}".rstrip()
        )
    yield from (Paragraph(prose(redact_public(note))) for note in checked.notes if note)
    if checked.gave_up:
        reason = code_span(brief(redact_strictly(checked.gave_up)))
        yield Paragraph(f"The tool ended with an error, so its change may be incomplete: {reason}")


def describe_check(fix: Fix, checked: Checked, extra: Sequence[Command] = ()) -> Iterator[Paragraph]:
    """The evidence that the change works. `extra`: the operator's commands, which have passed, too."""
    proof = checked.proof
    if checked.is_unproven:
        yield Paragraph(_UNPROVEN)
    elif proof:
        yield _introduce(prose(redact_public(proof.sentence)).removesuffix("."), proof.failure)
        yield Paragraph(_describe_success(proof, checked))
    elif fix.check:
        yield _introduce("Without the change, the check **fails**", checked.output_before)
        yield Paragraph(f"With the change, it **passes**{_except_red(checked)}.")
    for command in (each for each in extra if each not in fix.check):
        name = own_span(redact_public(show(command)))
        yield Paragraph(f"{name} also passes with the change{_except_red(checked)}.")
    if findings := list_findings(checked, proof.test if proof else ""):
        yield Paragraph(findings)
    if not fix.check:
        return
    commands = truncate(redact_public("\n".join(map(show, checked.check or fix.check))), OUTPUT_BYTES)
    yield Paragraph(
        "The check, which ran in a fresh copy of the repository", commands, is_folded=True, is_own=True
    )
    if not (proof and proof.passed) and (output := _cut_output(checked.output)):
        yield Paragraph("Its output with the change", output, is_folded=True)


def explain_in_commit(fix: Fix, checked: Checked) -> list[str]:
    """The paragraphs of the commit message. They are redacted, but not yet harmless."""
    summary, _, cause, change, partial, model = read_explanation(checked.explanation)
    if fix.fixer != ENGINE or not (summary or cause or change):
        return [redact_public(fix.reason)]
    author = _AUTHOR.fullmatch(model)
    credit = f"The model {author['model'] if author else model} wrote this change."
    parts = (summary, cause, change, partial and f"{PARTIAL} {partial}", model and credit)
    return [_shorten(each) for each in parts if each]


def list_findings(checked: Checked, named: str = "") -> str:
    """A Markdown list of the tests and files that matter. `named`: a test that the text has named already."""
    tests = checked.comparison or Comparison()
    repaired = [each for each in list_once(tests.repaired) if each != named]
    lists = {
        f"{'Other tests' if named else 'Tests'} that go from red to green": repaired,
        "Tests that failed before, and still fail": list_once(tests.still_red),
        "**Tests that passed before, and are now skipped or gone**": list_once(tests.lost),
        "**Tests that pass only because they were rewritten**": list_once(tests.rewritten),
        "Deleted files": [each.path for each in checked.changes if each.removed],
        "Scratch files that stay out": checked.left_out,
    }
    return "\n".join(f"- {label}: {list_names(names, NAMES)}" for label, names in lists.items() if names)


def _name_files(fix: Fix, checked: Checked) -> str:
    span = code_span if fix.fixer == ENGINE else own_span  # Error text can steer an engine.
    files = [span(change.path) for change in checked.changes]
    where = join_with_and(files) if len(files) <= FILES else plural(len(files), "file")
    return f"This changes {where}, and nothing else." if files else ""


def _name_author(checked: Checked, is_approved: bool) -> str:
    model = _shorten(read_explanation(checked.explanation).model)
    unreviewed = "" if is_approved else ", and no person has reviewed it"
    if not model:
        return f"A coding agent or a script wrote this change{unreviewed}."
    if not (author := _AUTHOR.fullmatch(model)):
        return f"The model {code_span(model)} wrote this change{unreviewed}."
    has_price = author["dollars"] not in (None, "0.00")
    price = f", for {author['bound'] or ''}{author['dollars']} US dollars" if has_price else ""
    text = f"The model {code_span(author['model'])} wrote this change in {plural(int(author['steps']), 'step')}{price}."
    takeover = f" It took over after {code_span(author['failed'])}." if author["failed"] else ""
    return text + takeover + ("" if is_approved else " No person has reviewed it.")


def _describe_success(proof: Proof, checked: Checked) -> str:
    others = proof.passed - 1
    if proof.test and others > 0:
        verb = "does" if others == 1 else "do"
        return f"With the change, it **passes**, and so {verb} {plural(others, 'other test')}."
    return f"With the change, it **passes**{'' if proof.test else _except_red(checked)}."


def _except_red(checked: Checked) -> str:
    has_red_tests = checked.comparison and checked.comparison.still_red
    return ", except for tests that failed before" if has_red_tests else ""


def _introduce(sentence: str, output: str) -> Paragraph:
    block = _cut_output(output)
    return Paragraph(sentence + (":" if block else "."), block)


def _cut_output(output: str) -> str:
    return truncate(
        "\n".join(redact_strictly(output).strip().splitlines()[-OUTPUT_LINES:]), OUTPUT_BYTES
    )


def _shorten(words: str) -> str:
    return truncate(redact_strictly(words), EXPLANATION_BYTES)

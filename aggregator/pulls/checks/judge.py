"""Whether the result of a check allows a pull request."""

from collections.abc import Sequence

from aggregator.base.text import brief, code_span, join_with_and, plain, truncate, word
from aggregator.pulls.checks.comparison import TEST_PATH
from aggregator.pulls.fix import Checked, Comparison
from aggregator.redact import redact_public, redact_strictly

CANNOT_RUN = "the check cannot run on the unchanged files: "  # begins a reason
NAME_BYTES = 150  # a reason with three names must fit into a decision
LAST_CHARS = 300  # of the output of a failed check that are kept
_TRUNCATED = (
    ". The model's context is probably too small, because its server dropped a part of the conversation. "
    "Raise the context size, for example with `OLLAMA_CONTEXT_LENGTH=64000`"
)


def why_wrong(checked: Checked) -> str:
    """Why a fix may not be proposed at all; empty: it may."""
    why = _find_fault(checked)
    return why and why + describe_obstacles(checked)


def describe_giving_up(checked: Checked) -> str:
    return f"the coding agent gave up: {_quote(checked.gave_up)}"


def describe_obstacles(checked: Checked) -> str:
    """The end of a failed attempt's reason. It names a failed connection, or a model's context that is too small."""
    obstacle = checked.obstacle and f". This may be the cause: {code_span(checked.obstacle)}"
    return obstacle + (_TRUNCATED if checked.is_truncated else "")


def _find_fault(checked: Checked) -> str:
    if checked.cannot_run:
        return CANNOT_RUN + checked.cannot_run
    if not checked.changes and (checked.check or checked.gave_up or checked.explanation):
        end = f"gave up with {_quote(checked.gave_up)}" if checked.gave_up else "changed nothing"
        diagnosis = (
            f", and explains: {_quote(checked.explanation)}" if checked.explanation.strip() else ""
        )
        return f"the coding agent {end}{diagnosis}"
    comparison = checked.comparison
    if comparison and comparison.broken:
        return f"the check fails even with the fix, in {list_names(comparison.broken)}"
    if checked.never_run:
        return (
            f"no known check runs the changed test in {list_names(checked.never_run)}: "
            "set `pulls.checks` to a command that does"
        )
    if not checked.failed_before and comparison and comparison.still_red:
        return "no new or reported test goes from red to green"
    if not checked.failed_before:
        return "the check passes even without the fix"
    if checked.failures and not comparison:
        return (
            f"the check fails even with the fix, in {list_names([name for name, _ in checked.failures])}"
        )
    output = plain(redact_strictly(checked.output)[-LAST_CHARS:])
    if not checked.passed_after or not checked.changes:
        problem = "the check fails even with the fix" if checked.changes else "the fixer changed nothing"
        return f"{problem}: `{output}`" if output else problem
    for change in checked.changes:
        try:
            change.content.decode()
        except UnicodeDecodeError:
            return f"the fix changes {brief(word(change.path))}, which is not UTF-8 text"
    return ""


def why_doubt(checked: Checked) -> str:
    """Why a person must approve a fix that passed its check; empty: nobody must."""
    tests = checked.comparison or Comparison()
    doubts = [
        describe_edit(verb, names)
        for verb, names in (("skips or removes", tests.lost), ("rewrites", tests.rewritten))
        if names
    ]
    removed = [each.path for each in checked.changes if each.removed and TEST_PATH.search(each.path)]
    if removed and checked.check and not doubts:
        doubts.append(f"it removes {list_names(removed)} from the tests")
    return ", and ".join([*doubts, *checked.doubts])


def describe_edit(verb: str, names: Sequence[str], most: int = 3) -> str:
    return f"it {verb} the test{'s' * (len(names) > 1)} {list_names(names, most)}"


def list_names(names: Sequence[str], most: int = 3) -> str:
    """Tests or files, as Markdown."""
    shown = [code_span(truncate(redact_public(name), NAME_BYTES)) for name in names[:most]]
    return join_with_and([*shown, f"{len(names) - most:,} more"] if len(names) > most else shown)


def _quote(text: str) -> str:
    return code_span(brief(redact_strictly(text).strip()))

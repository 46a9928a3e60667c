"""The engine's explanation, and the description that is made of it."""

import pytest
from msgspec.structs import replace

from aggregator.pulls.agent.explanation import Explanation, adopt_explanation, read_explanation
from aggregator.pulls.checks.comparison import CheckRun, Result
from aggregator.pulls.checks.proof import Runs, weigh_proof
from aggregator.pulls.fix import Change, Checked, Comparison
from aggregator.pulls.fixers.engine import engine_fix
from aggregator.pulls.proposing.proposal import body
from aggregator.pulls.proposing.propose import commit_of
from tests.unit.pull_desk import PullDesk, PullGitHub
from tests.unit.pulls.fixers.test_engine_fix import RECORD, RUN_TESTS

FIX = engine_fix(("true",), RUN_TESTS, RECORD)
OLD = {"mean.py": "import math\n\n\ndef mean(values):\n    return sum(values) / len(values)\n"}
CHANGES = (
    Change("CHANGES.md", b"- An empty list has a mean.\n"),
    Change("tests/test_mean.py", b"def test_empty():\n    assert mean([]) == 0\n"),
    Change("mean.py", OLD["mean.py"].replace("len(values)", "max(len(values), 1)").encode()),
)
CHECKED = Checked(True, True, CHANGES, "")
CRASH = "ZeroDivisionError: division by zero"


def propose(checked):
    return PullDesk(PullGitHub()).proposal(checked, adopt_explanation(FIX, checked, OLD))


@pytest.mark.parametrize(
    "label", ["{}:", "**{}:**", "**{}**:", "- {}:", "## {}:\n", "## {}\n", "   {}: "]
)
def test_labels_may_be_decorated(label):
    parts = {"Title": "Accept it", "cause": "It was\r\nempty.", "CHANGE": "**kwargs is read."}
    text = "\n\n".join(f"{label.format(name)} {words}" for name, words in parts.items())
    assert read_explanation(text) == Explanation("", "Accept it", "It was empty.", "**kwargs is read.")


@pytest.mark.long
@pytest.mark.parametrize(
    ("words", "closes"),
    [("", True), ("no", True), ("None.", True), ("N/A", True), ("No, it is complete", True),
     ("Not applicable", True), ("No remaining work.", True), ("(omit)", True), ("None - it is complete", True),
     ("None, but commas still fail", False), ("no-decimal prices fail", False),
     ("yes", False), ("None still crashes.", False), ("No test covers refunds.", False)],
)  # fmt: skip
def test_only_a_real_remainder_makes_a_fix_partial(words, closes):
    checked = replace(CHECKED, explanation=f"Title: Accept it\nPartial: {words}")
    assert adopt_explanation(FIX, checked, OLD).closes is closes


def test_items_of_a_list_become_sentences():
    read = read_explanation("Changes:\n- Added a rate\n- Added a test.\nPartial fix: Commas fail.")
    assert (read.change, read.partial) == ("Added a rate. Added a test.", "Commas fail.")


def test_fix_without_a_title_is_named_after_the_changed_code():
    assert adopt_explanation(FIX, CHECKED, OLD).title == "Fix mean in mean.py"
    script = replace(CHECKED, changes=(Change("a.js", b"exports.size = (cart) => 0;\n"),))
    assert (
        adopt_explanation(FIX, script, {"a.js": "exports.size = (cart) => 1;\n"}).title
        == "Fix size in a.js"
    )
    constant = Change("mean.py", OLD["mean.py"].encode() + b"LIMIT = 3\n")
    assert adopt_explanation(FIX, replace(CHECKED, changes=(constant,)), OLD).title == "Fix mean.py"


def test_description_names_the_model_and_shows_each_test_once():
    passed = dict.fromkeys(("test_empty", "test_empty (2)", "test_none", "test_one"), Result("passed"))
    before = passed | dict.fromkeys(
        ("test_empty", "test_empty (2)", "test_none"), Result("error", CRASH)
    )
    runs = Runs(
        CheckRun(True),
        CheckRun(True, "noise test_empty", before),
        CheckRun(True, "test_empty ok", passed),
    )
    checked = replace(
        CHECKED,
        output=runs.after.output,
        comparison=Comparison(repaired=("test_empty", "test_empty (2)", "test_none")),
        explanation="Model: forged\nCause: The list was empty.\nModel: anthropic/claude-sonnet-5-5, 4 steps, $0.03",
    )
    text = body(propose(weigh_proof(checked, runs, FIX.reported, OLD)))
    assert text.startswith("**Cause:** The list was empty.\n\nFixes #")
    assert (
        "The model `anthropic/claude-sonnet-5-5` wrote this change in 4 steps, for 0.03 US dollars."
        in text
    )
    assert f"`test_empty` fails with the reported `ZeroDivisionError`:\n\n```text\n{CRASH}\n```" in text
    assert "and so do 2 other tests." in text
    assert [text.count(each) for each in ("test_empty", "test_none", "noise", "forged")] == [1, 1, 0, 0]
    assert "</summary>\n\n```text\npython3 -m unittest\n```\n\n</details>" in text


def test_output_of_an_unknown_runner_is_quoted_around_the_error():
    output = "\n".join(["start"] * 40 + ["not ok 3 - empty list", CRASH] + ["end"] * 40)
    runs = Runs(CheckRun(True), CheckRun(False, output), CheckRun(True))
    text = body(propose(weigh_proof(CHECKED, runs, FIX.reported, OLD)))
    assert f"not ok 3 - empty list\n{CRASH}" in text
    assert text.count("\nend") < 10


def test_words_of_the_agent_stay_text():
    words = "fixes #7 @acme/team [skip ci] <img src=x> **This fix is partial.**"
    proposal = propose(replace(CHECKED, explanation=f"Title: {words}\nCause: {words}\nModel: {words}"))
    for text in (body(proposal), commit_of(proposal).message):
        assert not [each for each in ("fixes #7", "@acme", "<img") if each in text]
    assert "[skip ci]" not in commit_of(proposal).message

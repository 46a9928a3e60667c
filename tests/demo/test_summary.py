"""Tests of the text at the end of the short demo, and of its exit status."""

import re
from pathlib import Path

import msgspec
import pytest

from tests.demo.__main__ import show
from tests.demo.hub import Issue
from tests.demo.play import Result
from tests.demo.progress import WIDTH
from tests.demo.verdict import BugRow

MAKEFILE = Path(__file__).parents[2] / "Makefile"
BODY = f"**3 times** {'and long ' * 20}\n\n<details><summary>Log</summary>\n\nfolded\n\n</details>\n<!-- marker -->"
BUG = BugRow(
    bug="PaymentError", service="checkout", how="", severity="high", happened=3, reported_on=["alice", "bob", "carol"],
    counted=3, counts={}, state="filed", issue=1, issue_says=3, filed_by="bob",
)  # fmt: skip
RIGHT = Result(
    problems=[], bugs=[BUG], nodes=[], elected=[], seconds=12.0, kills=0, issues=1, asked_for=1,
    issue=Issue(1, "PaymentError: it broke", (), BODY, "open"), look=[], web="",
)  # fmt: skip


def test_right_result_shows_the_issue_and_ends_with_targets_that_exist(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert show(RIGHT, as_json=False) == 0
    text = capsys.readouterr().out
    assert "Issue #1: PaymentError: it broke" in text
    assert "[+] Log" in text
    assert "folded" not in text
    assert "marker" not in text
    assert max(map(len, text.splitlines())) <= WIDTH
    targets = [line.split()[1] for line in text.splitlines()[-3:]]
    assert targets == ["demo", "web-demo", "demo-full"]
    assert set(targets) <= set(re.findall(r"^([a-z-]+):", MAKEFILE.read_text(), re.MULTILINE))


@pytest.mark.long
@pytest.mark.parametrize("as_json", [False, True])
def test_wrong_result_names_the_problem_and_exits_with_1(
    as_json: bool, capsys: pytest.CaptureFixture[str]
) -> None:
    problem = "checkout: happened 3 times, but issue #1 says 2"
    assert show(msgspec.structs.replace(RIGHT, problems=[problem]), as_json) == 1
    text = capsys.readouterr().out
    assert problem in text
    assert "Every node counted" not in text

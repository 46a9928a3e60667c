"""The change that an approval covers, and how a comment shows it."""

import pytest
from msgspec.structs import replace

from aggregator.pulls.comments.approval import approve_error, ask_approval, why_waiting, withdraw
from aggregator.pulls.comments.shown_diff import show_changes
from aggregator.pulls.fix import Change, Checkout, Comparison
from aggregator.pulls.proposing.propose import hold_back
from aggregator.state import issue_subject
from tests.unit.factories import name
from tests.unit.pull_desk import CHECKED, FIX, PullDesk, PullGitHub

PLACE = "acme/app"
SQL = Change("schema.sql", b"select 1;\n")
RISKY = replace(CHECKED, changes=(SQL,))


@pytest.fixture
def desk():
    desk = PullDesk(PullGitHub())
    desk.github.report_by_hand("ModuleNotFoundError", "", "aggregator[bot]")
    return desk


def approve(desk):
    (decision,) = approve_error(desk.known.shared, PLACE, name(1))
    desk.rule(*decision)


def show(*changes, **more):
    return show_changes(replace(CHECKED, changes=changes, **more), Checkout({}), is_own=False)


def test_approval_covers_no_other_content_mode_or_original(desk):
    desk.propose(proposal=desk.proposal(RISKY))
    approve(desk)
    assert hold_back(desk.proposal(RISKY), desk.known.shared, ()) is None
    for other in (
        replace(RISKY, changes=(replace(SQL, content=b"select 2;\n"),)),
        replace(RISKY, changes=(replace(SQL, executable=True),)),
        replace(RISKY, changes=(SQL, Change("app.py", b""))),
        replace(RISKY, originals={SQL.path: "b" * 40}),
    ):
        assert hold_back(desk.proposal(other), desk.known.shared, ()).state == "waiting"


def test_lost_test_needs_an_approval(desk):
    comparison = Comparison(repaired=("new",), lost=("totals",))
    desk.propose(proposal=desk.proposal(replace(CHECKED, comparison=comparison)))
    assert "totals" in why_waiting(desk.known.shared, name(1), PLACE)


@pytest.mark.parametrize("end", ["approve", "withdraw"])
def test_further_round_waits_without_changing_the_record(desk, end):
    record, shared = desk.settle_pull(), desk.known.shared
    proposal = desk.proposal(replace(CHECKED, changes=(*CHECKED.changes, SQL)))
    why = hold_back(proposal, shared, ()).why
    for _ in range(2):
        desk.run(ask_approval(proposal, why, shared, desk.settings, record))
    (comment,) = desk.github.issues[record.number].comments
    assert "+select 1;" in comment.body
    assert (desk.record, why_waiting(shared, name(1), PLACE)) == (record, why)
    if end == "approve":
        approve(desk)
    else:
        desk.run(withdraw(shared, name(1), PLACE))
    assert why_waiting(shared, name(1), PLACE) == ""
    assert (hold_back(proposal, shared, ()) is None) == (end == "approve")


@pytest.mark.parametrize(("fixer", "state"), [(FIX.fixer, "draft"), ("engine", "waiting")])
def test_approval_of_version_0_2_holds_for_a_fixer_but_not_for_a_new_run_of_the_agent(
    desk, fixer, state
):
    proposal = desk.proposal(RISKY, replace(FIX, fixer=fixer))
    why = hold_back(proposal, desk.known.shared, ()).why.partition(" (diff")[0]
    desk.rule("pull", issue_subject(name(1), PLACE), {"state": "waiting", "fixer": fixer, "why": why})
    approve(desk)
    desk.propose(proposal=proposal)
    assert desk.record.state == state


@pytest.mark.long
def test_long_lock_file_is_cut_and_named_and_pushes_nothing_out():
    text = show(Change("a.lock", b"name = 'left-pad'\n" * 20_000), SQL)
    assert text.index("+select 1;") < text.index("left-pad")
    assert f"`a.lock`: {20_000 - text.count('left-pad'):,} of the 20,005 lines" in text


@pytest.mark.long
@pytest.mark.parametrize(
    ("files", "line"),
    [(1, "x " * 50_000), (3, "\u202e\t@\n" * 9_000), (900, "x\n")],
    ids=["wide", "invisible", "many"],
)
def test_any_change_fits_into_a_comment(files, line):
    text = show(*(Change(f"{number}.txt", line.encode()) for number in range(files)))
    assert len(text) < 60_000
    assert "do not fit" in text


def test_hidden_secret_and_unknown_old_text_are_named():
    text = show(Change("a.py", b"t = 'ghp_" + b"a" * 36 + b"'\n"), originals={"a.py": "b" * 40})
    assert "a" * 36 not in text
    assert "secret is hidden" in text
    assert "all lines look new" in text

"""Answers get lost, processes are killed, and several nodes propose at once. Each error still gets one pull request."""

import random
from contextlib import suppress

import pytest
from msgspec.structs import replace

from aggregator.base.commands import show
from aggregator.github.failures import Failure
from aggregator.pulls.comments.approval import make_proposal
from aggregator.pulls.fix import Change, Checkout
from aggregator.pulls.fixers.engine import ENGINE
from aggregator.pulls.fixers.environment_example import add_to_environment_example
from aggregator.pulls.proposing.propose import MANUAL, body, commit_of, title
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.state import PullRecord, issue_subject
from tests.unit.desk import Killed
from tests.unit.factories import name
from tests.unit.issues.test_filing_crashes import KINDS, disturb
from tests.unit.pull_desk import CHECKED, FIX, PullDesk, PullGitHub

FAULTS = [{}, {"list_lag": 480.0}, {"list_lag": 480.0, "stale_ref": 0.3}]


def count_calls() -> int:
    desk, seen = PullDesk(PullGitHub()), list[int]()
    desk.propose(lambda event: seen.append(event.index))
    assert desk.record
    return len(seen) // 2


@pytest.mark.long
@pytest.mark.parametrize("faults", FAULTS, ids=str)
@pytest.mark.parametrize("next_node", ["alice", "bob"])
def test_one_pull_request_after_any_call_failed(faults: dict[str, float], next_node: str) -> None:
    for index in range(1, count_calls() + 1):
        for kind in KINDS:
            desk = PullDesk(PullGitHub(index, **faults))
            with suppress(Killed, Failure):
                desk.propose(disturb(index, kind))
            other = PullDesk(
                desk.github, next_node
            )  # which does not know what the first one has recorded
            record = other.settle_pull()
            assert list(desk.github.pulls) == [record.number], f"{kind} {index}"
            assert record.head == desk.github.pulls[record.number].head


@pytest.mark.long
def test_nodes_that_propose_at_the_same_time_make_one_pull_request() -> None:
    for seed in range(100):
        github, draw = PullGitHub(seed), random.Random(seed)
        desks = [PullDesk(github, node) for node in ("alice", "bob", "carol")]
        running = [desk.steps_to_propose() for desk in desks]
        while running:
            steps = draw.choice(running)
            try:
                next(steps)
            except StopIteration, Failure:
                running.remove(steps)
        numbers = {desk.settle_pull().number for desk in desks}
        assert numbers == set(github.pulls)
        assert len(numbers) == 1


def test_draft_gets_its_label_while_the_quota_of_graphql_is_spent():
    desk = PullDesk(PullGitHub())
    desk.github.claims.limited["graphql"] = desk.world.now + 3600
    number = desk.settle_pull().number
    assert desk.github.labels[number] == ("error-aggregator",)


def test_a_pull_request_that_a_person_closed_is_not_made_again() -> None:
    desk = PullDesk(PullGitHub())
    number = desk.settle_pull().number
    desk.github.change(number, open=False, closed_at=desk.world.now)
    other = PullDesk(desk.github, "bob")
    assert other.settle_pull().number == number
    other.follow()
    assert other.record
    assert other.record.state == "rejected"


def test_fix_is_held_back_and_its_issue_says_why() -> None:
    workflow = replace(CHECKED, changes=(Change(".github/workflows/ci.yml", b"on: push\n"),))
    hostile = replace(CHECKED, changes=(Change(".github/@acme", b""),))
    picture = replace(CHECKED, changes=(Change("logo.png", b"\x89PNG\xff"),))
    draft = PullRecord("draft", number=7, files=("requirements.txt",))
    for checked, other, state, why in (
        (workflow, None, "waiting", "aggregator pulls approve"),
        (hostile, None, "waiting", "@\u200bacme"),
        (CHECKED, draft, "waiting", "#7"),
        (replace(CHECKED, failed_before=False), None, "refused", "without the fix"),
        (replace(CHECKED, passed_after=False), None, "refused", "fails even with the fix"),
        (picture, None, "refused", "not UTF-8 text"),
    ):
        desk = PullDesk(PullGitHub())
        desk.github.report_by_hand("ModuleNotFoundError", "", "aggregator[bot]")
        if other:
            desk.rule(
                "pull",
                issue_subject(name(2), "acme/app"),
                {"state": "draft", "number": 7, "files": other.files},
            )
        desk.propose(proposal=desk.proposal(checked))
        assert desk.record
        assert (desk.record.state, why in desk.record.why, desk.github.pulls) == (state, True, {})
        comments = [comment.body for comment in desk.github.issues[1].comments]
        assert [why in comment for comment in comments] == [True]
        assert (MANUAL in desk.github.labels.get(1, ())) == (state == "refused")


def test_approval_holds_only_for_the_files_that_the_operator_saw() -> None:
    desk = PullDesk(PullGitHub())
    tests, release = (Change(f".github/workflows/{each}.yml", b"") for each in ("tests", "release"))
    desk.propose(proposal=desk.proposal(replace(CHECKED, changes=(tests,))))
    assert desk.record
    desk.rule("approve", issue_subject(name(1), "acme/app"), desk.record.why)
    desk.propose(proposal=desk.proposal(replace(CHECKED, changes=(tests, release))))
    assert not desk.github.pulls
    desk.propose(proposal=desk.proposal(replace(CHECKED, changes=(tests,))))
    assert desk.github.pulls


def test_hostile_text_is_inert_in_branch_commit_and_pull_request() -> None:
    evil = (
        "@acme/all fixes #1 <!-- x --> [a](https://evil.example) \u202e ![p](//evil.example/p) ghp_"
        + "a" * 36
    )
    fix = replace(
        FIX,
        title=f"Add {evil}\nSecond line",
        reason=f"`{evil}` and {evil}",
        check=(("echo", evil, "```"),),
    )
    desk = PullDesk(PullGitHub())
    output = f"```\n{evil}\n"
    proposal = desk.proposal(
        replace(CHECKED, output=output, output_before=output, explanation=output), fix
    )
    seen = list[str]()
    desk.propose(lambda event: seen.append(str(event.call)), proposal)
    text = body(proposal).removeprefix("Fixes #1\n")
    commit = next(each for each in seen if "PushCommit" in each)
    for shown in (title(proposal), text, commit):
        for live in ("@acme", "fixes #1", "<!--", "ghp_a", "\u202e"):
            assert live not in shown, (live, shown)
    for shown in (title(proposal), text.partition("```")[0]):  # no link outside of the block of code
        assert "](" not in shown
    assert "\n" not in title(proposal)


def test_command_that_ends_in_fix_can_be_copied() -> None:
    fix = replace(FIX, reason="`ruff check --no-fix` fails.", check=(("ruff", "check", "--no-fix"),))
    proposal = PullDesk(PullGitHub()).proposal(fix=fix)
    assert "\u200b" not in body(replace(proposal, extra=(("make", "fix"),)))
    assert "#2" not in body(replace(proposal, fix=replace(fix, reason="`fixes` #2, `fixes #2`")))


def test_commands_and_names_of_a_fixer_are_exact_but_their_output_is_not() -> None:
    line, extra = "npx pnpm@9 ls @acme/core >$TMPDIR/x", "ls `pwd`/@acme <$IN"
    fix = replace(FIX, reason="`$id.js` loads `@acme/core`.", check=(("sh", "-ec", line),))
    checked = replace(CHECKED, output="@claude", changes=(Change("@app/package.json", b""),))
    proposal = replace(PullDesk(PullGitHub()).proposal(checked, fix), extra=(("sh", "-ec", extra),))
    for exact in (f"\n{line}\n", f"`` {extra} ``", fix.reason, "`@app/package.json`"):
        assert exact in body(proposal)
    assert "@claude" not in body(proposal)
    assert "@app" not in body(replace(proposal, fix=replace(fix, fixer=ENGINE)))


@pytest.mark.parametrize(
    ("fixer", "diff", "is_exact"),
    [
        ("timeout", "@@ -0,0 +1 @@\n+uses: actions/cache@v4", True),
        ("timeout", "+if: contains(github.event.comment.body, '@claude')", False),
        (ENGINE, "+name: x@claude", False),
    ],
)
def test_diff_of_a_workflow_is_exact_unless_it_could_start_an_agent(fixer, diff, is_exact) -> None:
    desk = PullDesk(PullGitHub())
    desk.github.report_by_hand("CI", "", "aggregator[bot]")
    change = Change(".github/workflows/ci.yml", diff.rpartition("+")[2].encode())
    made = desk.proposal(replace(CHECKED, changes=(change,)), replace(FIX, fixer=fixer))
    checkout = Checkout({change.path: ""})
    desk.propose(proposal=make_proposal(made.task, made.fix, made.checked, made.head, checkout))
    assert diff in desk.github.issues[1].comments[0].body.replace("\u200b", "")
    assert (diff in desk.github.issues[1].comments[0].body) == is_exact


@pytest.mark.long
@pytest.mark.parametrize("variable", ["API_KEY", "DB_PASSWORD", "SLACK_TOKEN", "SECRET"])
def test_redaction_leaves_the_check_of_a_secret_variable_whole(variable) -> None:
    raised = ExceptionInfo("KeyError", frames=[Frame("<module>", "__main__", "/srv/shop/main.py", 1)])
    error = ErrorRecord(type="KeyError", message=f"'{variable}'", exceptions=[raised])
    files = {"main.py": f"os.environ['{variable}']\n", ".env.example": "PORT=\n"}
    fix = add_to_environment_example(error, Checkout(files))
    assert show(fix.check[0]) in body(PullDesk(PullGitHub()).proposal(fix=fix))


def test_entry_in_an_example_file_does_not_close_the_issue() -> None:
    raised = ExceptionInfo("KeyError", frames=[Frame("<module>", "__main__", "/srv/shop/main.py", 1)])
    error = ErrorRecord(type="KeyError", message="'S3_BUCKET'", exceptions=[raised])
    files = {"main.py": "os.environ['S3_BUCKET']\n", ".env.example": "S3_KEY=\n"}
    fix = add_to_environment_example(error, Checkout(files))
    assert fix
    assert body(PullDesk(PullGitHub()).proposal(fix=fix)).startswith("Related to #1\n")


def test_error_text_cannot_turn_off_the_checks_of_a_commit() -> None:
    fix = replace(FIX, title="Fix Error: [skip ci]", reason="It says [Actions  Skip].")
    message = commit_of(PullDesk(PullGitHub()).proposal(fix=fix)).message
    assert message.startswith("Fix Error: (skip ci)\n\nIt says (Actions Skip).")


@pytest.mark.long
def test_description_of_a_large_fix_stays_within_the_limit_of_github() -> None:
    paths = [f"{'folder/' * 15}{number}.py" for number in range(1_000)]
    checked = replace(CHECKED, changes=tuple(Change(path, b"") for path in paths))
    proposal = PullDesk(PullGitHub()).proposal(checked, replace(FIX, check=(("black", *paths),)))
    assert len(body(proposal).encode()) < 65_536

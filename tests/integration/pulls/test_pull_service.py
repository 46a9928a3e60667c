"""The service for pull requests: when it looks for a fix, and when it does not. The sandbox is a stand-in."""

import shutil
from collections.abc import AsyncGenerator, Awaitable, Callable
from pathlib import Path
from typing import Any, cast
from unittest.mock import AsyncMock

import pytest
import trio
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.steps import finish
from aggregator.github.calls import Call, Head, ReadHead
from aggregator.github.failures import Unsure
from aggregator.issues.task import Outcome
from aggregator.issues.text.content import bundle
from aggregator.pulls.calls import CreatePull, PushCommit, branch_of
from aggregator.pulls.fix import Change, Checked, Checkout, Fix
from aggregator.pulls.proposing.propose import MANUAL
from aggregator.records.record import ErrorRecord
from aggregator.state import PullRecord, issue_subject, merge_subject, read_pull
from node.config import load
from node.context import Context
from node.pulls.tasks.service import PullService, Workshop
from node.store import open_store
from node.store.state import open_state
from tests.integration.issues.test_issue_service import PLACE, Node, SettableClock
from tests.unit.factories import name
from tests.unit.pull_desk import CHECKED, FIX, PullGitHub


class Trouble(Exception):
    """The sandbox does not work."""


class GitHubWithPulls(PullGitHub):
    loses: type | None = None  # the next answer to a call of this kind

    def _do(self, call: Call[Any]) -> Any:
        answer = Head("main", "a" * 40) if isinstance(call, ReadHead) else super()._do(call)
        if type(call) is self.loses:
            self.loses = None
            raise Unsure(Reason.GITHUB_AWAY)
        return answer


class Repairing(Node):
    """A node that finds a fix for every error. `checked` is the result of the sandbox."""

    def __init__(self, *parts: Any, folder: Path) -> None:
        super().__init__(*parts)
        self.checked, self.checks = CHECKED, 0
        self.fix: Fix | None = FIX
        self.sample = ErrorRecord(type="ZeroDivisionError", message="division by zero")
        self.news: list[Outcome] = []
        self.in_sandbox: Callable[[], Awaitable[None]] = trio.lowlevel.checkpoint
        self.github.virtual = self.hub = GitHubWithPulls()
        cast("Any", self.github).polls = None
        context: Context = self.service._context  # pyright: ignore[reportPrivateUsage]
        self.settings = context.settings
        self.allow(PLACE)
        workshop = Workshop(self.read_checkout, self.find_fix, self.check, Trouble)
        self.pulls = PullService(context, self.known, self.service, folder, workshop, self.news.append)
        self.state.on_commit(self.pulls.on_commit)
        self.service.on_outcomes(self.pulls.on_outcomes)
        cast("Any", self.service.performer).read_sample = self.read_sample

    def allow(self, *repositories: str, copilot: str = "") -> None:
        environment = {
            **self.settings.environment,
            "AGGREGATOR_PULLS_REPOSITORIES": ",".join(repositories),
            "AGGREGATOR_PULLS_COPILOT": copilot,
            "AGGREGATOR_FILING_ISSUES_PER_HOUR": "20",  # one service may use the whole limit
        }
        self.settings._replace(load(None, {"HOME": "/nonexistent", **environment}))  # pyright: ignore[reportPrivateUsage]

    async def read_sample(self, _: object) -> ErrorRecord:
        await trio.lowlevel.checkpoint()
        return self.sample

    def find_fix(self, _record: ErrorRecord, _checkout: Checkout) -> Fix | None:
        return self.fix

    def read_checkout(self, _path: Path) -> Checkout:
        return Checkout({})

    async def check(self, *_: object) -> Checked:
        self.checks += 1
        await self.in_sandbox()
        return self.checked

    def record(self, number: int = 1) -> PullRecord | None:
        return read_pull(self.state.shared.value("pull", issue_subject(name(number), PLACE)))

    def states(self, *numbers: int) -> list[str]:
        return [record.state if record else "" for record in map(self.record, numbers)]

    def comments(self, issue: int) -> list[str]:
        return [comment.body for comment in self.hub.issues[issue].comments]

    async def work(self, *numbers: int) -> None:
        """See errors, create their issues, and then do what the service does after that."""
        if numbers:
            self.see(*numbers)
        await self.bundle()
        await self.pulls.work()


@pytest.fixture
async def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncGenerator[Repairing]:
    monkeypatch.setattr("node.pulls.tasks.pull_tools.download_archive", AsyncMock())
    async with open_store(tmp_path) as store:
        clock = SettableClock()
        yield Repairing(store, await open_state(store, "alice", clock), clock, folder=tmp_path)


async def test_error_with_a_new_issue_gets_a_pull_request(node: Repairing) -> None:
    await node.work(1)
    record = node.record()
    assert record
    assert record.state == "draft"
    await node.work()
    assert node.checks == 1


async def test_nothing_is_proposed_where_that_is_not_allowed(node: Repairing) -> None:
    def other_repository() -> None:
        node.allow("acme/other")

    def other_node() -> None:
        node.allow(PLACE)
        node.reason = Reason.NOT_ELECTED

    refusals: list[Callable[[], None]] = [other_repository, other_node]
    for number, refuse in enumerate(refusals, 1):
        refuse()
        await node.work(number)
        assert (node.checks, node.record(number)) == (0, None)


async def test_error_gets_its_pull_request_as_soon_as_that_is_allowed(node: Repairing) -> None:
    node.allow()
    await node.work(1)
    assert node.checks == 0
    node.allow(PLACE)
    await node.work()
    assert node.record()


@pytest.mark.long
async def test_second_fix_of_a_file_waits_until_the_first_one_is_merged(node: Repairing) -> None:
    await node.work(1)
    await node.work(2)
    first, second = node.record(1), node.record(2)
    assert first
    assert second
    assert (second.state, second.after) == ("waiting", first.number)
    await node.work()
    assert node.checks == 2
    github = cast("PullGitHub", node.github.virtual)
    github.change(first.number, merged=True, open=False)
    await node.work()
    third = node.record(2)
    assert third
    assert third.state == "draft"


@pytest.mark.long
async def test_protected_file_needs_an_approval(node: Repairing) -> None:
    node.checked = replace(CHECKED, changes=(Change(".github/workflows/ci.yml", b""),))
    await node.work(1)
    record = node.record()
    assert record
    assert record.state == "waiting"
    await node.state.decide("approve", issue_subject(name(1), PLACE), record.why)
    await node.pulls.work()
    record = node.record()
    assert record
    assert record.state == "draft"


async def test_approval_of_a_workflow_holds_for_the_diff_in_the_issue(
    node: Repairing, tmp_path: Path
) -> None:
    for minutes in (15, 300):
        shutil.rmtree(tmp_path / "changes", ignore_errors=True)  # another filer makes the fix again
        change = Change(".github/workflows/ci.yml", b"timeout-minutes: %d" % minutes)
        node.checked = replace(CHECKED, changes=(change,))
        await node.work(1)
        assert f"+timeout-minutes: {minutes}" in node.comments(1)[-1]
        assert "PushCommit" not in node.hub.calls
        await node.state.decide("approve", issue_subject(name(1), PLACE), node.record().why)
    await node.pulls.work()
    assert "PushCommit" in node.hub.calls


async def test_panic_stops_issues_and_pull_requests_and_closes_them(node: Repairing) -> None:
    await node.work(1)
    await node.state.decide("panic", "fleet", "close")
    await node.pulls.work()
    record = node.record()
    assert record
    github = cast("PullGitHub", node.github.virtual)
    assert (record.state, github.pulls[record.number].open) == ("ignored", False)
    before = len(github.calls)
    await node.work(2)
    assert github.calls[before:] == []
    await node.state.decide("panic", "fleet", None)
    await node.work()
    assert node.record(2)


@pytest.mark.long
async def test_panic_ends_a_running_check(node: Repairing) -> None:
    async def panic_and_hang() -> None:
        await node.state.decide("panic", "fleet", "stop")
        await trio.sleep_forever()

    node.in_sandbox = panic_and_hang
    with trio.fail_after(60):
        await node.work(1, 2)
    assert (node.checks, node.hub.pulls) == (1, {})


@pytest.mark.long
async def test_no_fix_is_checked_beyond_the_limit_of_an_hour(node: Repairing) -> None:
    async def vary() -> None:
        node.checked = replace(CHECKED, changes=(Change(f"{node.checks}.txt", b""),))
        node.fix = replace(FIX, fixer=f"fixer-{node.checks}")
        await trio.lowlevel.checkpoint()

    node.in_sandbox = vary
    await node.work(1, 2, 3, 4, 5)
    await node.work()
    assert (node.checks, len(node.hub.pulls)) == (3, 3)


async def test_closed_and_muted_errors_get_no_pull_request(node: Repairing) -> None:
    node.allow()
    await node.work(1, 2, 3)
    node.hub.close(1, "completed")
    await node.state.decide("mute", name(2), {"until": "forever"})
    node.allow(PLACE)
    await node.work()
    assert node.states(1, 2, 3) == ["", "", "draft"]


@pytest.mark.long
@pytest.mark.parametrize("error", [Trouble("no sandbox"), OSError("disk full"), KeyError("bug")])
async def test_node_survives_a_broken_check_and_tries_again_after_a_reset(
    node: Repairing, error: Exception
) -> None:
    async def fail() -> None:
        await trio.lowlevel.checkpoint()
        raise error

    node.in_sandbox = fail
    await node.work(1)
    await node.work()
    assert node.checks == 1
    node.in_sandbox = trio.lowlevel.checkpoint
    await node.state.decide("pull", issue_subject(name(1), PLACE), None)
    await node.work()
    assert node.states(1) == ["draft"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("result", "reason"), [("success", Reason.PULL_READY), ("failure", Reason.PULL_FAILED)]
)
async def test_people_hear_once_how_the_checks_ended(
    node: Repairing, result: str, reason: Reason
) -> None:
    await node.work(1)
    (pull,) = node.hub.pulls.values()
    node.hub.checks[pull.head] = (result,)
    await node.work()
    await node.work()
    assert [(each.reason, each.number) for each in node.news] == [(reason, pull.number)]


async def test_error_without_a_fix_gets_a_label_and_no_comment(node: Repairing) -> None:
    node.fix = None
    await node.work(1)
    assert (node.states(1), node.hub.labels[1], node.comments(1)) == (["none"], (MANUAL,), [])
    assert not node.hub.assigned
    node.allow(PLACE, copilot=PLACE)
    await node.work()
    assert node.hub.assigned == {1}


@pytest.mark.long
@pytest.mark.parametrize(
    ("message", "with_fixer"),
    [
        ("[Errno 12] Cannot allocate memory", "draft"),
        ("[Errno 28] No space left on device", "refused"),  # The wording of a fault gets no fix.
    ],
)
async def test_copilot_gets_neither_what_a_fixer_repairs_nor_an_outage(
    node: Repairing, message: str, with_fixer: str
) -> None:
    node.allow(PLACE, copilot=PLACE)
    node.fix = None
    node.sample = ErrorRecord(type="OSError", message=message)
    await node.work(1)
    assert "outside the code" in node.comments(1)[0]
    node.fix = FIX
    await node.work(2)
    assert (node.states(1, 2), node.hub.assigned) == (["refused", with_fixer], set())


async def test_copilot_gets_one_issue_at_a_time(node: Repairing) -> None:
    node.allow(PLACE, copilot=PLACE)
    node.fix = None
    await node.work(1, 2)
    number = node.hub.let_copilot_start(1)
    node.hub.checks[node.hub.pulls[number].head] = ("success",)
    node.clock.ahead += 7200
    await node.work()
    await node.work()
    assert (node.hub.assigned, node.hub.pulls[number].draft) == ({1}, True)
    node.hub.change(number, merged=True, open=False)
    await node.work()
    assert (node.states(1, 2), node.hub.assigned) == (["merged", "assigned"], {1, 2})


@pytest.mark.long
@pytest.mark.parametrize(("accepted", "says"), [(True, "within an hour"), (False, "did not assign")])
async def test_issue_says_so_if_copilot_does_not_start(
    node: Repairing, accepted: bool, says: str
) -> None:
    node.allow(PLACE, copilot=PLACE)
    node.fix, node.hub.has_copilot = None, accepted
    await node.work(1, 2)
    await node.work()
    assert bool(node.hub.assigned) == accepted
    node.clock.ahead += 3601
    await node.work()
    await node.work()
    assert [says in comment for comment in node.comments(1)] == [True]
    assert (node.states(1, 2), node.hub.assigned) == (["refused", "none"], set())


@pytest.mark.long
@pytest.mark.parametrize(("first", "second"), [(1, 2), (2, 1)])
async def test_rejected_fix_does_not_come_back_for_a_merged_error(
    node: Repairing, first: int, second: int
) -> None:
    await node.work(first)
    await node.work(second)
    (number,) = node.hub.pulls
    await node.state.decide("merge", merge_subject(name(1), name(2)), True)
    node.hub.change(number, open=False)
    await node.work(1, 2)
    assert list(node.hub.pulls) == [number]


async def test_merged_errors_share_the_releases_that_lack_the_fix(node: Repairing) -> None:
    node.see(1, 2)
    merged = {"state": "merged", "number": 3, "releases": [[0, "1.0"]]}
    await node.state.decide("pull", issue_subject(name(2), PLACE), merged)
    await node.state.decide("merge", merge_subject(name(1), name(2)), True)
    made = finish(bundle(name(1), PLACE, 0, node.known, node.settings.policy))
    assert made
    assert made.unfixed == {(0, "1.0")}


@pytest.mark.long
async def test_draft_is_followed_after_a_partition_replaced_its_record(node: Repairing) -> None:
    await node.work(1)
    (pull,) = node.hub.pulls.values()
    refused = {"state": "refused", "fixer": FIX.fixer, "why": "the check failed on the other side"}
    await node.state.decide("pull", issue_subject(name(1), PLACE), refused)
    node.hub.checks[pull.head] = ("success",)
    await node.work()
    await node.work()
    assert (node.states(1), node.hub.pulls[pull.number].draft) == (["ready"], False)


@pytest.mark.long
async def test_copilot_does_not_get_an_error_whose_draft_was_not_recorded(node: Repairing) -> None:
    await node.work(1)
    await node.state.decide("pull", issue_subject(name(1), PLACE), None)
    node.allow(PLACE, copilot=PLACE)
    node.fix = None
    await node.work()
    assert (node.states(1), node.hub.assigned) == (["draft"], set())


@pytest.mark.long
async def test_node_gives_up_if_github_refuses_a_further_attempt(node: Repairing) -> None:
    await node.work(1)
    (pull,) = node.hub.pulls.values()
    node.hub.checks[pull.head] = ("failure",)
    node.hub.branches[pull.branch] = "b" * 40  # so GitHub refuses every push
    node.checked = replace(CHECKED, changes=(Change("other.txt", b""),))
    await node.work(2)
    await node.work()
    assert (node.states(1, 2), node.checks) == (["failed", "draft"], 3)


async def test_no_pull_request_follows_after_the_operator_turned_them_off(node: Repairing) -> None:
    async def turn_off() -> None:
        node.allow()
        await trio.lowlevel.checkpoint()

    node.in_sandbox = turn_off
    await node.work(1, 2)
    assert (node.checks, node.hub.pulls) == (1, {})


@pytest.mark.long
async def test_panic_closes_pull_requests_after_the_operator_turned_them_off(node: Repairing) -> None:
    await node.work(1)
    node.allow()
    await node.state.decide("panic", "fleet", "close")
    await node.pulls.work()
    assert [pull.open for pull in node.hub.pulls.values()] == [False]


@pytest.mark.long
async def test_panic_does_not_count_a_merged_pull_request_as_ignored(node: Repairing) -> None:
    await node.work(1)
    node.hub.change(*node.hub.pulls, merged=True, open=False)
    for order in ("close", None):
        await node.state.decide("panic", "fleet", order)
        await node.pulls.work()
    assert node.states(1) == ["merged"]


@pytest.mark.long
async def test_fixer_pauses_for_a_day_after_ten_failed_checks(node: Repairing) -> None:
    node.checked = replace(CHECKED, passed_after=False)
    await node.work(*range(1, 14))
    await node.work()
    assert node.checks == 10
    node.clock.ahead += 86_401
    await node.pulls.work()
    assert node.checks == 13


@pytest.mark.long
async def test_undecided_drafts_do_not_pause_a_fixer_in_other_repositories(node: Repairing) -> None:
    for number in (7, 8, 9):
        draft = {"state": "draft", "fixer": FIX.fixer, "number": number, "at": 1}
        await node.state.decide("pull", issue_subject(name(number), "acme/no-checks"), draft)
    await node.work(1)
    assert node.states(1) == ["draft"]


@pytest.mark.long
async def test_draft_whose_answer_was_lost_is_recovered_without_a_second_check(node: Repairing) -> None:
    node.hub.loses = CreatePull
    await node.work(2)
    await node.work(1)  # its fix changes the same file
    record = node.record(2)
    assert record
    assert (record.fixer, record.files) == (FIX.fixer, ("requirements.txt",))
    assert (node.states(1, 2), node.checks) == (["waiting", "draft"], 2)


async def test_recovered_draft_with_a_commit_of_a_person_is_left_alone(node: Repairing) -> None:
    node.hub.loses = CreatePull
    await node.work(1)
    (number,) = node.hub.pulls
    node.hub.change(number, head="b" * 40)
    node.clock.ahead += 15 * 86_400
    await node.pulls.work()
    await node.pulls.work()
    assert (node.states(1), node.hub.pulls[number].open) == (["draft"], True)


async def test_push_whose_answer_was_lost_counts_as_an_attempt(node: Repairing) -> None:
    await node.work(1)
    (number,) = node.hub.pulls
    for attempt in range(4):
        node.hub.checks[node.hub.pulls[number].head] = ("failure",)
        node.checked = replace(CHECKED, changes=(Change(f"{attempt}.txt", b""),))
        node.hub.loses = PushCommit
        await node.work()
    assert (node.states(1), len(node.hub.commits), len(node.comments(number))) == (["failed"], 3, 1)


@pytest.mark.long
async def test_panic_closes_a_draft_that_was_not_recorded(node: Repairing) -> None:
    for number in (1, 2):
        node.hub.loses = CreatePull
        await node.work(number)
        await node.state.decide("panic", "fleet", "close")
        await node.pulls.work()
        assert [pull.open for pull in node.hub.pulls.values()] == [False] * number
        await node.state.decide("panic", "fleet", None)


@pytest.mark.long
async def test_reopened_draft_is_followed_and_not_closed_again(node: Repairing) -> None:
    await node.work(1)
    (pull,) = node.hub.pulls.values()
    node.clock.ahead += 15 * 86_400
    await node.pulls.work()
    assert node.states(1) == ["ignored"]
    node.hub.change(pull.number, open=True)
    await node.pulls.work()
    assert (node.states(1), node.hub.pulls[pull.number].open) == (["draft"], True)
    node.hub.checks[pull.head] = ("success",)
    await node.pulls.work()
    assert not node.hub.pulls[pull.number].draft


@pytest.mark.long
async def test_late_rejection_and_a_merge_after_it_are_recorded(node: Repairing) -> None:
    await node.work(1)
    (pull,) = node.hub.pulls.values()
    node.hub.change(pull.number, draft=False, open=False, closed_at=pull.created_at + 15 * 86_400)
    await node.work()
    assert node.states(1) == ["rejected"]
    node.hub.change(pull.number, merged=True)  # a person reopens and merges it between two runs
    await node.work()
    assert node.states(1) == ["merged"]


async def test_issue_loses_its_label_when_it_gets_a_fix_after_all(node: Repairing) -> None:
    for checked, labels in ((replace(CHECKED, passed_after=False), (MANUAL,)), (CHECKED, ())):
        node.checked = checked
        await node.state.decide("pull", issue_subject(name(1), PLACE), None)
        await node.work(1)
        assert node.hub.labels[1] == labels


@pytest.mark.long
async def test_pull_requests_of_a_stranger_from_our_branch_do_not_use_up_the_limit(
    node: Repairing,
) -> None:
    await node.work(1)
    (ours,) = node.hub.pulls.values()
    for number in (ours.number, *range(100, 110)):
        node.hub.pulls[number] = replace(ours, number=number, open=False)
    node.fix = replace(FIX, title="Add requests to the dependencies")
    await node.work(2)
    assert node.states(1, 2) == ["rejected", "draft"]


async def test_pull_requests_count_for_the_limit_after_others_pushed_them_off_the_list(
    node: Repairing,
) -> None:
    await node.work(2)  # sets the clock of GitHub
    for number in (7, 8):
        record = {"state": "merged", "number": number, "at": int(node.hub.world.now)}
        await node.state.decide("pull", issue_subject(name(number), PLACE), record)
    await node.work(1)
    assert node.record(1) is None


@pytest.mark.long
@pytest.mark.parametrize("is_ours", [True, False])
async def test_unrecorded_pull_request_is_followed_only_if_no_stranger_opened_it(
    node: Repairing, is_ours: bool
) -> None:
    node.hub.loses = CreatePull
    await node.work(1)
    (number,) = node.hub.pulls
    node.hub.change(number, outsider=node.service.filing_settings.login if is_ours else "mallory")
    node.fix = None
    await node.work()
    assert node.states(1) == ["draft" if is_ours else "none"]


@pytest.mark.long
@pytest.mark.parametrize(("users", "excused"), [([7], ((7, "1.0"),)), ([7, 8], ())])
async def test_merged_fix_excuses_old_releases_only_if_one_user_reported_the_error(
    node: Repairing, users: list[int], excused: object
) -> None:
    for user in users:
        node.see(1, user=user, releases={"1.0": 5})
    await node.work()
    node.hub.change(*node.hub.pulls, merged=True, open=False)
    await node.work()
    record = node.record()
    assert record
    assert (record.state, record.releases) == ("merged", excused)


@pytest.mark.long
@pytest.mark.parametrize("loses", [None, CreatePull])
async def test_rejected_fix_needs_an_approval_to_come_back_for_another_error(
    node: Repairing, loses: type | None
) -> None:
    node.hub.loses = loses
    await node.work(1)
    await node.work(2)
    (number,) = node.hub.pulls
    node.hub.change(number, open=False)
    await node.work()
    held = node.record(2)
    assert held
    assert (f"the same fix in #{number}" in held.why, len(node.hub.pulls)) == (True, 1)
    await node.state.decide("approve", issue_subject(name(2), PLACE), held.why)
    await node.work()
    assert node.states(1, 2) == ["rejected", "draft"]


@pytest.mark.long
async def test_rejected_fix_does_not_hold_back_another_fix_of_the_same_file(node: Repairing) -> None:
    await node.work(1)
    node.hub.change(*node.hub.pulls, open=False)
    node.fix = replace(FIX, title="Add requests to the dependencies")
    await node.work(2)
    assert node.states(1, 2) == ["rejected", "draft"]


@pytest.mark.long
async def test_issue_says_once_that_its_fix_waits_for_other_pull_requests(node: Repairing) -> None:
    await node.work(1, 2, 3)
    node.hub.change(*node.hub.pulls, merged=True, open=False)
    await node.work()
    assert (node.states(1, 2, 3), len(node.comments(3))) == (["merged", "draft", "waiting"], 1)


@pytest.mark.long
async def test_flood_of_one_user_holds_back_only_the_fixes_of_that_user(node: Repairing) -> None:
    node.see(1, 3, user=7)
    node.see(2, user=8)
    await node.bundle()
    node.pulls.on_outcomes([Outcome(name(3), PLACE, "waiting", Reason.CAP_REACHED)])
    await node.pulls.work()
    held = node.record(1)
    assert held
    assert (node.states(1, 2), "outage" in held.why) == (["none", "draft"], True)
    await node.work()
    assert node.states(1) == ["waiting"]  # for the same file


@pytest.mark.long
async def test_pull_requests_of_a_stranger_from_leftover_branches_do_not_use_up_the_limit(
    node: Repairing,
) -> None:
    await node.work(1)
    (ours,) = node.hub.pulls.values()
    node.hub.change(ours.number, merged=True, open=False)
    for number in range(100, 110):
        branch = branch_of(name(number))
        node.hub.pulls[number] = replace(ours, number=number, branch=branch, outsider="mallory")
    await node.work(2)
    assert node.states(1, 2) == ["merged", "draft"]


async def test_a_fix_is_promised_only_where_pull_requests_are_on(node: Repairing) -> None:
    assert node.pulls.may_fix("shop")
    node.allow("acme/other")
    assert not node.pulls.may_fix("shop")

"""Tests of the checks. Each test disables one safeguard of the real services. Some seed must then break a promise."""

import random
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import groupby
from typing import Any

import msgspec
import pytest
import trio

from aggregator.cluster.messages import PageMessage, encode
from aggregator.cluster.presence import FirstSync
from aggregator.counts.page import Page, read_body
from aggregator.counts.tally import Seen
from aggregator.github.calls import Steps, ask
from aggregator.github.claims import Claim
from aggregator.github.failures import Unsure
from aggregator.issues import run
from aggregator.issues.creating import create
from aggregator.issues.due.schedule import Schedule
from aggregator.issues.listing import IssueList
from aggregator.issues.task import FilingSettings
from aggregator.state import SharedState
from node.config.live import settings_of
from node.store import Operation, StoreError
from node.store.count_tables import read_pages
from node.store.counts import CountStore
from node.store.store import Mark, Sample
from node.tasks import issues
from node.tasks.issues import BundleResult, IssueService
from tests.simulation import checks, node
from tests.simulation.client import SimClient
from tests.simulation.disk import Disk
from tests.simulation.github import Faults, VirtualGitHub
from tests.simulation.node import WINDOW, SimNode, VirtualStore
from tests.simulation.plan import Fault, Plan, Step, drawn, settling
from tests.simulation.story import Broken, play, run_until
from tests.simulation.world import PROCESS, START, World

DAY = 86_400.0  # seconds
SEEDS = 40


def first_broken(draw: Callable[[int], Plan]) -> str:
    """Return the first broken promise of some seeds. Fails if all promises hold."""
    for seed in range(1, SEEDS + 1):
        try:
            play(draw(seed))
        except Broken as error:
            return str(error)
    pytest.fail("no check reported a broken promise")


def under(size: int, *faults: Fault) -> Callable[[int], Plan]:
    """Plans for a fleet of this size, with many of these faults and no others."""
    return lambda seed: drawn(seed, random.Random(f"under {seed}"), size, list(faults), 12)


def fault(kind: str, what: str, seconds: float, amount: float = 0.0, who: str = "") -> Fault:
    """This fault at one node, or at any."""
    return lambda draw, nodes, at: Step(at, kind, who or draw.choice(nodes), what, seconds, amount)


KILLED_AT_COMMIT = fault("crash", "before counts", 1.0), fault("crash", "after counts", 1.0)
DISK_FULL = fault("full", "", 300.0)
PAUSED_AS_HOLDER = fault("sleep", "before CreateIssue", 60.0)


# Counts are exact.


def is_mark(operation: Operation) -> bool:
    """Whether it writes how far sessions are settled."""
    return getattr(operation, "__qualname__", "").startswith("put_sessions")


def new_pages(operations: Sequence[Operation]) -> list[Page]:
    """The pages in a transaction that counts records."""
    scratch = Disk().database
    if any(map(is_mark, operations)):
        operations[0](scratch)
    return list(read_pages(scratch))


class MarkFirst(VirtualStore):
    """Commits the marks of sessions before the counts."""

    async def commit(self, operations: Sequence[Operation]) -> None:
        for _, part in groupby(sorted(operations, key=is_mark, reverse=True), is_mark):
            await super().commit(list(part))


class MarkLast(VirtualStore):
    """Commits the marks of sessions after the counts."""

    async def commit(self, operations: Sequence[Operation]) -> None:
        for _, part in groupby(sorted(operations, key=is_mark), is_mark):
            await super().commit(list(part))


class CountsBeforeCommit(VirtualStore):
    """Counts pages before they are committed."""

    async def commit(self, operations: Sequence[Operation]) -> None:
        for page in new_pages(operations):
            self.node.known.ledger.put(page, read_body(page.body))
        await super().commit(operations)


class PublishesBeforeCommit(VirtualStore):
    """Publishes pages before they are committed."""

    async def commit(self, operations: Sequence[Operation]) -> None:
        pages = [self.node.cluster.replica.sign(page) for page in new_pages(operations)]
        await self.node.network.publish(encode(PageMessage(pages)))
        await super().commit(operations)


class AcknowledgesBeforeCommit(CountStore):
    """Acknowledges records before they are committed."""

    async def count(
        self, seen: Sequence[Seen], marks: Mapping[bytes, Mark], samples: Sequence[Sample]
    ) -> None:
        async def commit() -> None:
            with suppress(StoreError):
                await CountStore.count(self, seen, marks, samples)

        PROCESS.get().call(commit)
        await trio.lowlevel.checkpoint()


@pytest.mark.parametrize("kind", [MarkFirst, MarkLast, CountsBeforeCommit, AcknowledgesBeforeCommit])
@pytest.mark.long
def test_wrong_order_of_commits_makes_counts_inexact(kind: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(node, str(kind.__base__.__name__), kind)
    assert "count" in first_broken(under(1, *KILLED_AT_COMMIT, DISK_FULL))


@pytest.mark.long
def test_publishing_before_the_commit_makes_other_nodes_count_lost_records(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(node, "VirtualStore", PublishesBeforeCommit)
    assert "count" in first_broken(under(2, *KILLED_AT_COMMIT))


# One issue per bug.


def blind(*_: Any) -> Steps[None]:
    """A replacement for a step that searches: it finds nothing."""
    yield from ()


def file_with(monkeypatch: pytest.MonkeyPatch, **changes: float) -> None:
    """Change settings of filing that no configuration can set so."""

    def changed(*args: Any) -> FilingSettings:
        return msgspec.structs.replace(settings_of(*args), **changes)

    monkeypatch.setattr(issues, "settings_of", changed)


@pytest.mark.long
def test_without_claims_two_nodes_create_an_issue_each(monkeypatch: pytest.MonkeyPatch) -> None:
    def always_won(self: VirtualGitHub, claim: Claim) -> Claim:
        return msgspec.structs.replace(claim, sha=claim.nonce)

    monkeypatch.setattr(VirtualGitHub, "_create_claim", always_won)
    assert "two open issues" in first_broken(under(2, PAUSED_AS_HOLDER))


@pytest.mark.long
def test_without_a_takeover_age_a_node_loses_its_claim_while_it_files(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    file_with(monkeypatch, takeover_age=0.0, relist_gap=0.0)
    assert "two open issues" in first_broken(under(2, PAUSED_AS_HOLDER))


@pytest.mark.long
def test_without_a_deadline_a_suspended_node_creates_a_duplicate(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    file_with(monkeypatch, create_deadline=1e9)
    assert "two open issues" in first_broken(under(2, fault("sleep", "after CreateClaim", 900.0)))


@pytest.mark.long
def test_without_the_search_for_duplicates_a_duplicate_stays_open(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(run, "close_duplicates", blind)
    frozen = fault("sleep", "before CreateIssue", 900.0, who="alice")
    killed = fault("crash", "after CreateIssue", 1.0, who="alice")  # else it closes its own duplicate
    assert "two open issues" in first_broken(under(2, frozen, killed))


@pytest.mark.long
def test_without_the_search_by_number_an_unlisted_issue_is_created_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(create, "find_newer", blind)
    unlisted = fault("github", "list_lag", 5000.0, 4000.0)
    assert "two open issues" in first_broken(
        under(1, fault("crash", "after CreateIssue", 1.0), unlisted)
    )


@pytest.mark.long
def test_repeated_creation_after_a_lost_answer_creates_a_duplicate(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def ask_again(call: Any) -> Steps[Any]:
        try:
            return (yield from ask(call))
        except Unsure:
            return (yield from ask(call))

    monkeypatch.setattr(create, "ask", ask_again)
    assert "two open issues" in first_broken(under(1, fault("github", "lost_answer", 1200.0, 0.15)))


# Caps.


@pytest.mark.parametrize("users", [1, 2])
@pytest.mark.long
def test_if_every_error_may_exceed_the_cap_too_many_issues_are_created(
    users: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(IssueList, "has_room", lambda *_: True)
    of_another_user = fault("flood", "pages", 0.0, 200)
    plans = under(2, DISK_FULL if users == 1 else of_another_user)
    assert "beyond the cap" in first_broken(lambda seed: msgspec.structs.replace(plans(seed), caps=3))


# No due error is forgotten, and no muted one is filed.


class Unlatched(IssueService):
    """Computes due errors from the current counts, and does not remember them."""

    async def bundle(self) -> BundleResult:
        shared = self._known.shared
        filed = [(key, fact) for key, fact in shared.facts() if fact.number]
        vars(shared).update(vars(SharedState()))
        for key, fact in filed:
            shared.put_fact(key, fact)
        outcomes, self._schedule = self.outcomes, Schedule(self._known)
        self.outcomes.update(outcomes)
        return await super().bundle()


def a_backlog() -> None:
    """More errors become due in one window than the caps permit within the lookback."""
    world = World(1)
    node = SimNode(world, VirtualGitHub(world, Faults()))
    node.configure(issues_per_hour=2, issues_per_day=2)
    client = SimClient(world, node, "storm")
    world.after(0.0, node.start)
    for number in range(1, 6):
        world.after(1.0, partial(client.report, number, 3))
    run_until(world, START + 2.5 * DAY, look=WINDOW)
    checks.all_are_filed(node, node.github, set(range(1, 6)))


@pytest.mark.long
def test_without_the_latch_a_capped_error_is_forgotten_after_the_lookback(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    a_backlog()
    monkeypatch.setattr(node, "IssueService", Unlatched)
    with pytest.raises(AssertionError, match="filed"):
        a_backlog()


@pytest.mark.long
def test_without_the_first_sync_a_node_files_what_was_muted(monkeypatch: pytest.MonkeyPatch) -> None:
    def at_once(_: FirstSync, _now: float) -> bool:
        return True

    monkeypatch.setattr(FirstSync, "is_done", at_once)
    assert "muted before it started" in first_broken(settling)

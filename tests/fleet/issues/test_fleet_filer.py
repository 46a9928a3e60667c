"""The first candidate files, and the next one takes over if it dies. The others send no request to GitHub."""

import os
import re
import signal
import time
from pathlib import Path
from typing import Any

import pytest
import trio

from aggregator.issues.creating.election import ranked
from tests.fleet.fleet import PATIENCE, TAKING_OVER, Fleet, fleet, name, until
from tests.fleet.founding import Founded
from tests.fleet.harness import NO_TICKS
from tests.integration.standin import Hub
from tests.sender import error

NAMES = ("alice", "bob", "carol")
BUGS = 6


async def due(some: Fleet, *numbers: int) -> None:
    """Report these errors until they are due, and wait until all nodes know that."""
    await some.running[0].report(*[error(n, count=3) for n in numbers])
    await until(lambda: shows(some, numbers), PATIENCE)


async def shows(some: Fleet, numbers: tuple[int, ...]) -> bool:
    return all([{name(n) for n in numbers} <= (await node.shown()).keys() for node in some.running])


async def asked(
    some: Fleet, method: str, ending: str, times: int = 1, of: str = ""
) -> list[dict[str, Any]]:
    """Wait until this many such requests have arrived, answered or not."""
    found: list[dict[str, Any]] = []

    async def often_enough() -> bool:
        found[:] = [each for each in some.requests(method, ending) if of in ("", each["login"])]
        return len(found) >= times

    await until(often_enough, PATIENCE)
    return found


async def file_all(some: Fleet, *names: str, issues: int) -> None:
    """Run bundles until this many issues exist. One more bundle must change nothing."""

    async def filed() -> bool:
        await some.bundle(*names)
        return len(some.issues("all")) >= issues

    await until(filed, PATIENCE)
    await some.bundle(*names)
    titles = sorted(issue["title"] for issue in some.issues("all"))
    assert len(titles) == len(set(titles)) == issues, titles


@pytest.mark.long
async def test_only_the_filer_sends_requests_until_it_is_killed(
    tmp_path: Path, founded: Founded, hub: Hub
) -> None:
    """Uses the default periods. `tests/integration/cluster/test_election.py` tests the time of a takeover.

    This is expensive because three nodes run until they notice the kill.
    """
    async with fleet(founded, hub, tmp_path, *NAMES) as some:
        await some.linked()
        first = await some.leader()
        await due(some, *range(BUGS))
        await some.bundle()
        assert len(some.issues("all")) == BUGS
        assert {each["login"] for each in sent(some)} == {first}
        assert len(sent(some)) <= 8 * BUGS

        await due(some, BUGS)
        some[first].kill()
        # the others still believe that the first node is alive, and leave the filing to it
        await some.bundle()
        second = (await asked(some, "POST", "issues", times=BUGS + 1))[-1]["login"]
        await until(lambda: has_issues(some, BUGS + 1), PATIENCE)
        await some.bundle()
        assert len(some.issues("all")) == BUGS + 1
        assert {each["login"] for each in sent(some)} == {first, second}
        assert some.creators() == {first, second}


@pytest.mark.slow
async def test_three_nodes_keep_the_budget_of_requests_and_replace_a_killed_filer_within_30_seconds(
    tmp_path: Path, founded: Founded, hub: Hub
) -> None:
    """Only the cap differs from the default settings for filing, so that the test need not wait for an hour."""
    settings = f'[bundle]\ninterval = "{NO_TICKS}"\n[filing]\nissues = true\nissues_per_hour = 40\n'
    async with fleet(founded, hub, tmp_path, *NAMES, settings=settings) as some:
        await some.linked()
        first = await some.leader()
        for bugs, issues, budget in ((range(24), 24, 200), ([24], 25, 14), ([], 25, 1)):
            before, began = len(sent(some)), trio.current_time()
            if bugs:
                await due(some, *bugs)
            await some.bundle()
            assert len(some.issues()) == issues
            new = sent(some)[before:]
            polls = sum("sort=updated" in each["query"] for each in new)
            assert 0 < len(new) - polls <= budget
            assert polls <= 2 + 14 * (trio.current_time() - began) / 60

        await due(some, 25)
        some[first].kill()
        with trio.fail_after(30):
            await some.bundle()
            await until(lambda: has_issues(some, 26), PATIENCE, look=0.5)


async def has_issues(some: Fleet, count: int) -> bool:
    return len(some.issues("all")) >= count


def sent(some: Fleet) -> list[dict[str, Any]]:
    """All requests of these nodes to GitHub since the fleet started."""
    every: list[dict[str, Any]] = some.hub.steer("/requests", method="GET")
    return [each for each in every if each["time"] >= some.began and each["login"] in NAMES]


@pytest.mark.long
async def test_next_filer_continues_after_a_kill_without_duplicates(
    tmp_path: Path, founded: Founded, hub: Hub
) -> None:
    async with fleet(founded, hub, tmp_path, *NAMES, settings=TAKING_OVER) as some:
        await some.linked()
        await due(some, *range(BUGS))
        first = await some.leader()
        # the third request gets no answer
        some.hub.fault("FLT-01", method="POST", path="*/issues", skip=2, seconds=60.0)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(trio.to_thread.run_sync, some[first].ask_for_bundle)
            await asked(some, "POST", "issues", times=3)
            some[first].kill()
        others = [each for each in NAMES if each != first]
        await file_all(some, *others, issues=BUGS)
        assert {first} < some.creators()


@pytest.mark.long
async def test_filer_that_was_stopped_beyond_the_takeover_age_creates_no_duplicate(
    tmp_path: Path, founded: Founded, hub: Hub
) -> None:
    """The test stops the filer after it has won the claim, and again while it creates the issue. Others take over."""
    async with fleet(founded, hub, tmp_path, *NAMES, settings=TAKING_OVER) as some:
        await some.linked()
        first = await some.leader()
        others = [each for each in NAMES if each != first]
        for round_, (ending, path) in enumerate((("git/refs", "*/git/refs"), ("issues", "*/issues")), 1):
            await due(some, round_)
            before = len(some.requests("POST", ending))
            some.hub.fault("SLOW", method="POST", path=path, seconds=1.0)
            async with trio.open_nursery() as nursery:
                nursery.start_soon(trio.to_thread.run_sync, some[first].ask_for_bundle)
                await asked(some, "POST", ending, times=before + 1)
                some[first].freeze()
                await file_all(some, *others, issues=round_)
                some[first].thaw()
            await some.linked()
            await file_all(some, issues=round_)


@pytest.mark.long
async def test_candidate_without_permission_to_write_refs_never_files(
    tmp_path: Path, founded: Founded, hub: Hub
) -> None:
    order = ranked(f"acme/{tmp_path.name}", [founded.peers[each] for each in NAMES])
    weak = next(each for each in NAMES if founded.peers[each] == order[0])
    token = {
        "kind": "fine-grained",
        "permissions": {"issues": "write", "contents": "read", "metadata": "read"},
    }
    async with fleet(founded, hub, tmp_path, *NAMES, tokens={weak: token}) as some:
        await due(some, 1)

        async def has_learnt() -> bool:
            await some.bundle(weak)
            return list((await some[weak].status()).filing.trouble) == [some.hub.repository]

        await until(has_learnt, PATIENCE)
        await file_all(some, issues=1)
        assert weak not in some.creators()
        assert await some.leader() != weak


@pytest.mark.long
@pytest.mark.parametrize("stands_back", [False, True])
async def test_other_node_quotes_what_github_tells_the_filer(
    tmp_path: Path, founded: Founded, hub: Hub, stands_back: bool
) -> None:
    async with fleet(founded, hub, tmp_path, "alice", "bob") as some:
        if stands_back:
            words = "403 Repository was archived"
            some.hub.fault("STA-04", path=f"{some.hub.base}/issues")
        else:
            words = "422 Validation Failed; Label name invalid"
            some.hub.post("labels", {"name": "error-aggregator"})
            some.hub.patch("labels/error-aggregator", {"archived": True})
        await due(some, 1)

        async def is_quoted() -> bool:
            await some.bundle()
            statuses = [await node.status() for node in some]
            if stands_back and any(each.leader for each in statuses):
                return False
            return bool(
                re.search(rf" on \S+ \(last attempt: {words}", str([each.warnings for each in statuses]))
            )

        await until(is_quoted, PATIENCE)


@pytest.mark.long
async def test_run_that_an_operator_asks_for_tries_again_after_a_refusal(
    tmp_path: Path, founded: Founded, hub: Hub
) -> None:
    async with fleet(founded, hub, tmp_path, "alice") as some:
        path, alice = f"{some.hub.base}/issues", some[await some.leader()]
        some.hub.fault("STA-04", path=path)
        await due(some, 1)
        assert not (await alice.bundle()).created
        some.hub.steer("/faults", {"path": path}, method="DELETE")
        assert not (await alice.bundle()).created  # The node stands back.
        asked = await trio.to_thread.run_sync(lambda: alice.control.bundle(dry_run=False, fleet=True))
        assert (asked.created, asked.problems) == (1, [])
        assert not any("cannot create issues" in each for each in (await alice.status()).warnings)


@pytest.mark.long
async def test_stopped_node_is_shown_as_left_and_not_as_failed(
    tmp_path: Path, founded: Founded, hub: Hub
) -> None:
    async with fleet(founded, hub, tmp_path, *NAMES) as some:
        await some.linked()
        first = await some.leader()
        others = [each for each in NAMES if each != first]
        assert some[first].stop() == 0
        stopped_at = int(time.time())
        await until(lambda: sees(some, others, first, "left"), PATIENCE)
        assert await some.leader() != first

        async def is_next_second() -> bool:
            """A goodbye has whole seconds. Only a forked node can start again within the same second."""
            return int(time.time()) > stopped_at

        await until(is_next_second, PATIENCE)
        await some.start(first)
        await until(lambda: sees(some, others, first, "here"), PATIENCE)
        os.kill(some[first].pid, signal.SIGKILL)
        await until(lambda: sees(some, others, first, "away"), PATIENCE)


async def sees(some: Fleet, viewers: list[str], whom: str, state: str) -> bool:
    return all([(await some[each].peers())[some[whom].peer].state == state for each in viewers])

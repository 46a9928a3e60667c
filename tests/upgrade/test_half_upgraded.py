"""A fleet of f80939c in which only some machines are upgraded."""

from types import SimpleNamespace

import trio
from msgspec.msgpack import encode

from aggregator.cluster.messages import Compared
from aggregator.cluster.presence import FirstSync
from node.api.fleet.health import find_fleet_problems
from node.cluster.gossip import Intake
from node.cluster.sync import TIMEOUT, Sync
from tests.unit.people import replica


async def test_a_machine_that_was_left_behind_is_a_problem_until_it_is_upgraded(autojump_clock):
    answers = {"behind": b"", "usable": encode(Compared())}  # f80939c, and 1705ea18

    async def request(peer, *_):
        return answers[peer]

    own = replica("alice")
    for peer in answers:
        own.on_hello(peer, "0.1.0")
    clock = SimpleNamespace(now=trio.current_time, elapsed=trio.current_time)
    network = SimpleNamespace(request=request)
    cluster = SimpleNamespace(
        is_running=True,
        replica=own,
        sync=Sync(own, network, Intake(own, None, None), clock, FirstSync(0.0), answers.keys),
        neighbours=answers.keys,
        handshake=SimpleNamespace(own=None, refusal=None),
        attendance=SimpleNamespace(offline=list),
    )
    async with trio.open_nursery() as nursery:
        nursery.start_soon(cluster.sync.run)
        await trio.sleep(5)
        (problem,) = find_fleet_problems(cluster, clock)
        assert "cannot share errors with machine behind, whose version is too old" in problem.found

        answers["behind"] = answers["usable"]
        await trio.sleep(TIMEOUT)
        assert find_fleet_problems(cluster, clock) == []
        nursery.cancel_scope.cancel()

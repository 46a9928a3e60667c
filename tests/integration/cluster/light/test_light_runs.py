"""A light node finds a full node that understands its runs, and does not pester older ones."""

import trio

from aggregator.cluster.light.messages import RunAdvice
from aggregator.state.runs import Program


async def run_program(fleet, sender, seconds):
    since = fleet.now()
    while fleet.now() < since + seconds:
        program = Program("shop", "", "1.0", since, fleet.now(), True)
        sender.on_programs([program, program._replace(service="local", release="")])
        await trio.sleep(5)
    return program


def list_reports(node):
    return [each for request in node.requests for each in request.runs]


async def test_runs_are_reported_every_minute_and_at_a_stop(autojump_clock, make_fleet):
    fleet = make_fleet(1)
    (node,) = fleet.nodes
    node.receipt["runs"] = RunAdvice(is_watched=True)
    async with fleet.running() as sender:
        program = await run_program(fleet, sender, 600)
    sender.on_programs([program._replace(is_running=False)])
    await sender.finish(trio.current_time() + 10)
    *running, last = list_reports(node)
    assert 10 <= len(running) <= 15
    assert {(each.service, each.is_running) for each in running} == {("shop", True)}
    assert not last.is_running


async def test_full_nodes_that_ignore_runs_get_one_call(autojump_clock, make_fleet):
    fleet = make_fleet(2)
    async with fleet.running() as sender:
        await run_program(fleet, sender, 600)
        assert sender.status().trouble is None
    assert len(fleet.dialled) == 1


async def test_a_new_release_is_retried_until_a_node_answers(autojump_clock, make_fleet):
    fleet = make_fleet(1)
    [node] = fleet.nodes
    async with fleet.running() as sender:
        node.fault = "down"
        await run_program(fleet, sender, 600)
        assert len(fleet.dialled) < 30
        node.fault = ""
        await run_program(fleet, sender, 60)
    assert list_reports(node)


async def test_a_stop_goes_to_the_node_that_took_the_start(autojump_clock, make_fleet):
    fleet = make_fleet(4)
    for node in fleet.nodes:
        node.receipt["runs"] = RunAdvice(is_watched=True)
    async with fleet.running() as sender:
        for _ in range(5):
            program = await run_program(fleet, sender, 5)
            sender.on_programs([program._replace(is_running=False)])
            await trio.sleep(5)
    assert sorted(len(list_reports(node)) for node in fleet.nodes) == [0, 0, 0, 10]

"""Real light and full nodes follow a canary through a wait of ten minutes, in virtual time."""

from unittest.mock import MagicMock

import pytest

from aggregator.knowledge.deploys.deployments import Deployment, RunState
from aggregator.state.lookups import runs_of
from aggregator.state.runs import Program
from node.roles.light import _report_programs
from node.tasks.runs import RunService
from tests.simulation.github import Faults, VirtualGitHub
from tests.simulation.membership import light_file
from tests.simulation.network import Wires
from tests.simulation.node import WINDOW, SimNode
from tests.simulation.plan import NAMES
from tests.simulation.replaced import replaced
from tests.simulation.worker import SimWorker
from tests.simulation.world import World

pytestmark = pytest.mark.long

WAIT = 600


class FullNode(SimNode):
    async def _start_services(self, nursery):
        await super()._start_services(nursery)
        runs = RunService(self.issues._context, self.state, self.list_programs)
        self.cluster.light.on_runs(runs.record)
        nursery.start_soon(runs.run)

    async def list_programs(self):
        return []


class Pod(SimWorker):
    since = ended = 0.0

    async def _start_services(self, nursery):
        await super()._start_services(nursery)
        nursery.start_soon(_report_programs, self.list_programs, self.sender)

    async def list_programs(self):
        return [Program("shop", "", "2.5.0", self.since, self.ended or self.now(), not self.ended)]


class Fleet:
    def __init__(self):
        self.world, self.truth, self.pods = World(1), MagicMock(), 0
        self.github, self.wires = VirtualGitHub(self.world, Faults()), Wires(self.world)
        for name in NAMES[:2]:
            node = self.wires.nodes[name] = FullNode(
                self.world, self.github, name, self.truth, self.wires
            )
            node.neighbours = sorted(set(NAMES[:2]) - {name})

    def start_pod(self):
        self.pods += 1
        pod = Pod(self.world, self.github, f"pod-{self.pods}", self.truth, self.wires)
        pod.neighbours, pod.is_newcomer, pod.since = list(self.wires.nodes), True, self.world.now
        self.world.fleet_files[pod.directory] = light_file(pod.name, WINDOW, pod.neighbours)
        pod.start()
        return pod

    def watch(self, story):
        """`story` yields the seconds that pass. Returns the states that the full nodes see at the end of the wait."""
        states = set()

        async def main():
            for node in self.wires.nodes.values():
                node.start()
            await self.world.run(self.world.now + 150)
            end = self.world.now + WAIT
            for seconds in story(self):
                await self.world.run(min(self.world.now + seconds, end))
                if self.world.now >= end:
                    break
            await self.world.run(end)
            for node in self.wires.nodes.values():
                [runs] = runs_of(node.known.shared)["shop"]
                states.add(Deployment(runs.find("2.5.0"), runs).read_state(end, WAIT))

        with replaced(self.world):
            self.world.play(main)
        return states


@pytest.mark.parametrize(
    ("life", "pause"), [(10, 40), (60, 10), (140, 5), (230, 10), (280, 5), (360, 600)]
)
def test_a_canary_that_is_killed_with_its_node_does_not_pass(life, pause):
    def story(fleet):
        while True:
            pod = fleet.start_pod()
            yield life
            pod.process.kill()
            yield pause

    assert RunState.RUNNING not in Fleet().watch(story)


@pytest.mark.parametrize("is_node_killed", [False, True])
@pytest.mark.parametrize(("head_start", "overlap"), [(30, 0), (200, 0), (10, 300)])
def test_a_healthy_canary_passes_after_a_migration_on_another_node(head_start, overlap, is_node_killed):
    def story(fleet):
        migration = fleet.start_pod()
        yield head_start
        fleet.start_pod()
        yield overlap
        migration.ended = migration.now()
        if is_node_killed:
            migration.process.kill()

    assert Fleet().watch(story) == {RunState.RUNNING}


def test_a_healthy_canary_passes_although_every_node_restarts():
    def story(fleet):
        pod = fleet.start_pod()
        yield 320
        for node in (*fleet.wires.nodes.values(), pod):
            node.crash(down=20)
            yield 60

    assert Fleet().watch(story) == {RunState.RUNNING}

"""The real services watch a job in virtual time, while machines die and the fleet splits."""

from functools import partial
from unittest.mock import MagicMock

import pytest

from aggregator.issues.creating.election import ranked
from aggregator.schedules.entries import read_job
from aggregator.schedules.misses import group_of, group_of_missing
from aggregator.state import kinds
from aggregator.state.check_ins import CheckIn
from aggregator.state.jobs import ScheduledJob
from node.ingest.service import IngestService
from node.tasks import schedules
from node.tasks.misses import MissService, Outlets
from tests.simulation.github import Faults, VirtualGitHub
from tests.simulation.network import Wires
from tests.simulation.node import Arm, SimNode
from tests.simulation.plan import NAMES
from tests.simulation.replaced import replaced
from tests.simulation.world import World

GROUP = group_of(ScheduledJob("db", "backup", ""))
MISSING = group_of_missing(ScheduledJob("db", "backup", ""))


class WatchingNode(SimNode):
    async def _start_services(self, nursery):
        await super()._start_services(nursery)
        context, cluster = self.issues._context, self.cluster if self.wires else None
        await self.state.publish_machine_name(self.name)
        self.schedules = schedules.ScheduleService(context, self.state)
        outlets = Outlets(partial(IngestService.report_once, self), self.issues, self.notify)
        nursery.start_soon(MissService(context, self.known, self.schedules, cluster, outlets).run)

    def run_job(self, every="5m", name="backup", machine=""):
        check_in = CheckIn(
            "db", name, "", "ok", int(self.now()), every=every, grace="10s", machine=machine or self.name
        )
        self.process.call(self.schedules.record, [check_in])


class Fleet:
    """`nodes` has the filer first."""

    def __init__(self, size, issues=True):
        self.world, self.events = World(1), []
        truth = MagicMock()  # it knows only the records of simulated programs
        self.github, self.wires = VirtualGitHub(self.world, Faults()), Wires(self.world)
        names = ranked(self.github.repository, NAMES[:size])
        for name in names:
            node = WatchingNode(self.world, self.github, name, truth, self.wires if size > 1 else None)
            node.neighbours, node.notify = sorted(set(names) - {name}), self.events.append
            node.configure(issues=issues)
            self.wires.nodes[name] = node
        self.nodes = list(self.wires.nodes.values())

    def play(self, story):
        """`story` yields the seconds that pass."""

        async def main():
            for node in self.nodes:
                node.start()
            await self.world.run(self.world.now + 150)
            for seconds in story(*self.nodes):
                await self.world.run(self.world.now + seconds)

        with replaced(self.world):
            self.world.play(main)

    def seen(self, group=GROUP):
        """The count on which the running nodes agree, whether each issue is open, and the kinds of events."""
        (count,) = {node.known.ledger.count(group) for node in self.nodes if node.process.ready}
        return (
            count,
            [each.issue.open for each in self.github.issues.values()],
            [each.kind for each in self.events],
        )


@pytest.mark.long
def test_fleet_notices_a_dead_machine_and_the_next_filer_carries_on():
    def story(filer, second, worker):
        worker.run_job()
        yield 30
        worker.process.kill()
        yield 275
        assert fleet.seen() == (0, [], [])
        yield 40
        assert fleet.seen() == (1, [True], ["first"])
        assert f"UTC on `{worker.name}`" in fleet.github.issues[1].issue.body
        assert (fleet.events[0].number, fleet.events[0].machines) == (1, [worker.name])
        filer.process.kill()
        yield 1000
        assert fleet.seen() == (1, [True], ["first"])
        second.run_job()
        yield 20
        assert fleet.seen() == (1, [False], ["first"])
        yield 320
        assert fleet.seen() == (2, [True], ["first", "regression"])
        second.process.call(second.schedules.remove, GROUP)
        yield 20
        assert fleet.seen() == (2, [False], ["first", "regression"])

    (fleet := Fleet(3)).play(story)


@pytest.mark.parametrize("point", ["after book", "before counts", "before CreateIssue"])
@pytest.mark.long
def test_miss_gets_its_issue_and_counts_once_if_the_filer_dies_meanwhile(point):
    def story(filer, second):
        second.run_job()
        yield 300
        filer.armed.append(Arm(point, "crash", 10_000))
        yield 1500
        assert not filer.process.alive
        assert fleet.seen()[:2] == (1, [True])

    (fleet := Fleet(2)).play(story)


@pytest.mark.long
def test_fleet_without_github_counts_and_notifies_once():
    def story(first, *_):
        first.run_job()
        yield 700
        assert fleet.seen() == (1, [], ["first"])
        assert not fleet.github.calls

    (fleet := Fleet(3, issues=False)).play(story)


@pytest.mark.long
def test_parts_of_a_split_fleet_agree_on_the_latest_end_and_keep_the_schedule():
    def story(first, second):
        fleet.wires.sides[second.name] = 1
        for _ in range(3):
            first.run_job("1d")
            yield 10
        second.run_job("")
        ended = int(second.now())
        yield 10
        fleet.wires.sides.clear()
        yield 300
        (job,) = {read_job(node.known.shared, GROUP) for node in fleet.nodes}
        assert (job.run.ended, job.plan.every) == (ended, "1d")

    (fleet := Fleet(2)).play(story)


@pytest.mark.parametrize("pause", [SimNode.crash, SimNode.sleep])
def test_single_node_judges_two_minutes_after_it_is_back(pause):
    def story(node):
        node.run_job()
        yield 11
        pause(node, 1000)
        yield 1110
        assert fleet.seen() == (0, [], [])
        yield 40
        assert fleet.seen() == (1, [True], ["first"])

    (fleet := Fleet(1)).play(story)


@pytest.mark.long
def test_muted_job_closes_its_issue_and_stays_quiet_until_the_mute_ends():
    def story(node):
        node.run_job()
        yield 340
        node.rule("mute", GROUP, {"until": "forever"})
        node.run_job()
        yield 400
        assert fleet.seen() == (2, [False], ["first"])
        node.rule("mute", GROUP, None)
        yield 920
        assert fleet.seen()[:2] == (2, [True])

    (fleet := Fleet(1)).play(story)


def run_on(*nodes, times=1):
    for _ in range(times):
        for node in nodes:
            node.run_job("30s")
        yield 30


@pytest.mark.long
def test_one_error_names_the_machines_that_stop_and_uses_no_quota():
    def story(filer, second, third):
        yield from run_on(filer, second, third, times=3)
        yield from run_on(filer, second, times=2)
        assert fleet.seen(MISSING) == (1, [True], ["first"])
        assert f"UTC on {third.name}" in fleet.events[0].text
        assert (fleet.events[0].machines, filer.schedules.room) == (
            [third.name],
            schedules.MOST_JOBS - 1,
        )
        yield from run_on(filer, times=2)
        assert fleet.seen(MISSING) == (1, [True], ["first"])
        both = " and ".join(sorted([second.name, third.name]))
        assert "did not run on some machines" in fleet.github.issues[1].issue.title
        assert f"did not run on `{both}`" in fleet.github.issues[1].issue.body
        third.process.call(third.schedules.drop_machines, GROUP, [third.name])
        yield from run_on(filer, second, times=2)
        assert fleet.seen(MISSING) == (1, [False], ["first"])
        yield from run_on(filer, times=2)
        assert fleet.seen(MISSING) == (2, [True], ["first", "regression"])
        assert f"did not run on `{second.name}`" in fleet.github.issues[1].issue.body
        second.stop()
        yield from run_on(filer, times=4)
        assert fleet.seen(MISSING)[:2] == (2, [False])
        assert fleet.seen()[0] == 0

    fleet = Fleet(3)
    for node in fleet.nodes:
        node.may_leave = True
    fleet.play(story)


@pytest.mark.long
def test_nodes_that_record_hundreds_of_machines_at_once_lose_no_run():
    def story(*nodes):
        for _ in range(3):
            for number in range(200):
                nodes[number % 2].run_job("30s", machine=f"worker-{number}")
            yield 30
        for node in nodes:
            assert sum(each.is_regular for each in node.schedules.machines_of(GROUP)) == 200
            assert sum(len(each[2]) for each in node.known.shared.items(kinds.JOB_MACHINES)) == 200

    Fleet(2).play(story)


def test_job_beyond_the_limit_is_ignored_until_one_is_removed(monkeypatch):
    def story(node):
        for name in ("backup", "second"):
            node.run_job(name=name)
            yield 5
        assert (list(node.schedules.jobs), node.schedules.room) == ([GROUP], 0)
        node.process.call(node.schedules.remove, GROUP)
        yield 5
        node.run_job(name="second")
        yield 5
        assert [job.name for job in node.schedules.jobs.values() if job.is_watched] == ["second"]

    monkeypatch.setattr(schedules, "MOST_JOBS", 1)
    Fleet(1).play(story)

"""The real rules for sharing runs, on thousands of light nodes. Calls are instant, and gossip takes one step."""

import random
from collections import defaultdict

from aggregator.cluster.light.runs import RunAdviser, RunOutbox
from aggregator.cluster.light.schedule import IDLE
from aggregator.releases.local_runs import update_reports
from aggregator.releases.run_table import RunTable
from aggregator.state.runs import Program

STEP = 5  # seconds
START = 1_800_000_000


class LightNode:
    def __init__(self, fleet, number):
        self.fleet, self.peer, self.programs, self.reports = fleet, f"{number:08}", {}, []
        self.outbox, self.idle_call, self.skew = RunOutbox(fleet.random.random()), 0, 0
        self.is_killed = False

    def start(self, release):
        now = self.fleet.now + self.skew
        self.programs[release] = Program("shop", "", release, now, now, True)
        self.fleet.awake[self.peer] = self

    def stop(self, release):
        now = self.fleet.now + self.skew
        self.programs[release] = self.programs[release]._replace(last_seen=now, is_running=False)
        self.fleet.awake[self.peer] = self

    def look(self):
        """Returns whether the node may want to call before its next idle call."""
        fleet, now = self.fleet, self.fleet.now
        programs = [
            each._replace(last_seen=now + self.skew) if each.is_running else each
            for each in self.programs.values()
        ]
        self.reports = update_reports(self.reports, programs)
        self.outbox.update(self.reports, now)
        if self.outbox.is_due(now) or now >= self.idle_call:
            table, adviser = fleet.random.choice(fleet.full_nodes)
            sent = self.outbox.reports
            advice = adviser.advise(sent, self.peer, now, table.record(sent, self.peer, now))
            self.outbox.on_receipt("full", sent, advice, now)
            self.idle_call = now + int(IDLE * fleet.random.uniform(0.9, 1) / STEP) * STEP
            fleet.alarms[self.idle_call].append(self)
            fleet.calls += 1
        return self.outbox.is_due(now + IDLE)


class Fleet:
    def __init__(self, size, full_nodes=3, seed=1):
        self.random, self.now, self.writes, self.calls = random.Random(seed), START, 0, 0
        self.full_nodes = [(RunTable(), RunAdviser()) for _ in range(full_nodes)]
        self.nodes = [LightNode(self, number) for number in range(size)]
        self.awake, self.alarms, self.runs = {}, defaultdict(list), None

    def wait(self, seconds):
        for _ in range(seconds // STEP):
            self.now += STEP
            self.awake |= {each.peer: each for each in self.alarms.pop(self.now, ())}
            self.awake = {
                peer: each for peer, each in self.awake.items() if not each.is_killed and each.look()
            }
            self._write()

    def _write(self):
        """All full nodes write at the same moment, which is the worst case. One of their decisions wins."""
        written = [each for table, _ in self.full_nodes for each in table.list_unwritten().items()]
        self.writes += len(written)
        for table, _ in self.full_nodes:
            table.expire(self.now)
            if written:
                subject, self.runs = written[-1]
                table.on_stored(subject, self.runs)

    def deploy(self, old, new, seconds):
        """The machines get the release in the same order each time."""
        steps, size = seconds // STEP, len(self.nodes)
        for step in range(steps):
            for node in self.nodes[step * size // steps : (step + 1) * size // steps]:
                if old:
                    node.stop(old)
                node.start(new)
            self.wait(STEP)

    def list_running(self):
        return [each.name for each in self.runs.releases if each.is_running(self.now)]

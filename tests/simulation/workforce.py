"""The workers of a run: they come, go and are banned. Also the promises that concern only light nodes."""

from functools import partial
from typing import TYPE_CHECKING

from aggregator.counts.page import PageKey, keep_seconds
from aggregator.github.markers import read_issue_marker
from tests.simulation import checks
from tests.simulation.client import FUNCTION
from tests.simulation.membership import light_file
from tests.simulation.node import EXPIRE, WINDOW, SimNode
from tests.simulation.truth import NOISE, error_of
from tests.simulation.worker import STOPPING, SimWorker

if TYPE_CHECKING:
    from tests.simulation.director import Stage

NOTICE = STOPPING + 5  # seconds from a stop until the machine is gone
TABLES = ("light_machines", "shared_state", "machines", "admissions", "peer_ids", "pages")


class Workforce:
    def __init__(self, stage: Stage) -> None:
        self.workers: dict[str, SimWorker] = {}  # by place
        self.former: list[SimWorker] = []
        self._stage, self._world = stage, stage.world

    def add(self, place: str) -> SimWorker:
        """A new machine, whose invitation names two full nodes."""
        stage, name = self._stage, f"{place}.{len(self.former)}"
        worker = SimWorker(stage.world, stage.github, name, stage.truth, stage.wires, place)
        worker.neighbours, worker.is_newcomer = list(stage.nodes), True
        seeds = self._world.draw(f"seeds {place}").sample(worker.neighbours, 2)
        self._world.fleet_files[worker.directory] = light_file(name, WINDOW, seeds)
        self.workers[place] = worker
        return worker

    def replace(self, old: SimWorker, cleanly: bool) -> None:
        if old.is_dismissed:
            return
        old.is_dismissed = True
        if cleanly:
            old.stop()
        self._world.after(NOTICE if cleanly else 0.0, partial(self._exchange, old))

    def _exchange(self, old: SimWorker) -> None:
        stage = self._stage
        old.process.kill()
        old.tell(f"is gone: {old.last_status}")
        self.former.append(old)
        stage.clients = {who: each for who, each in stage.clients.items() if each.node is not old}
        self.add(old.place).start()
        stage.on_disk_lost()

    def ban(self, worker: SimWorker, node: SimNode, seconds: float) -> None:
        """The ban starts with the current window. The worker runs for `seconds` more."""
        start = int(self._world.now // WINDOW * WINDOW)
        node.ban(worker.name, start)
        self._world.after(seconds, partial(self.replace, worker, cleanly=False))
        self._world.after(seconds + NOTICE, partial(self._stage.truth.banned, worker.name, start))

    def _find_safe(self) -> list[SimWorker]:
        """The loss of one full node must cost these nothing: they still run, or left with everything copied."""
        left = [
            each
            for each in self.former
            if (last := each.last_status) and not last.waiting + last.uncopied
        ]
        return [*self.workers.values(), *left]

    def safe_versions(self) -> list[dict[PageKey, int]]:
        return [each.disk.versions() for each in self._find_safe()]

    # These must hold in the end.

    def all_is_delivered(self) -> None:
        for worker in self.workers.values():
            assert worker.process.ready, f"{worker.name} does not run"
            status = worker.sender.status()
            assert status.waiting == status.uncopied == status.lost == 0, f"{worker.name} has {status}"
            for node in self._stage.nodes.values():
                assert list(node.known.shared.light.find([worker.name])), (
                    f"{node.name} does not see {worker.name}"
                )

    def issues_have_stack_traces(self) -> None:
        """Unless the only sample went with a machine that was killed, or that had only one holder."""
        disks = [each.disk.database for each in (*self._stage.nodes.values(), *self._find_safe())]
        kept = {name for disk in disks for (name,) in disk.execute("SELECT signature FROM samples")}
        counted = set(next(iter(self._stage.nodes.values())).known.ledger.all_signatures())
        for issue in self._stage.github.open_issues():
            marker = read_issue_marker(checks.KEY, issue.body)
            if (
                marker and marker[0] in kept & counted and error_of(marker[0]) != NOISE
            ):  # a log line has none
                assert FUNCTION in issue.body, f"the issue about {marker[0][-2:]} has no stack trace"

    async def leaves_nothing_behind(self) -> None:
        """End all workers, and let their pages expire. The fleet is off meanwhile, which costs no time."""
        nodes = list(self._stage.nodes.values())
        before, off = (
            checks.all_counts_of(nodes[0]),
            keep_seconds(nodes[0].config.bundle.lookback) + 8 * WINDOW,
        )
        self._stage.clients.clear()
        for worker in self.workers.values():
            worker.is_dismissed = True
            worker.process.kill()
        for node in nodes:
            node.crash(off)
        await self._world.run(self._world.now + off + EXPIRE + 60)
        names = [each.name for each in (*self.workers.values(), *self.former)]
        for node in nodes:
            assert checks.all_counts_of(node) == before, f"{node.name} has other counts in its history"
            assert not node.known.shared.light.totals().machines, f"{node.name} keeps light machines"
            for table in TABLES:
                for row in map(repr, node.disk.database.execute(f"SELECT * FROM {table}")):
                    is_left = any(name in row for name in names) and "'ban " not in row
                    assert not is_left, f"{node.name} keeps a light machine in {table}: {row}"

"""Machines that come and go. The successor of a machine has its place in the network, a new key and an empty disk."""

from functools import partial
from typing import TYPE_CHECKING

from tests.simulation import checks
from tests.simulation.node import LEAVING, WINDOW, SimNode

if TYPE_CHECKING:
    from tests.simulation.director import Stage

APART = 300.0  # seconds between two replacements, at least


class Turnover:
    def __init__(self, stage: Stage) -> None:
        self._stage, self._world = stage, stage.world
        self._next = 0.0  # earliest time of a replacement
        self._left = 0.0  # when the last machine left
        self._joined = 0.0  # when the newest member had joined at that time

    def replace(self, place: str, cleanly: bool, gap: float) -> None:
        """Waits until the other machines that are on run as members, because only those can admit the new one."""
        stage, old = self._stage, self._stage.nodes[place]
        if stage.calm:
            return
        others = [
            node
            for node in stage.nodes.values()
            if node is not old and node.off_until <= self._world.now
        ]
        if self._world.now < self._next or len(others) < 2 or not all(map(runs_as_member, others)):
            self._world.after(60.0, partial(self.replace, place, cleanly, gap))
            return
        self._next = self._world.now + APART
        self._joined = max(node.cluster.handshake.own.joined for node in others)
        old.is_dismissed = True
        if cleanly:
            old.stop()
        self._world.after(LEAVING + 10 if cleanly else 0.0, partial(self._exchange, old, gap))

    def _exchange(self, old: SimNode, gap: float) -> None:
        stage = self._stage
        old.process.kill()
        self._left = self._world.now
        stage.wires.former.append(old.name)
        name = f"{old.place}{len(stage.wires.former)}"
        new = stage.nodes[old.place] = SimNode(
            stage.world, stage.github, name, stage.truth, stage.wires, old.place
        )
        new.neighbours, new.config = old.neighbours, old.config
        new.is_newcomer = new.may_leave = True
        new.configure(issues=True)
        stage.clients = {who: each for who, each in stage.clients.items() if each.node is not old}
        stage.on_disk_lost()
        old.tell(f"is gone; {name} takes its place")
        checks.handover_lost_nothing(old)
        self._world.after(gap, partial(self._start, new))

    def _start(self, new: SimNode) -> None:
        orders = set.intersection(*(self._stage.nodes[each].disk.orders() for each in new.neighbours))
        new.start()
        for second in range(1, int(checks.ALONE)):
            self._world.after(second, partial(checks.settled_node_has_the_orders, new, orders))

    def ban_last(self, node: SimNode) -> None:
        """An operator bans the machine that left last. If that is recent, the ban removes its last window.

        The machines that it admitted stay members.
        """
        stage = self._stage
        if not stage.wires.former:
            return
        peer, start = stage.wires.former[-1], int(self._left) + 1
        if self._world.now - self._left < WINDOW:
            start = int(max(self._left // WINDOW * WINDOW, self._joined + 1))
        stage.truth.banned(peer, start)
        node.ban(peer, start)


def runs_as_member(node: SimNode) -> bool:
    return node.process.ready and bool(node.cluster.handshake.own.signature)

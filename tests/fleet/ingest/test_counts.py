"""Counts of a real node are exact after crashes and after a stop."""

import random
import threading
import time
from pathlib import Path

import msgspec
import pytest

from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from tests.fleet.harness import PATIENCE, DaemonProcess
from tests.fleet.shop import eventually
from tests.sender import Disconnected, Sender, error, new_session, numbered

ROUNDS = [5, pytest.param(20, marks=pytest.mark.slow)]


def name(number: int) -> str:
    """The signature of error `number`."""
    return sign(msgspec.convert(error(number), ErrorRecord)).name


class Stubborn(threading.Thread):
    """A client that resends unacknowledged records in the same session until a test stops it."""

    def __init__(self, path: Path, number: int) -> None:
        super().__init__()
        self.acknowledged = 0
        self.sent = 0  # the highest number that was sent to the node
        self.finish = threading.Event()
        self.trouble = ""
        self._path = path
        self._number = number
        self._session = new_session()

    def run(self) -> None:
        while not self.finish.is_set() or self.acknowledged < self.sent:
            try:
                self._converse(Sender(self._path))
            except Disconnected:
                time.sleep(0.01)

    def _converse(self, sender: Sender) -> None:
        try:
            hello = sender.hello(self._session)
            if "next" not in hello:
                raise Disconnected(str(hello))
            if hello["next"] <= self.acknowledged:
                self.trouble = f"the node expects {hello}, but {self.acknowledged} were acknowledged"
                self.finish.set()
                self.sent = self.acknowledged
                return
            following = self.acknowledged + 1
            while not self.finish.is_set() or following <= self.sent:
                last = self.sent if self.finish.is_set() else following + 49
                sender.send(*({"seq": seq, **error(self._number)} for seq in range(following, last + 1)))
                self.sent = max(self.sent, last)
                for answer in sender.answers_to(last):
                    self.acknowledged = max(self.acknowledged, answer.get("ack", 0))
                    if "error" in answer:
                        raise Disconnected(str(answer))
                following = last + 1
        finally:
            sender.close()


@pytest.mark.parametrize("rounds", ROUNDS)
@pytest.mark.long
def test_killed_node_loses_no_acknowledged_record_and_counts_none_twice(
    tmp_path: Path, rounds: int
) -> None:
    chance = random.Random(rounds)
    with DaemonProcess(tmp_path) as node:
        clients = [Stubborn(node.socket, number) for number in range(4)]
        for client in clients:
            client.start()
        for _ in range(rounds):
            time.sleep(chance.uniform(0.0, 0.15))
            node.kill()
            at_death = [client.acknowledged for client in clients]
            counted = node.counts()
            for number, acknowledged in enumerate(at_death):
                assert counted.get(name(number), 0) >= acknowledged
            node.start()
        eventually(
            lambda: all(client.acknowledged for client in clients), "every client got an acknowledgement"
        )
        for client in clients:
            client.finish.set()
        for client in clients:
            client.join(PATIENCE)
        assert [client.trouble for client in clients] == [""] * len(clients)
        assert all(client.acknowledged == client.sent > 0 for client in clients)
        expected = {name(n): client.acknowledged for n, client in enumerate(clients)}
        assert node.counts() == expected


def test_stopped_node_acknowledges_accepted_records_and_removes_its_sockets(tmp_path: Path) -> None:
    with DaemonProcess(tmp_path) as node:
        sender = Sender(node.socket)
        sender.hello(new_session())
        sender.send(*numbered([error(1)] * 100))
        assert sender.answers_to(100)[-1]["ack"] == 100
        assert node.stop() == 0
        assert sender.answer() == {"error": "stopping", "retry": True}
        assert sender.at_end()
        sender.close()
        assert not node.socket.exists()
        assert node.counts() == {name(1): 100}

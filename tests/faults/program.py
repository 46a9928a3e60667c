"""A persistent client next to a node: it resends unacknowledged records in the same session.

So the test knows exactly what it reported, whatever happens to the node. Once all records are acknowledged, each must
be counted once.
"""

from collections import Counter

import trio

from tests.fleet.fleet import FleetNode, name
from tests.sender import Disconnected, Map, Sender, error, new_session
from tests.simulation.mistakes import Call, sign_call

BATCH = 50  # records that are sent without waiting for an answer
ANSWER = 3.0  # seconds to wait for an answer before reconnecting; the node may be frozen
AGAIN = 0.1  # seconds until the next attempt


class Program:
    """Start `run` in a nursery. `report` never waits."""

    def __init__(self, node: FleetNode) -> None:
        # refused records by reason; they are not counted, and the node did not acknowledge them
        self.refused: Counter[str] = Counter()
        self._node, self._session = node, new_session()
        self._reported: list[int | Call] = []
        self._refused: set[int] = set()  # indexes in the list
        self._acknowledged = 0
        self._before = 0  # number of settled records when this session began
        self._more = trio.Event()

    def report(self, *errors: int | Call) -> None:
        """Report one occurrence of each of these numbered errors or callers of a faulty function."""
        self._reported += errors
        self._more.set()

    @property
    def done(self) -> bool:
        """Whether the node has acknowledged or refused everything."""
        return self._acknowledged == len(self._reported)

    def counts(self) -> Counter[str]:
        """Counts of acknowledged records, without refused ones, by signature."""
        taken = self._reported[: self._acknowledged]
        return Counter(_sign(each) for place, each in enumerate(taken) if place not in self._refused)

    async def run(self) -> None:
        while True:
            if self.done:
                self._more = trio.Event()
                await self._more.wait()
            try:
                await trio.to_thread.run_sync(self._converse)
            except Disconnected:
                await trio.sleep(AGAIN)

    def _converse(self) -> None:
        sender = Sender(self._node.socket, timeout=ANSWER)
        try:
            expects = sender.hello(self._session).get("next")
            if expects is None:
                raise Disconnected("it will not listen now")
            self._go_on(self._before + expects - 1)
            while not self.done:
                self._send(sender)
        finally:
            sender.close()

    def _go_on(self, settled: int) -> None:
        if settled < self._acknowledged:  # the node lost its database and does not know this session
            self._session, self._before = new_session(), self._acknowledged
            raise Disconnected("a new session")
        self._acknowledged = settled

    def _send(self, sender: Sender) -> None:
        first, last = self._acknowledged, min(self._acknowledged + BATCH, len(self._reported))
        rows = enumerate(self._reported[first:last], first - self._before + 1)
        sender.send(*({"seq": seq, **_make_record(each)} for seq, each in rows))
        while self._acknowledged < last:
            answer = sender.answer()
            if "error" in answer:
                raise Disconnected(str(answer))
            for each in answer.get("refused", []):
                self._refused.add(self._before + each["seq"] - 1)
                self.refused[each["reason"]] += 1
            self._acknowledged = max(self._acknowledged, self._before + answer.get("ack", 0))


def _sign(reported: int | Call) -> str:
    return sign_call(reported) if isinstance(reported, Call) else name(reported)


def _make_record(reported: int | Call) -> Map:
    return reported.make_record() if isinstance(reported, Call) else error(reported)

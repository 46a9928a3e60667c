"""Compares with each neighbour about every two seconds and fetches what this node lacks.

`aggregator/cluster/sync.py` decides which of two neighbours asks, and for what. Each neighbour has a task of its own,
so a slow one does not hold up the others. If a neighbour does not answer, it is asked again at its next turn. If its
answers make no sense, it is asked again after a minute.
"""

import random
from collections import Counter
from collections.abc import Callable, Generator
from typing import TypeVar

import msgspec
import structlog
import trio

from aggregator.cluster.messages import Answer, BadAnswer, Compare, Question
from aggregator.cluster.presence import FirstSync
from aggregator.cluster.replica import Replica
from aggregator.cluster.sync import Pulled, Turns, answer, fetch_pages, has_same_pages, pull, sums_for
from aggregator.counts.page import Page, PageKey
from aggregator.text import UNREADABLE, brief
from node.clock import Clock, wait_beat
from node.cluster.gossip import Intake
from node.cluster.network import Network
from node.store import StoreError

PROTOCOL = "/error-aggregator/sync/1"
DEADLINE = 10.0  # seconds for one answer
PATIENCE = 0.5  # seconds until the next neighbour is asked, although one has not answered everything
LOOK = 0.5  # seconds between two rounds
TIMEOUT = 60.0  # seconds until a neighbour is asked again whose answers make no sense

T = TypeVar("T")

log = structlog.get_logger("sync")

_questions = msgspec.msgpack.Decoder(Question)
_answers = msgspec.msgpack.Decoder(Answer)


class Sync:
    """`find_neighbours` returns the peer ids of connected members."""

    def __init__(
        self,
        replica: Replica,
        network: Network,
        intake: Intake,
        clock: Clock,
        first_sync: FirstSync,
        find_neighbours: Callable[[], list[str]],
    ) -> None:
        self.counts: Counter[str] = Counter()
        # by neighbour: this node has everything that it had at this time
        self.compared: dict[str, float] = {}
        self.unreadable: set[str] = set()  # members with a bad answer since their last complete sync
        self._replica = replica
        self._network = network
        self._intake = intake
        self._clock = clock
        self._first_sync = first_sync
        self._find_neighbours = find_neighbours
        self._turns = Turns()
        self._asked: set[str] = set()  # neighbours that have not answered everything yet
        self._random = random.Random()  # noqa: S311  # jitter is not a secret

    async def run(self) -> None:
        """Until cancelled. Asks one neighbour after the other, so that pages are fetched once."""
        async with trio.open_nursery() as nursery:
            while True:
                for peer in self._find_neighbours():
                    if peer in self._asked or not self._turns.is_due(peer, self._clock.elapsed()):
                        continue
                    done = trio.Event()
                    nursery.start_soon(self._compare, peer, done)
                    with trio.move_on_after(PATIENCE):
                        await done.wait()
                await wait_beat(LOOK)

    async def handle(self, peer: str, request: bytes) -> bytes:
        """Answer a member. Raises ValueError if it cannot be understood."""
        question = _questions.decode(request)
        self.counts["answered"] += 1
        if isinstance(question, Compare):
            self._on_question(peer, question)
        replica = self._replica
        return msgspec.msgpack.encode(
            answer(question, replica.digest, replica.state, peer in replica.legacy)
        )

    def _on_question(self, peer: str, question: Compare) -> None:
        """A neighbour compares. If both have the same, this node is up to date, as if it had asked itself.

        But before its first sync it asks in any case: the question may have waited while this node slept.
        """
        now = self._clock.elapsed()
        sums = sums_for(self._replica.state, peer in self._replica.legacy)
        agrees = (
            self._first_sync.is_done(now)
            and has_same_pages(question, self._replica.digest)
            and question.state == sums.total()
        )
        self._turns.on_question(peer, agrees, now)
        if agrees:
            self._on_complete(peer, now)

    async def _compare(self, peer: str, done: trio.Event) -> None:
        began = self._clock.elapsed()
        self._turns.on_compare(peer, began, self._random.random())
        self._asked.add(peer)
        try:
            pulled = await self._pull(peer)
            validated = self._replica.receive_sync(pulled, self._clock.now())
            await self._intake.commit(validated)
        except OSError as error:
            self.counts["unanswered"] += 1
            log.debug("could not sync with a neighbour", peer=peer, reason=str(error))
        except (BadAnswer, *UNREADABLE) as error:
            self.counts["bad_answers"] += 1
            self.unreadable.add(peer)
            self._turns.postpone(peer, began + TIMEOUT)
            log.warning(
                "cannot read a neighbour's response",
                peer=peer,
                reason=brief(error),
                remedy="the node asks again in a minute",
            )
        except StoreError as error:
            log.error(
                "could not save data from a neighbour",
                reason=str(error),
                remedy="the node fetches it again in a few seconds",
            )
        else:
            self.counts["compared"] += 1
            self.counts["pages"] += len(pulled.pages)
            if validated.complete:
                self._on_complete(peer, began)
        finally:
            self._asked.discard(peer)
            done.set()

    def _on_complete(self, peer: str, began: float) -> None:
        """This node now has everything that this neighbour had at `began`."""
        now = self._clock.elapsed()
        neighbours = self._find_neighbours()
        self.compared = {each: at for each, at in self.compared.items() if each in neighbours}
        self.compared[peer] = began
        self.unreadable.discard(peer)
        oldest = min((self.compared.get(each, float("-inf")) for each in neighbours), default=began)
        self._first_sync.on_complete(oldest, now)

    async def _pull(self, peer: str) -> Pulled:
        replica = self._replica
        steps = pull(replica.digest, replica.state, self._clock.now(), peer in replica.legacy)
        return await self._ask(peer, steps)

    async def fetch_pages(self, peer: str, keys: list[PageKey]) -> list[Page]:
        """A neighbour's versions of these pages, unchecked. Raises `OSError`, `BadAnswer` or one of `UNREADABLE`."""
        return await self._ask(peer, fetch_pages(keys)) if keys else []

    async def _ask(self, peer: str, steps: Generator[Question, Answer, T]) -> T:
        question = next(steps)
        while True:
            data = await self._network.request(
                peer, PROTOCOL, msgspec.msgpack.encode(question), DEADLINE
            )
            self.counts["bytes"] += len(data)
            try:
                question = steps.send(_answers.decode(data))
            except StopIteration as end:
                return end.value

"""Many light nodes in one process. Keys, pages and calls are real, but there is no ingest and no database."""

import os
import time
from collections import Counter
from random import Random

import trio
from msgspec.msgpack import encode
from msgspec.structs import replace

from aggregator.cluster.invitation import Token
from aggregator.cluster.light.messages import (
    Busy,
    Deliver,
    Identify,
    LightAnswer,
    LightRequest,
    LightSample,
    Receipt,
    Rejected,
    pack,
    read_answer,
)
from aggregator.cluster.light.proof import LightProof, mark_light
from aggregator.cluster.light.repeats import SHORTEST_PAUSE, choose_pause, limit_pause
from aggregator.cluster.membership import Member, request_admission
from aggregator.counts.page import Origin, Page, PageKey, message_to_sign, window_at, write_body
from aggregator.counts.tally import Seen, Tally, add
from node.cluster.network import NetworkError
from node.cluster.network.call import Call, open_call
from node.identity import from_seed
from tests.benchmarks.fleet_size.errors import Catalogue, Error, invent_logs
from tests.benchmarks.fleet_size.state import DAY, Size, release_at
from tests.benchmarks.occurrences import invent

ENVIRONMENT = "spot"  # it tells the counts of the crowd from those of the past
TIMEOUT = 20.0  # seconds to connect, and for one answer
AT_ONCE = 600  # calls: more than three nodes have places, and fewer than a process has descriptors
JOINING = 64  # This many nodes join at once.
ATTEMPTS = 6  # in one turn; after them, the next turn repeats the pages


class Declined(Exception):
    """The text is the name of a counter."""


class Crowd:
    """`counts`: the occurrences by signature. `outcomes`: of the calls. `latencies`: seconds of the successful ones."""

    def __init__(self, token: Token, addresses: list[str], size: int, errors: int) -> None:
        self.token, self.addresses, self.random = token, addresses, Random(1)
        self.counts, self.outcomes, self.latencies = Counter[str](), Counter[str](), list[float]()
        self.places = trio.CapacityLimiter(AT_ONCE)
        self.lateness = 0.0  # of the latest turn, in seconds
        catalogue = Catalogue(errors, self.random)
        self._nodes = [
            ImitatedNode(self, number, catalogue.draw(Size().active)) for number in range(size)
        ]

    async def run(self, turns: int, period: float) -> None:
        """Each node has one turn in each period, at a random moment that it keeps."""

        async def take_turns(node: ImitatedNode, first: float) -> None:
            for turn in range(turns):
                await trio.sleep_until(due := first + turn * period)
                self.lateness = max(self.lateness, trio.current_time() - due)
                node.count_errors(time.time())
                await node.deliver()

        async with trio.open_nursery() as nursery:
            for node in self._nodes:
                nursery.start_soon(take_turns, node, trio.current_time() + self.random.random() * period)

    async def join(self) -> None:
        """Every node makes its first call, as soon as the full nodes can take it."""
        waiting = iter(self._nodes)

        async def join_next() -> None:
            for node in waiting:
                node.count_errors(time.time())
                await node.deliver()

        async with trio.open_nursery() as nursery:
            for _ in range(JOINING):
                nursery.start_soon(join_next)

    async def report(self, minutes: int, minute: float) -> None:
        """Every node calls as often as its receipts allow. `minute`: its length in seconds."""
        began, pause = trio.current_time(), choose_pause(len(self._nodes)) / 60 * minute

        async def keep_calling(node: ImitatedNode, due: float) -> None:
            while due < began + minutes * minute:
                await trio.sleep_until(due)
                self.lateness = max(self.lateness, trio.current_time() - due)
                node.count_errors(time.time())
                await node.deliver()
                due += node.repeat_pause / 60 * minute * self.random.uniform(0.9, 1)

        async with trio.open_nursery() as nursery:
            for node in self._nodes:
                nursery.start_soon(keep_calling, node, began + self.random.random() * pause)


class ImitatedNode:
    def __init__(self, crowd: Crowd, number: int, errors: list[Error]) -> None:
        self._crowd, self._token, self._random = crowd, crowd.token, crowd.random
        self._identity, self._salt = from_seed(os.urandom(32)), self._random.getrandbits(64)
        self._origin = Origin(self._identity.peer, f"{self._salt:016x}")
        request = request_admission(
            self._identity.peer, self._token.invitation, from_seed(self._token.seed).sign
        )
        self._proof, self._path = LightProof(request, f"worker-{number}"), list[Member]()
        self._errors = {error.signature: error for error in errors}
        self._window, self._sequence, self._tallies = 0, 0, dict[str, Tally]()
        self._uncopied: dict[PageKey, Page] = {}
        self._identified: set[str] = set()
        self.repeat_pause = SHORTEST_PAUSE

    def count_errors(self, now: float) -> None:
        """Every error occurs again. If a window has ended since the last call, it also occurred in that window."""
        if (window := window_at(now, self._token.length)) != self._window:
            if self._tallies:
                self._write_page(self._window + self._token.length - 1)
            self._window, self._tallies = window, {}
        self._write_page(now)

    def _write_page(self, now: float) -> None:
        for signature, error in self._errors.items():
            seen = self._invent_occurrences(error, now)
            self._tallies[signature] = add(self._tallies.get(signature), seen)
            self._crowd.counts[signature] += seen.count
        self._sign_page(PageKey(self._origin, self._window, 0), list(self._tallies.values()))

    def _sign_page(self, key: PageKey, tallies: list[Tally]) -> None:
        self._sequence += 1
        key = mark_light(key)
        page = Page(key, self._sequence, write_body(tallies))
        sig = self._identity.sign(message_to_sign(page, self._token.fleet, self._token.length))
        self._uncopied[key] = replace(page, signature=sig)

    async def deliver(self) -> None:
        crowd = self._crowd
        addresses = self._random.sample(crowd.addresses, len(crowd.addresses))
        for attempt in range(ATTEMPTS):
            try:
                async with crowd.places:
                    began = trio.current_time()
                    outcome = await self._call(addresses[attempt % len(addresses)])
            except (Declined, NetworkError) as error:
                crowd.outcomes[name_failure(error)] += 1
                await trio.sleep(self._random.uniform(0.5, 1) * 2**attempt)
            else:
                crowd.outcomes[outcome] += 1
                crowd.latencies.append(trio.current_time() - began)
                return

    async def _call(self, address: str) -> str:
        psk, key = self._token.network_keys[0].psk, self._identity.private_bytes()
        async with open_call(address, psk, key, TIMEOUT) as call:
            if call.peer not in self._identified:
                await ask(call, Identify())
                self._identified.add(call.peer)
            if not self._proof.member.signature:
                await self._send(call, [], [])
            receipt = await self._send(call, list(self._uncopied.values()), [])
            if samples := [self._invent_sample(self._errors[each[0]]) for each in receipt.wanted]:
                await self._send(call, [], samples)
            if errors := list(self._errors.values())[: receipt.occurrences]:
                kept = [invent(self._random, each.signature, each.service) for each in errors]
                await ask(call, Deliver(self._proof, self._path, occurrences=kept))
        if not receipt.copied:
            return "not copied"
        self._uncopied.clear()
        return "copied"

    async def _send(self, call: Call, pages: list[Page], samples: list[LightSample]) -> Receipt:
        receipt = await ask(call, Deliver(self._proof, self._path, pages, samples))
        assert isinstance(receipt, Receipt), receipt
        assert not receipt.refused, receipt.refused
        self.repeat_pause = limit_pause(receipt.repeat_pause)
        if receipt.member:
            self._proof, self._path = replace(self._proof, member=receipt.member), receipt.path
        return receipt

    def _invent_occurrences(self, error: Error, now: float) -> Seen:
        chance = self._random.random
        moment = max(now - 60 * chance(), self._window)
        return Seen(
            error.signature,
            error.signature,
            error.title,
            error.related_key,
            count=int(1 / (0.99 * chance() + 0.01)),
            first=moment,
            last=moment,
            severity=error.severity,
            service=error.service,
            user=error.user,
            release=release_at(error.service, self._window),
            environment=ENVIRONMENT,
            affected=(1 << int(chance() * 512)).to_bytes(64) if error.has_users else b"",
            samples=(self._sample_id(error),),
            ended=error.ended,
        )

    def _invent_sample(self, error: Error) -> LightSample:
        record = encode(error.record | {"time": time.time(), "logs": invent_logs(self._random)})
        incarnation = next(reversed(self._uncopied)).origin.incarnation
        source = error.signature, error.service, error.user
        return LightSample(incarnation, *source, self._window // DAY, 0, self._sample_id(error), record)

    def _sample_id(self, error: Error) -> str:
        return f"{self._salt * error.salt % 2**64:016x}"


def name_failure(error: Declined | NetworkError) -> str:
    if isinstance(error, Declined):
        return str(error)
    return (
        "busy" if "is busy" in str(error) else "failed"
    )  # a node without a free place reads no request


async def ask(call: Call, request: LightRequest) -> LightAnswer:
    answer = read_answer(await call.ask(pack(request), TIMEOUT))
    if isinstance(answer, Busy | Rejected):
        raise Declined("busy" if isinstance(answer, Busy) else f"rejected as {answer.reason}")
    return answer

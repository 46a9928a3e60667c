"""A real `LightSender` on trio's clock, and full nodes whose behaviour a test sets. Keys and sigs are real."""

from collections import Counter
from contextlib import asynccontextmanager
from pathlib import Path

import trio
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.cluster.invitation import make_key
from aggregator.cluster.light import messages
from aggregator.cluster.light.excerpt import Edition
from aggregator.cluster.light.messages import Deliver, Identified, LightAnswer, LightSample, Receipt
from aggregator.cluster.light.proof import is_light
from aggregator.cluster.membership import FLEET_KEY, UNLIMITED, invite, request_admission, vouch
from aggregator.counts.page import Page, PageKey, check, read_body
from aggregator.counts.tally import Key
from node.cluster import NetworkError, fleet_file
from node.cluster.light.sender import LightSender
from node.config import Config, Loaded
from node.config.live import LiveSettings
from node.context import Context
from node.identity import from_seed, verify
from node.store import Store
from node.store.counts import open_counts
from node.store.store import Sample
from tests.memory_database import MemoryDatabase
from tests.simulation.disk import SCHEMA
from tests.simulation.world import START
from tests.unit.factories import name, seen

FLEET, INVITER, WORKER = (from_seed(letter * 32) for letter in (b"f", b"i", b"w"))
KEY = make_key(1, 0, b"1" * 32, FLEET.sign)
LATENCY = 0.02  # seconds for a connection or a request


def ask_to_join(peer, *, light, expires=2 * START):
    invitation = invite(FLEET.public, INVITER.public, expires, UNLIMITED, FLEET.sign, light=light)
    return request_admission(peer, invitation, INVITER.sign)


class FullNode:
    def __init__(self, number):
        self.identity = from_seed(bytes([number]) * 32)
        self.name = f"full-{number}"
        self.address = f"/ip4/127.0.0.1/tcp/{number + 1}/p2p/{self.identity.peer}"
        self.path = [vouch(ask_to_join(self.identity.peer, light=False), FLEET_KEY, 0.0, FLEET.sign)]
        self.key = KEY
        self.round_trip = 0.0  # seconds; a connection takes three
        self.fault = ""  # down; dead: no handshake; frozen: no answer to pages; stalls: none to samples
        self.declines: LightAnswer | None = None
        self.refuses: Reason | None = None
        self.receipt = {"incarnation": "first", "copied": True}  # fields of each receipt
        self.copies_samples = True
        self.edition: Edition | None = None
        self.requests: list[Deliver] = []
        self.pages: dict[PageKey, Page] = {}
        self.samples: dict[Key, LightSample] = {}

    def count_versions(self):
        """How many pages with errors it was sent."""
        return sum(bool(read_body(page.body)) for each in self.requests for page in each.pages)

    def answer(self, request: Deliver, length) -> LightAnswer:
        self.requests.append(request)
        if self.declines:
            return self.declines
        sizes = [len(page.body) for page in request.pages] + [len(s.record) for s in request.samples]
        assert sum(sizes) <= messages.REQUEST_BYTES
        assert all(is_light(page.key) for page in request.pages)
        sources = {
            tally.key for page in request.pages for tally in check(page, FLEET.public, length, verify)
        }
        receipt = Receipt("", self.name, wanted=sorted(sources - self.samples.keys()))
        if not request.proof.member.signature:
            member = vouch(request.proof.member, self.identity.peer, START, self.identity.sign)
            receipt = replace(receipt, member=member, path=self.path)
        receipt = replace(receipt, **self.receipt)
        if self.edition:
            excerpt = request.excerpt and self.edition.answer(request.excerpt)
            receipt = replace(receipt, edition=self.edition.tag, excerpt=excerpt)
        if self.refuses:
            return replace(receipt, refused=[(page.key, self.refuses.name) for page in request.pages])
        self.pages |= {page.key: page for page in request.pages}
        self.samples |= {(each.signature, each.service, each.user): each for each in request.samples}
        return replace(receipt, copied=False) if request.samples and not self.copies_samples else receipt


class ScriptedCall:
    def __init__(self, node: FullNode, length):
        self.peer, self._node, self._length = node.identity.peer, node, length

    async def ask(self, data, deadline):
        await trio.sleep(LATENCY + self._node.round_trip)
        request, node = messages.read_request(data), self._node
        assert request is not None
        if not isinstance(request, Deliver):
            return messages.pack(Identified(node.path))
        if node.fault == "frozen" or (node.fault == "stalls" and request.samples):
            await trio.sleep(deadline)
            raise NetworkError("no answer")
        return messages.pack(node.answer(request, self._length))


class MemoryStore(Store):
    """It needs no thread, for which a virtual clock would not wait."""

    def __init__(self):
        self.path, self.trouble = Path("state.db"), None
        self._on_trouble = []
        self.db = MemoryDatabase(isolation_level=None)
        self.db.executescript(SCHEMA)

    def read_nowait(self, query):
        return query(self.db)

    async def read(self, query):
        return query(self.db)

    async def commit(self, operations):
        await trio.lowlevel.checkpoint()
        for operation in operations:
            operation(self.db)


class ScriptedFleet:
    """One worker that has only an invitation, and its full nodes."""

    def __init__(self, directory, size, length=900):
        self.nodes = [FullNode(number) for number in range(size)]
        self.hosts = {node.address: node for node in self.nodes}
        self.directory, self.length, self.store = directory, length, MemoryStore()
        self.config = Config()
        self.skew = 0.0
        self.dialled: list[float] = []  # times
        self.links = 0
        member = ask_to_join(WORKER.peer, light=True)
        file = fleet_file.FleetFile(
            name="test", id=FLEET.public, network_keys=[KEY], marker=b"", length=length, member=member
        )
        fleet_file.save(directory, replace(file, light=True, seeds=list(self.hosts)))

    def now(self):
        return START + trio.current_time() + self.skew

    def elapsed(self):
        return trio.current_time()

    @property
    def file(self):
        file = fleet_file.load_fleet(self.directory, WORKER.peer)
        assert file
        return file

    def edit_file(self, **changes):
        fleet_file.save(self.directory, replace(self.file, **changes))

    @asynccontextmanager
    async def running(self, wait=10):
        """The block begins after the first call, and ends like a crash."""
        context = Context(LiveSettings(Loaded(self.config, None, {}), {}), self.store, self, WORKER.peer)
        self.counts = await open_counts(self.store, WORKER.peer, self.length, 86_400, self)
        sender = LightSender(context, self.directory, WORKER, self.file, self.counts, self._open_call)
        async with trio.open_nursery() as nursery:
            await nursery.start(sender.run)
            await trio.sleep(wait)
            self.dialled.clear()
            yield sender
            nursery.cancel_scope.cancel()

    async def report(self, *numbers, count=1, record: bytes | None = b"trace"):
        errors = [seen(number, count, samples=("some",)) for number in numbers]
        await self.counts.count(
            errors, {}, [self.make_sample(each, record) for each in numbers if record]
        )

    def make_sample(self, number, record):
        day = int(self.now() // 86_400)
        return Sample(self.counts.origin, name(number), "", 0, day, 0, f"{number} {self.now()}", record)

    def count_delivered(self):
        newest = Counter[PageKey]()
        for node in self.nodes:
            newest |= Counter(
                {key: sum(t.count for t in read_body(page.body)) for key, page in node.pages.items()}
            )
        return newest.total()

    @asynccontextmanager
    async def _open_call(self, address, psk, _private_key, seconds):
        self.dialled.append(trio.current_time())
        node = self.hosts[address]
        hangs = node.fault == "dead" or psk != node.key.psk
        await trio.sleep(seconds if hangs else LATENCY + 3 * node.round_trip)
        if hangs or node.fault == "down":
            raise NetworkError(f"cannot reach {node.name}")
        self.links += 1
        try:
            yield ScriptedCall(node, self.length)
        finally:
            self.links -= 1

"""Writes the database of a founder whose machines are replaced every hour.

It is a database 6, with all formats spelled out here. So this file does not follow the store, and the first start of a
node measures the upgrade. The founder has admitted every machine, with invitations of 1,000 uses.
One machine in twenty was killed, and said no goodbye.

The invitations are still valid, so a new node fetches all their members. An unlimited one would spare it that.
"""

import sqlite3
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

from msgspec.msgpack import encode

from node.identity import Identity, from_seed, load
from tests.benchmarks.fleet_size.errors import SERVICES, Catalogue, Error, invent_logs

WINDOW, HOUR, DAY = 900, 3_600, 86_400  # seconds
LIFE = HOUR // WINDOW  # windows of one machine
PAGE_HOURS = 26
HISTORY_DAYS = 30
USES = 1_000  # of an invitation
SAMPLE_EVERY = 12 * HOUR  # the founder has one sample of each error from each such period
NAMES = 20  # machines that a day names if it is older than all members

Row = tuple[Any, ...]


class Size(NamedTuple):
    machines: int = 200  # at a time
    hours: int = 720  # of members; at least PAGE_HOURS
    errors: int = 2_000
    invitation_days: int = 30  # from its last use to its expiry
    active: int = 30  # errors of one machine in one window


class Worker(NamedTuple):
    identity: Identity
    salt: int  # its incarnation
    joined: int
    left: int  # in the future if it still runs

    @property
    def origin(self) -> tuple[str, str]:
        return self.identity.peer, f"{self.salt:016x}"


def write_state(directory: Path, size: Size, now: float) -> None:
    """`directory` has the keys of a founder, and no database."""
    fleet = SyntheticFleet(load(directory / "fleet.key"), load(directory / "key"), size, int(now))
    path = directory / "state.db"
    path.touch(0o600, exist_ok=False)
    with closing(sqlite3.connect(path)) as db, db:
        db.executescript("PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF; PRAGMA cache_size=-200000")
        db.executescript(Path(__file__).with_name("database_6.sql").read_text())
        db.executemany("INSERT INTO shared_state VALUES ('decision', ?, ?)", fleet.make_decisions())
        db.executemany("INSERT INTO pages VALUES (?, ?, ?, ?, ?, ?, ?)", fleet.make_pages())
        db.executemany("REPLACE INTO samples VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)", fleet.make_samples())
        db.executemany("INSERT INTO history VALUES (?, ?, ?, ?, ?, ?)", fleet.make_history())
        db.execute("INSERT INTO meta VALUES ('last_heard', ?)", (encode(fleet.last_heard),))
        # Housekeeping removes this session, which tells the benchmark that it has run.
        db.execute("INSERT INTO sessions VALUES (zeroblob(16), 1, 0, 0)")


def release_at(service: str, moment: int) -> str:
    """Services get a release between twice a day and every four days."""
    number = SERVICES.index(service) + 1
    build = moment // (number * DAY // 2) % 1_000
    return f"{number}.{build // 10}.{build % 10}"


def sample_id(worker: Worker, error: Error) -> str:
    return f"{worker.salt * error.salt % 2**64:016x}"


def decision(kind: str, subject: str, value: Any, origin: str, version: int = 1) -> Row:
    return f"{kind} {subject}", encode((kind, subject, value, version, origin))


class SyntheticFleet:
    """Makes the rows of each table. Samples and history follow from the pages, so make those first."""

    def __init__(self, key: Identity, founder: Identity, size: Size, now: int) -> None:
        self._key, self._founder, self._size, self._now = key, founder, size, now
        self._random = Random(1)
        self._catalogue = Catalogue(size.errors, self._random)
        self._newest = now // WINDOW * WINDOW
        self._oldest = self._newest - PAGE_HOURS * HOUR
        # the newest first
        self._workers = [self._make_worker(each) for each in range(size.machines * (size.hours + 1))]
        self._sampled: dict[tuple[str, int], tuple[Worker, Error, int]] = {}
        self._occurrences = Counter[str]()  # in the last day, by signature
        self._places = defaultdict[str, set[int]](set)  # numbers of the workers that had them
        self.last_heard: dict[str, tuple[float, bool]] = {}

    def _make_worker(self, number: int) -> Worker:
        """A quarter of the machines is replaced in each window."""
        generation, slot = divmod(number, self._size.machines)
        left = self._newest + (1 + slot % LIFE) * WINDOW - generation * HOUR
        identity = from_seed(self._random.randbytes(32))
        return Worker(identity, self._random.getrandbits(64), left - HOUR, left)

    def make_decisions(self) -> Iterator[Row]:
        for start in range(0, len(self._workers), USES):
            yield from self._admit(self._workers[start : start + USES])
        for number, worker in enumerate(self._workers):
            peer, name = worker.identity.peer, "ip-10-{}-{}-{}".format(*number.to_bytes(3))
            said_goodbye = worker.left <= self._now and self._random.random() >= 0.05
            self.last_heard[peer] = float(min(worker.left, self._now)), said_goodbye
            yield decision("machine", peer, name, peer)
            if said_goodbye:
                yield decision("goodbye", peer, worker.left, peer)
        for error in self._catalogue.errors[3::40]:
            yield decision("mute", error.signature, {"until": "forever"}, self._founder.peer)

    def _admit(self, workers: list[Worker]) -> Iterator[Row]:
        secret, voucher = from_seed(self._random.randbytes(32)), self._founder.peer
        expires = max(worker.joined for worker in workers) + self._size.invitation_days * DAY
        terms = self._key.public, secret.public, float(expires), USES
        invitation = *terms, self._key.sign(b"error-aggregator invitation 1\0" + encode((*terms, b"")))
        for worker in workers:
            peer = worker.identity.peer
            admission = secret.sign(b"error-aggregator admission 1\0" + encode((peer, invitation)))
            member = peer, invitation, admission, voucher, float(worker.joined)
            sig = self._founder.sign(b"error-aggregator member 1\0" + encode((*member, b"")))
            subject, version = (
                f"{peer} {secret.public.hex()} {voucher}",
                2**53 - 1 - worker.joined * 1000,
            )
            yield decision("member", subject, encode((*member, sig)), voucher, version)

    def make_pages(self) -> Iterator[Row]:
        machines = self._size.machines
        for window in range(self._oldest, self._newest + 1, WINDOW):
            releases = {service: release_at(service, window) for service in SERVICES}
            age = (self._newest - window) // WINDOW
            for slot in range(machines):
                number = (age + slot % LIFE) // LIFE * machines + slot
                worker, sequence = self._workers[number], self._random.randint(30, 120)
                body = encode(list(self._make_tallies(number, window, releases)))
                head = encode((self._key.public, WINDOW, (worker.origin, window, 0), sequence))
                sig = worker.identity.sign(b"error-aggregator page 1\0" + head + body)
                yield *worker.origin, window, 0, sequence, body, sig

    def _make_tallies(self, number: int, window: int, releases: dict[str, str]) -> Iterator[Row]:
        worker, chance = self._workers[number], self._random.random
        environment = "staging" if number % 10 == 9 else "production"
        end = min(window + WINDOW, self._now)
        for error in self._catalogue.draw(self._size.active):
            count = int(1 / (0.999 * chance() + 0.001))  # half are 1, and a few are hundreds
            first = window + chance() * (end - window)
            self._sampled[error.signature, window // SAMPLE_EVERY] = worker, error, window
            if window > self._newest - DAY:
                self._occurrences[error.signature] += count
                self._places[error.signature].add(number)
            yield (
                error.signature,
                count,
                first,
                first + chance() * (end - first) if count > 1 else first,
                error.severity,
                "",  # group
                error.title,
                error.related_key,
                error.service,
                error.user,
                {releases[error.service]: count},
                (sample_id(worker, error),),
                {environment: count},
                (1 << int(chance() * 512)).to_bytes(64) if error.has_users else b"",
                "",  # cause
                error.ended,
            )

    def make_samples(self) -> Iterator[Row]:
        for worker, error, window in self._sampled.values():
            record = error.record | {
                "time": float(window),
                "release": release_at(error.service, window),
                "logs": invent_logs(self._random),
            }
            key = *worker.origin, error.signature, error.service, error.user, window // DAY, 0
            yield *key, sample_id(worker, error), encode(record)

    def make_history(self) -> Iterator[Row]:
        """Each day resembles the last one, on other machines. One error in ten began within the month."""
        today, peers = self._now // DAY, [worker.identity.peer for worker in self._workers]
        for error in self._catalogue.errors:
            places = sorted(self._places[error.signature])
            if not places:
                continue
            age = self._random.randrange(HISTORY_DAYS) if self._random.random() < 0.1 else HISTORY_DAYS
            for start in range((today - age) * DAY, self._oldest, DAY):
                end = min(start + DAY, self._oldest)
                shift = (self._newest - end) // HOUR * self._size.machines
                some = places[: 1 + len(places) * (end - start) // DAY]
                if self._newest - end >= self._size.hours * HOUR:
                    some = some[:NAMES]
                nodes = [peers[(each + shift) % len(peers)] for each in some]
                total = encode(self._make_total(error, start, end, nodes))
                yield error.signature, error.service, error.user, start // DAY, error.signature, total

    def _make_total(self, error: Error, start: int, end: int, nodes: list[str]) -> dict[str, Any]:
        random, release = self._random, release_at(error.service, start)
        usual = self._occurrences[error.signature] * (end - start) / DAY
        count = max(len(nodes), int(usual * random.uniform(0.6, 1.4)))
        gap = (end - start) / (count + 1)
        return {
            "count": count,
            "first": start + gap * random.random(),
            "last": end - gap * random.random(),
            "severity": error.severity,
            "title": error.title,
            "related_key": error.related_key,
            "nodes": nodes,
            "services": {error.service: count},
            "releases": {release: count},
            "samples": [random.randbytes(8).hex() for _ in nodes[:8]],
            "users": [error.user],
            "environments": {"production": count},
            "affected": random.randbytes(64) if error.has_users else b"",
            "user_releases": [(error.user, release)],
            "preferred": [],
            "ended": error.ended,
        }

"""The errors of a synthetic fleet: a few occur everywhere, and most are rare."""

from itertools import accumulate
from random import Random
from typing import Any, NamedTuple

import msgspec

from aggregator.base.limits import SEVERITIES
from aggregator.records.record import ErrorRecord
from aggregator.signature import sign

SERVICES = ("checkout", "crawler", "inference", "mailer", "search", "thumbnails", "billing", "importer")
VERBS = ("load", "parse", "store", "send", "merge", "resize", "verify", "render", "index", "refund")
NOUNS = ("order", "invoice", "image", "profile", "batch", "feed", "model", "receipt", "shard", "coupon")
PARTS = ("header", "owner", "price", "locale", "digest", "address", "schema", "deadline", "label")
FAILURES = (
    ("KeyError", "'{noun}_{part}'"),
    ("ValueError", "could not {verb} the {noun}: its {part} is not valid"),
    ("TypeError", "{verb}_{noun}() missing a required argument: '{part}'"),
    ("AttributeError", "'NoneType' object has no attribute '{part}'"),
    ("TimeoutError", "gave up waiting for the {part} of the {noun}"),
    ("IntegrityError", "null value in column {part} of relation {noun} violates not-null constraint"),
    ("RuntimeError", "the {noun} changed while a worker tried to {verb} it"),
)


class Error(NamedTuple):
    signature: str
    title: str
    related_key: str
    severity: int
    service: str
    user: int
    ended: bool
    has_users: bool  # its records name the affected user
    salt: int  # for the ids of its samples
    record: dict[str, Any]


class Catalogue:
    """Errors with Zipf weights, the most frequent one first."""

    def __init__(self, count: int, random: Random) -> None:
        found: dict[str, Error] = {}
        while len(found) < count:
            error = invent_error(random)
            found[error.signature] = error
        self.errors = list(found.values())
        self._weights = list(accumulate(1 / rank for rank in range(1, count + 1)))
        self._random = random

    def draw(self, count: int) -> list[Error]:
        """So many different errors."""
        ranks, found = range(len(self.errors)), set[int]()
        while missing := min(count, len(ranks)) - len(found):
            found.update(self._random.choices(ranks, cum_weights=self._weights, k=missing))
        return [self.errors[rank] for rank in found]


def invent_error(random: Random) -> Error:
    service, (kind, message) = random.choice(SERVICES), random.choice(FAILURES)
    (severity,) = random.choices(range(len(SEVERITIES)), (15, 60, 22, 3))
    frames = [invent_frame(service, random) for _ in range(random.randint(4, 16))]
    record = {
        "type": kind,
        "message": message.format(**draw_words(random)),
        "service": service,
        "severity": SEVERITIES[severity],
        "exceptions": [{"type": kind, "frames": frames}],
    }
    signed = sign(msgspec.convert(record, ErrorRecord))
    return Error(
        signature=signed.name,
        title=signed.title,
        related_key=signed.related_key,
        severity=severity,
        service=service,
        user=1000,
        ended=random.random() < 0.1,
        has_users=service == "checkout",
        salt=random.getrandbits(64) | 1,
        record=record,
    )


def invent_frame(service: str, random: Random) -> dict[str, Any]:
    words = draw_words(random)
    return {
        "function": "{verb}_{noun}_{part}".format(**words),
        "module": f"{service}.{words['noun']}",
        "file": f"/srv/{service}/{words['noun']}.py",
        "line": random.randint(10, 900),
        "source": "{part} = self.{verb}({noun})".format(**draw_words(random)),
    }


def invent_logs(random: Random) -> list[str]:
    line = "INFO {verb} {noun} {0}: {part} done in {1} ms"
    return [
        line.format(random.getrandbits(24), random.getrandbits(9), **draw_words(random))
        for _ in range(random.randint(0, 40))
    ]


def draw_words(random: Random) -> dict[str, str]:
    return {"verb": random.choice(VERBS), "noun": random.choice(NOUNS), "part": random.choice(PARTS)}

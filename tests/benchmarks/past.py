"""Fills a state directory with an invented week of a fleet: `python -m tests.benchmarks.past DIRECTORY --errors N`.

Each error has one sample, which signs to its signature. Most errors occur once or twice, and a few occur thousands of
times. One error in a hundred is new in the latest release, and one in fifty is a further caller of an earlier error.
A seed always gives the same errors, and their times count back from the moment of the run.
"""

import argparse
import random
import time
from collections import defaultdict
from collections.abc import Iterator
from itertools import batched, islice
from pathlib import Path

import trio
from msgspec.structs import replace

from aggregator.base import limits
from aggregator.base.steps import finish
from aggregator.base.times import DAY, HOUR
from aggregator.base.user_bit import bit_of
from aggregator.counts.affected import pack
from aggregator.counts.history import History
from aggregator.counts.page import Origin, Page, PageKey, window_at, write_body
from aggregator.counts.tally import Seen, Tally, add
from aggregator.counts.writer import PER_PAGE
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame, encode
from aggregator.records.stamp import Stamp, add_stamp
from aggregator.signature import sign
from aggregator.signature.cause import find_cause
from aggregator.signature.s1 import Signed
from aggregator.state import Decision
from node.store import open_store
from node.store.count_tables import put_history, put_pages
from node.store.store import Sample, put_entry, put_samples
from tests.web.month import MACHINES, WEB, WINDOW, frame

WEEK = 7 * 24  # hours
RELEASES = {"3.2.0": 6, "3.1.2": 30, "3.1.1": 75, "3.1.0": 120, "3.0.4": WEEK}  # hours since each
LATEST = min(RELEASES.values())
PAGE_HOURS = 26  # Older counts are stored as daily sums.
NEW_SHARE, CALLER_SHARE, CHAIN_SHARE = 0.01, 0.02, 0.15
MOST_MOMENTS = 40  # The occurrences of a frequent error are spread over this many moments.
ORIGINS = {name: Origin(name, "0" * 16) for names in MACHINES.values() for name in names}

NOUNS = """account address article balance banner basket batch carrier category channel comment contract coupon
currency customer device discount document export feature feed image invoice label ledger license locale member
message offer order parcel partner payment payout plan price product profile quota receipt refund region report
review route schedule session shipment sitemap stock supplier survey ticket token upload vendor voucher""".split()  # noqa: SIM905
VERBS = """apply approve archive build cancel check collect compute convert create decode expand fetch filter find
format import index load merge notify parse prepare publish rank read refresh render reserve resolve save scan
select send split store submit sync update validate""".split()  # noqa: SIM905
LAYERS = ("api", "forms", "jobs", "models", "queries", "serializers", "services", "utils")
# Each kind has a weight, a type, a message and a line of source.
KINDS = (
    (14, "KeyError", "'{a}_{b}'", "value = {c}['{a}_{b}']"),
    (8, "AttributeError", "'NoneType' object has no attribute '{a}_{b}'", "value = {c}.{a}_{b}"),
    (4, "AttributeError", "'{A}' object has no attribute '{b}'", "return {a}.{b}"),
    (5, "TypeError", "{v}_{a}() got an unexpected keyword argument '{b}'", "{v}_{a}({c}, {b}={b})"),
    (4, "TypeError", "unsupported operand type(s) for +: 'int' and 'NoneType'", "total = {a} + {b}"),
    (4, "IndexError", "list index out of range", "first = {a}s[0]"),
    (2, "ZeroDivisionError", "division by zero", "share = {a}s / len({b}s)"),
    (6, "ValueError", "invalid literal for int() with base 10: '{n}.5'", "number = int({a}.{b})"),
    (8, "ValueError", "cannot {v} the {a} {n}, because its {b} has no {c}", "raise ValueError(reason)"),
    (7, "shop.errors.{A}Error", "the {b} of {a} {n} was rejected by the {c} service", "raise {A}Error(reason)"),
    (5, "shop.models.DoesNotExist", "{A} matching query does not exist.", "{a} = {A}.objects.get(id=key)"),
    (5, "psycopg.errors.UniqueViolation", 'duplicate key value violates unique constraint "{a}_{b}_key"', "{a}.save()"),
    (5, "requests.exceptions.HTTPError", "502 Server Error: Bad Gateway for url: https://{a}.example/{b}s/{n}",
        "reply.raise_for_status()"),
    (4, "TimeoutError", "the {a} service did not answer within {n} ms", "reply = {a}s.call({b})"),
    (3, "json.decoder.JSONDecodeError", "Expecting value: line 1 column {n} (char {n})", "{a} = json.loads(body)"),
    (3, "FileNotFoundError", "[Errno 2] No such file or directory: '/srv/{a}s/{n}.csv'", "text = {a}.read_text()"),
    (3, "AssertionError", "expected one {a} for each {b}, found {n}", "assert len({a}s) == 1, reason"),
    (2, "RuntimeError", "{a} {n} is locked by another {b}", "raise RuntimeError(reason)"),
)  # fmt: skip
FRAMEWORKS = {
    True: ("gunicorn.workers.sync", "werkzeug.middleware.proxy_fix", "flask.app", "flask.views"),
    False: ("billiard.pool", "celery.worker.request", "celery.app.trace", "celery.app.task"),
}
LINES = (
    "INFO {module}: {v} {a} {n} for {b} {m}",
    "INFO {module}: GET /api/{a}s/{n} took {m} ms",
    "DEBUG {module}: cache miss for {a}:{n}",
    "WARNING {module}: the {b} of {a} {n} is stale, retrying",
    "WARNING {module}: slow query on {a}_{b} ({m} rows)",
)


def draw_words(draw: random.Random) -> dict[str, object]:
    a, b, c = draw.sample(NOUNS, 3)
    numbers = {"n": draw.randrange(10, 99_999), "m": draw.randrange(2, 900)}
    return {"a": a, "A": a.title(), "b": b, "c": c, "v": draw.choice(VERBS), **numbers}


def draw_frame(draw: random.Random, service: str, source: str = "") -> Frame:
    """A frame of the program. Only the frame with the failing `source` has a snippet and variables."""
    topic, thing = draw.sample(NOUNS, 2)
    module, function = f"{service}.{topic}s.{draw.choice(LAYERS)}", f"{draw.choice(VERBS)}_{thing}"
    line = draw.randrange(10, 900)
    if source:
        return frame(f"{module}.{function}", line, source, True, item=f"<{thing.title()} {line * 37}>")
    call = f"result = {draw.choice(VERBS)}({thing})"
    return Frame(function, module, f"/srv/{module.replace('.', '/')}.py", line, True, call)


def draw_stack(draw: random.Random, service: str, failing: Frame) -> list[Frame]:
    depth = int(draw.triangular(5, 31, 7))
    modules = FRAMEWORKS[MACHINES[service] is WEB]
    outer = [
        frame(f"{modules[level % 4]}.{VERBS[level]}", 100 + 41 * level, "return handler(*arguments)")
        for level in range(depth // 2)
    ]
    return [*outer, *(draw_frame(draw, service) for _ in range(depth - len(outer) - 1)), failing]


def draw_exception(draw: random.Random, service: str) -> tuple[ExceptionInfo, str]:
    words = draw_words(draw)
    _, *texts = draw.choices(KINDS, [kind[0] for kind in KINDS])[0]
    name, message, source = (text.format_map(words) for text in texts)
    module, _, kind = name.rpartition(".")
    stack = draw_stack(draw, service, draw_frame(draw, service, source))
    return ExceptionInfo(kind, module or "builtins", frames=stack), message


def draw_record(draw: random.Random) -> ErrorRecord:
    service = draw.choices(list(MACHINES), [0.7**rank for rank in range(len(MACHINES))])[0]
    raised, message = draw_exception(draw, service)
    exceptions, messages = [raised], []
    if draw.random() < CHAIN_SHARE:
        cause, cause_message = draw_exception(draw, service)
        link = draw.choice(("cause", "context"))
        exceptions.append(replace(cause, link=link, frames=cause.frames[-3:]))
        messages.append(cause_message)
    module, words = raised.frames[-1].module, draw_words(draw)
    request = {"method": "POST", "route": f"/api/{words['a']}s/<id>", "status": 500}
    task = {"name": f"{words['v']}_{words['a']}", "id": str(words["n"])}
    return ErrorRecord(
        message=message,
        type=raised.type,
        exceptions=exceptions,
        messages=messages,
        service=service,
        severity=draw.choices(("low", "medium", "high", "critical"), (100, 800, 99, 1))[0],
        logs=[
            draw.choice(LINES).format(module=module, **draw_words(draw))
            for _ in range(draw.randrange(12))
        ],
        context={"python": "3.13.2", "command": f"python -m {service}"}
        | ({"request": request} if MACHINES[service] is WEB else {"task": task}),
    )


def draw_errors(draw: random.Random) -> Iterator[tuple[ErrorRecord, Signed]]:
    """An endless series of records with different signatures."""
    names, record = set[str](), draw_record(draw)
    while True:
        if draw.random() < CALLER_SHARE:
            raised, *causes = record.exceptions
            stack = draw_stack(draw, record.service, raised.frames[-1])
            record = replace(record, exceptions=[replace(raised, frames=stack), *causes])
        else:
            record = draw_record(draw)
        if (signed := sign(record)).name not in names:
            names.add(signed.name)
            yield record, signed


def draw_ages(draw: random.Random) -> list[tuple[float, int]]:
    """When one error occurred, in hours ago, and how often. The latest moment comes last."""
    count = min(int(draw.paretovariate(1.1)), 1_000_000)
    began = draw.uniform(0, LATEST) if draw.random() < NEW_SHARE else draw.uniform(LATEST, WEEK)
    moments = min(count, MOST_MOMENTS)
    ages = sorted((draw.uniform(0, began) for _ in range(moments - 1)), reverse=True)
    return [(age, count // moments) for age in (began, *ages)]


def draw_occurrences(
    draw: random.Random, record: ErrorRecord, signed: Signed, now: float
) -> Iterator[tuple[str, Seen]]:
    """The occurrences of one error, each with its machine."""
    names = (signed.name, signed.group, signed.title, signed.related_key)
    severity, cause = limits.SEVERITIES.index(record.severity), finish(find_cause(record)).hash
    for age, count in draw_ages(draw):
        machine, at, users = draw.choice(MACHINES[record.service]), now - age * HOUR, 0
        for _ in range(min(count, 20) if machine in WEB else 0):
            users |= bit_of(str(draw.randrange(5_000)))
        release = next(name for name, hours in RELEASES.items() if age <= hours)
        environment = "staging" if machine.endswith("4") else "production"
        seen = Seen(*names, count, at, at, severity, record.service, 0, release, environment)
        yield machine, replace(seen, affected=pack(users), cause=cause)


def make_sample(record: ErrorRecord, machine: str, seen: Seen) -> Sample:
    record = replace(record, time=seen.last, release=seen.release, environment=seen.environment)
    stamp = Stamp(int(1000 * seen.last), seen.service, (seen.signature,))
    data, day = add_stamp(encode(record), stamp), int(seen.last // DAY)
    return Sample(ORIGINS[machine], seen.signature, seen.service, 0, day, 0, seen.samples[0], data)


async def fill(directory: Path, errors: int, seed: int = 1) -> None:
    draw, now = random.Random(seed), time.time()
    windows = defaultdict[tuple[Origin, int], dict[str, Tally]](dict)
    async with open_store(directory) as store:
        for batch in batched(islice(draw_errors(draw), errors), 2_000, strict=False):
            samples: list[Sample] = []
            for record, signed in batch:
                *earlier, (machine, last) = draw_occurrences(draw, record, signed, now)
                last = replace(last, samples=(draw.randbytes(16).hex(),))
                samples.append(make_sample(record, machine, last))
                for name, seen in (*earlier, (machine, last)):
                    tallies = windows[ORIGINS[name], window_at(seen.first, WINDOW)]
                    tallies[signed.name] = add(tallies.get(signed.name), seen)
            await store.commit([put_samples(samples)])
        pages = [
            (PageKey(origin, window, number), list(some))
            for (origin, window), tallies in windows.items()
            for number, some in enumerate(batched(tallies.values(), PER_PAGE, strict=False))
        ]
        horizon = window_at(now - PAGE_HOURS * HOUR, WINDOW)
        recent = (
            Page(key, 1, write_body(some), b"invented") for key, some in pages if key.window >= horizon
        )
        machines = (Decision("machine", name, name, 1, name) for name in ORIGINS)
        await store.commit(
            [
                put_history(History().add_up(page for page in pages if page[0].window < horizon)),
                put_pages(recent),
                *(put_entry("decision", f"machine {each.subject}", each) for each in machines),
            ]
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path)
    parser.add_argument("--errors", type=int, default=100_000)
    parser.add_argument("--seed", type=int, default=1)
    given = parser.parse_args()
    trio.run(fill, given.directory, given.errors, given.seed)


if __name__ == "__main__":
    main()

"""The cost of a year of monthly counts: the same node runs without them and with them, and then a new node joins."""

import shutil
import sqlite3
import time
from contextlib import closing
from random import Random

from aggregator.base.times import DAY
from aggregator.counts.months import Month, list_kept_months
from aggregator.counts.sightings import Sighting
from node.store.month_tables import merge_months, merge_sightings
from tests.benchmarks.cpu import cpu
from tests.benchmarks.fleet_size.errors import SERVICES
from tests.benchmarks.fleet_size.measured import Figure

MB = 1e6
GOAL = 1.05
ROWS = "count(*) FROM months"


def invent_year(names, errors, now):
    """Every error occurs in each of the last twelve months. The frequent errors occur on every day, the rare on one."""
    random = Random(69)
    names = [*names, *(f"s1-{random.getrandbits(128):032x}" for _ in range(errors))][:errors]
    for rank, name in enumerate(names, 1):
        service = random.choice(SERVICES)
        for age, month in enumerate(reversed(list_kept_months(now)[-13:-1]), 1):
            days = random.sample(range(1, 29), min(1 + 2 * errors // rank, 28))
            counts = {day: 1 + int(random.expovariate(rank / errors)) for day in days}
            first = now - age * 31 * DAY + random.uniform(0, DAY)
            release = f"{12 - age}.{random.randrange(20)}.0"
            yield Month(name, service, month, "", first, release, first + (len(days) - 1) * DAY, counts)


def add_year(node, errors):
    now = time.time()
    with closing(sqlite3.connect(node.database)) as db, db:
        known = [name for (name,) in db.execute("SELECT signature FROM summaries")]
        merge_months(invent_year(known, errors, now))(db)
        merge_sightings(
            Sighting(
                service, f"{number // 20}.{number % 20}.0", at := now - (240 - number) * 1.5 * DAY, at
            )
            for service in SERVICES
            for number in range(240)
        )(db)


def measure_months(without, loaded, new, errors, starts):
    """`without` has its state, and is stopped."""
    without.measure_start()  # The first start creates the database, and compiles what is imported.
    assert without.stop() == 0
    shutil.copytree(without.state, loaded.state)
    before, rows = loaded.database.stat().st_size, loaded.select(ROWS)
    add_year(loaded, errors)
    yield Figure("months: added rows", loaded.select(ROWS) - rows, "")
    yield Figure("months: disk", (loaded.database.stat().st_size - before) / MB, "MB")

    seconds, memory = {without: [], loaded: []}, {without: [], loaded: []}
    for node in [without, loaded] * starts:
        seconds[node].append(node.measure_start())
        node.run("errors", "--limit", "50")
        node.run("releases")
        memory[node].append(node.memory())
        node.kill()
    for name, values, unit in (
        ("CPU to start", seconds, "s"),
        ("memory after two lists", memory, "MiB"),
    ):
        yield Figure(f"months: {name}, without them", min(values[without]), unit)
        yield Figure(f"months: {name}, with them", min(values[loaded]) / min(values[without]), "x", GOAL)

    loaded.start()
    new.run("join", given=loaded.invite())
    new.start()
    began = time.monotonic()
    new.wait_until(lambda: new.select(ROWS) >= loaded.select(ROWS), "fetch the months", 0.5)
    yield Figure("months: time until a new node has them", time.monotonic() - began, "s")
    yield Figure("months: its download", new.control.status().gossip["history_month_bytes"] / MB, "MB")
    yield Figure("months: its CPU", cpu(new), "s")
    yield Figure("months: its memory", new.memory(), "MiB")
    yield Figure("months: memory of its neighbour", loaded.memory(), "MiB")
    for node in (new, loaded):
        node.kill()

"""An ordinary bad day on real nodes, with the default thresholds and limits.

The database goes down, other bugs occur meanwhile, a fix is rolled out, and the backup fails every night.
"""

import sys
from contextlib import ExitStack

import pytest
import trio

from tests import forked
from tests.fleet.fleet import PATIENCE, SETTINGS, fleet, together, until
from tests.fleet.founding import NAMES, found
from tests.fleet.shop import Shop
from tests.integration.hook import hook
from tests.integration.standin import started

HOUR, DAY = 3_600, 86_400
SERVICES = ("web", "api", "worker")
REFUSED = 'connection to server at "db" (10.0.0.5), port 5432 failed: Connection refused'


def raised(kind, message, *functions, source="", **more):
    frames = [
        {"function": each, "module": "shop", "file": "/srv/shop.py", "in_app": True, "source": source}
        for each in functions
    ]
    exceptions = [{"type": kind, "frames": frames}]
    return {"message": message, "exceptions": exceptions, "count": 3, "release": "1.0", **more}


def price_bug(release):
    return raised("ZeroDivisionError", "division by zero", "main", "price", release=release)


class Day:
    """The fleet, its repository, and a clock that the test moves for both."""

    def __init__(self, some, directory):
        self.some, self.nodes, self.shop = some, list(some), Shop(some.hub, some.hub.repository)
        self._offset = directory / "offset"
        self._offset.write_text("0")
        for node in self.nodes:
            node.program = ("-m", "tests.fleet.later_node", str(self._offset))

    def let_pass(self, seconds):
        self.some.hub.steer("/clock", {"advance": seconds})
        partial = self._offset.with_suffix(".new")
        partial.write_text(str(int(self._offset.read_text()) + seconds))
        partial.replace(self._offset)

    async def restart(self):
        """A node moves old counts to its history at the start, and otherwise by a timer that the test cannot move."""
        await together(lambda node: trio.to_thread.run_sync(node.kill), self.nodes)
        await self.some.start(*self.some.nodes)

    async def report(self, *records):
        for number, record in enumerate(records):
            await self.nodes[number % len(self.nodes)].report(record)

    async def wait_count(self, words, count):
        """Wait until every machine knows so many occurrences of the errors with these words in their title."""

        async def is_known():
            lists = [await node.errors() for node in self.nodes]
            return all(sum(row.total for row in rows if words in row.title) == count for rows in lists)

        await until(is_known, PATIENCE, look=0.3)

    async def file_until(self, is_done):
        async def file():
            await self.some.bundle()
            return is_done()

        await until(file, PATIENCE, look=0.5)

    async def file(self):
        """Run bundles until one has asked GitHub. After a jump of the clock, the nodes first catch up."""

        async def has_asked():
            return any(done.calls for done in (await self.some.bundle()).values())

        await until(has_asked, PATIENCE, look=0.5)

    def issues(self, words=""):
        return [each for each in self.shop.issues() if words in each["title"]]


async def database_goes_down(day, chat, callers):
    refusals = [
        raised(
            "OperationalError",
            REFUSED,
            "main",
            f"view_{chr(97 + n // 6)}{'uvwxyz'[n % 6]}",
            "query",
            service=SERVICES[n % 3],
        )
        for n in range(callers)
    ]
    keys = [raised("KeyError", key, "main", "total", source=f"row[{key}]") for key in ("'tax'", "'sum'")]
    critical = raised("LedgerError", "the books do not balance", "main", severity="critical", count=1)
    await day.report(*refusals, *keys, critical, price_bug("1.0"))
    await day.wait_count("", 3 * callers + 10)
    await day.file_until(lambda: len(day.issues()) >= 5)
    titles = [each["title"] for each in day.issues()]
    kinds = ["KeyError", "KeyError", "LedgerError", "Outage", "ZeroDivisionError"]
    assert sorted(title.partition(":")[0] for title in titles) == kinds
    assert len(set(titles)) == 5
    (outage,) = day.issues("Outage: no connection to db:5432")
    assert all(
        words in outage["body"]
        for words in (f"{3 * callers} times", f"**Errors:** {callers}", "shop.view", *SERVICES)
    )

    async def has_told():
        events = [event for _, note in chat.got for event in note["events"]]
        kinds = {event["kind"] for event in events if event["group"].startswith("c1-")}
        return kinds >= {"first", "filed"}

    await until(has_told, PATIENCE)


async def fix_is_rolled_out(day):
    (issue,) = day.issues("ZeroDivisionError")
    day.let_pass(HOUR)
    day.shop.act("close", issue["number"])
    day.let_pass(HOUR)
    await day.report(price_bug("1.0"))
    await day.wait_count("ZeroDivisionError", 6)
    await day.file()
    assert day.shop.issue(issue["number"])["state"] == "closed"
    await day.report(price_bug("1.1"))
    await day.file_until(lambda: day.shop.issue(issue["number"])["state"] == "open")


async def backup_fails_every_night(day):
    node = day.nodes[-1]
    script = node.directory / "backup.sh"
    script.write_text("#!/bin/sh\necho 'tar: /data: Cannot open' >&2\nexit 2\n")
    script.chmod(0o755)
    command = [sys.executable, "-m", "aggregator", "exec", "--", str(script)]
    environment = {**node.environment, "AGGREGATOR_SOCKET": str(node.socket)}
    environment["AGGREGATOR_SPOOL"] = str(node.spool)  # `exec` does not wait for a busy node
    for night in (1, 2, 3):
        assert not day.issues("backup.sh")
        if night > 1:
            day.let_pass(DAY)
            await day.restart()
        ran = await trio.to_thread.run_sync(lambda: forked.run(command, env=environment))
        assert ran.returncode == 2
        await day.wait_count("backup.sh", night)
        await day.file()
    await day.file_until(lambda: day.issues("backup.sh"))
    assert day.issues("backup.sh")[0]["body"].startswith("**3 times in 30 days**")


@pytest.mark.long
@pytest.mark.parametrize(("machines", "callers"), [(2, 9), pytest.param(4, 30, marks=pytest.mark.slow)])
async def test_bad_day_makes_one_issue_for_each_problem(tmp_path, machines, callers):
    """This is expensive because it founds its own fleet, and restarts the fleet for each night."""
    names = NAMES[:machines]
    with ExitStack() as reserved, started("--search-lag", "0") as hub, hook() as chat:
        founded = found(tmp_path / "f", reserved, names, window=900)
        settings = f'{SETTINGS}[notify]\ninterval = "1s"\n'
        async with fleet(founded, hub, tmp_path, *names, settings=settings, start=()) as some:
            day = Day(some, tmp_path)
            # One machine files and notifies. When clocks jump, several would each believe to be alone.
            day.nodes[0].environment["AGGREGATOR_NOTIFY_WEBHOOK"] = chat.url
            for node in day.nodes[1:]:
                node.environment["AGGREGATOR_FILING_ISSUES"] = "false"
            await some.start(*names)
            await some.linked()
            await database_goes_down(day, chat, callers)
            await fix_is_rolled_out(day)
            told = [line for line in chat.texts if "OperationalError" in line or "Outage: " in line]
            assert 2 <= len(told) <= 6, chat.texts
            await backup_fails_every_night(day)
            assert len(day.issues()) == 6

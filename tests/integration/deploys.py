"""A node on real tables whose programs fail in named releases, with its queries and commands."""

import hashlib

from aggregator.counts.tally import Seen
from aggregator.counts.writer import OVERFLOW_NAME
from aggregator.releases.local_runs import update_reports
from aggregator.state import Fact, FactKey, IssueState, kinds
from aggregator.state.closing import Closing
from aggregator.state.cover import CauseName
from aggregator.state.outages import PREFIX
from aggregator.state.runs import Program
from node.api.commands import Commands
from node.api.queries import Queries
from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.releases import ReleaseFilter
from tests.integration.counted import Counted
from tests.integration.view import ON, REPOSITORY, FakeView, examine
from tests.unit.factories import name


def number_of(error):
    return int(error.name[3:], 16)


class Deploys:
    def __init__(self, directory, clock):
        self.directory, self.clock, self.node = directory, clock, Counted(clock)
        self._programs, self._reports = {}, {}  # by machine

    async def start(self, settings=ON):
        self.view = FakeView(self.directory, settings, node=await self.node.start())
        self.queries, self.commands = Queries(self.view.services), Commands(self.view.services, examine)
        return self

    async def run(self, release, service="shop", environment="", machine="web"):
        """The machine announces this release in place of its previous one. An empty release only stops that one."""
        self.clock.time += 1
        await self._report_programs()
        now, programs = (
            self.clock.time,
            self._programs.setdefault(f"{service} {environment} {machine}", {}),
        )
        if release in programs and programs[release].is_running:
            return
        programs |= {key: each._replace(is_running=False) for key, each in programs.items()}
        programs[release] = Program(service, environment, release, now, now, is_running=True)
        await self._report_programs()

    async def _report_programs(self):
        for machine, programs in self._programs.items():
            programs |= {
                key: each._replace(last_seen=self.clock.time)
                for key, each in programs.items()
                if each.is_running
            }
            self._reports[machine] = update_reports(
                self._reports.get(machine, []), list(programs.values())
            )
            self.view.services.runs.record(self._reports[machine], machine)
        await self.view.services.runs.catch_up()

    async def fail(
        self, release, *errors, count=1, service="shop", title="", severity=1, waited=0, **more
    ):
        """The errors occur a second after the last ones, on this machine, so they may share its tallies."""
        self.clock.time += 1
        now = self.clock.time - waited
        seen = [
            Seen(
                name(each),
                name(each),
                title or f"Bug {each}",
                "",
                count,
                now,
                now,
                severity,
                service,
                release=release,
                **more,
            )
            for each in errors
        ]
        await self.node.counts.count(seen, {}, [])

    async def fail_together(self, release, cause, errors=range(10, 16), **more):
        """Enough errors for an outage have this cause. No samples exist here, so the cause gets its name directly."""
        digest = hashlib.sha256(cause.encode()).hexdigest()[:16]
        await self.fail(release, *errors, cause=digest, **more)
        named = CauseName(cause, int(self.clock.time))
        await self.node.state.decide(*kinds.CAUSE.change(PREFIX + digest, value=named))
        await self.queries.releases(ReleaseFilter())  # A real node looks for outages every few seconds.
        return PREFIX + digest

    async def overflow(self):
        """The node has had no room for an error."""
        self.clock.time += 1
        now = self.clock.time
        await self.node.counts.count(
            [Seen(OVERFLOW_NAME, OVERFLOW_NAME, "Overflow", "", 1, now, now, 1)], {}, []
        )

    async def wait(self, seconds):
        self.clock.time += seconds
        await self.node.expire()
        await self._report_programs()

    async def decide(self, action, *errors, **more):
        self.clock.time += 1
        first, *further = map(name, errors)
        if action == "merge":
            more["other"] = further.pop()
        await self.commands.decide(
            DecisionRequest(action=action, subject=first, further=further, **more), "ann"
        )

    async def file(self, error, age=0):
        fact = Fact(IssueState.FILED, self.clock.time - age, error)
        await self.node.state.put_fact(FactKey(REPOSITORY, name(error)), fact)

    async def close(self, error, meaning="fixed", **more):
        closing = Closing(
            error, f"{REPOSITORY}#{error}", int(self.clock.time), "completed", meaning, **more
        )
        await self.node.state.decide(*kinds.CLOSING.change(name(error), REPOSITORY, value=closing))

    async def judge(self, release, **wanted):
        return await self.queries.release(release, ReleaseFilter(**wanted))

    async def groups(self, release, **wanted):
        """The numbers of the errors in each group that has any."""
        [found] = (await self.judge(release, **wanted)).services
        groups = {
            each: getattr(found, each).errors
            for each in ("new", "returned", "rising", "known", "not_seen")
        }
        return {each: sorted(map(number_of, errors)) for each, errors in groups.items() if errors}

    async def listed(self, **wanted):
        rows = (await self.queries.releases(ReleaseFilter(**wanted))).releases
        return [(row.name, row.new, row.returned) for row in rows]

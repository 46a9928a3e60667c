"""The shared record of the releases that run. Any full node writes it. Times are Unix seconds.

A *run* is a period in which a machine has a process of a release without a gap. The fleet keeps no list of machines.
Instead, each release has the latest run of one machine, its *witness*. `releases/witnesses.py` chooses that machine.
"""

from collections.abc import Awaitable, Callable, Iterable
from typing import Annotated, NamedTuple

import msgspec

from aggregator.counts.tally import Name
from aggregator.state.check_ins import Seconds

LOOK_SECONDS = 5.0  # A node looks at the programs of its machine this often.
KEPT_RELEASES = 24  # With the longest names, these just fit into the 4 KiB of a decision.
WITNESS_CHARS = 8
YOUNG_SECONDS = 900  # Nodes report a run every minute until it has this age.
YOUNG_LEASE = 180  # A young run ends after this silence, because its node may have been killed with it.
LEASE = 1_800  # An older run ends after this silence. An idle light node calls every 15 minutes.
BRIEF_RUNS = 10  # After this many brief runs in a row, the fleet no longer records every start.


class Program(NamedTuple):
    """The processes on this machine that have announced the same names. The names are as they are counted."""

    service: str
    environment: str
    release: str  # A program without a release is not shared with the fleet.
    since: float  # Its latest run began at this time.
    last_seen: float  # The node last saw it running at this time, or else this equals `since`.
    is_running: bool


ListPrograms = Callable[[], Awaitable[list[Program]]]


class RunReport(msgspec.Struct, frozen=True, array_like=True):
    """One machine's report about one release."""

    service: Name
    environment: Name
    release: Name
    first_start: Seconds
    since: Seconds
    last_seen: Seconds
    is_running: bool
    previous: Name = ""  # The machine ran this release last before `first_start`.
    previous_seen: Seconds = 0

    @property
    def names(self) -> tuple[str, str, str]:
        return self.service, self.environment, self.release

    @property
    def is_young(self) -> bool:
        return self.is_running and self.last_seen - self.since < YOUNG_SECONDS


class WitnessedRun(msgspec.Struct, frozen=True, array_like=True, order=True):
    """The last report of a witness. If two versions meet, the greater one wins."""

    last_seen: Seconds
    since: Seconds
    lease: Seconds  # The report is valid for this long. It is 0 if the run has ended.
    witness: Annotated[str, msgspec.Meta(max_length=WITNESS_CHARS)]  # the end of a peer id
    brief_runs: int = 0  # This many recorded runs in a row have been brief, including this one.
    follows_silence: bool = False  # The previous witness vanished without reporting a stop.
    is_restart: bool = False  # It followed a long run without a pause, or followed such a restart.


class StartedRelease(msgspec.Struct, frozen=True, array_like=True):
    name: Name
    first_start: Seconds
    replaces: Name  # It is empty if no earlier release has announced itself.
    run: WitnessedRun

    def is_running(self, now: float) -> bool:
        return self.run.lease > 0 and now < self.run.last_seen + self.run.lease

    @property
    def is_intermittent(self) -> bool:
        """Whether it is a frequent job or in a crash loop. Its last start may then be 20 minutes out of date."""
        return self.run.brief_runs >= BRIEF_RUNS

    def has_restarted_within(self, seconds: float, now: float) -> bool:
        """Once a node has vanished with this release, only the reported part of the next run is trusted."""
        end = self.run.last_seen if self.run.follows_silence else now
        return seconds > 0 and self.run.since > max(self.first_start, end - seconds)


class ServiceRuns(msgspec.Struct, frozen=True):
    """The recent releases of a service in one environment, in the order of their first starts."""

    service: Name
    environment: Name
    releases: tuple[StartedRelease, ...] = ()

    @property
    def last_seen(self) -> int:
        return max((each.run.last_seen for each in self.releases), default=0)

    def find(self, name: str) -> StartedRelease | None:
        return next((each for each in self.releases if each.name == name), None)


def join_releases(runs: ServiceRuns, releases: Iterable[StartedRelease]) -> ServiceRuns:
    """The earliest start and the latest report win. A release that still runs outlasts newer ones that have ended."""
    joined = {each.name: each for each in runs.releases}
    for new in releases:
        old = joined.get(new.name, new)
        start = min((old.first_start, old.replaces), (new.first_start, new.replaces))
        joined[new.name] = StartedRelease(new.name, *start, max(old.run, new.run))
    ordered = sorted(joined.values(), key=lambda each: (each.first_start, each.name))
    recent = max((each.run.last_seen for each in ordered), default=0) - LEASE
    evicted = sorted(ordered, key=lambda each: each.run.last_seen > recent)[:-KEPT_RELEASES]
    kept = tuple(each for each in ordered if each not in evicted)
    return ServiceRuns(runs.service, runs.environment, kept)

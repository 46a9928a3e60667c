"""Where the releases of a service have announced themselves, and whether they still run.

A check without an environment does not say which deploy it means, and a release that runs in staging must not hide a
canary that has died in production. So the release is expected in production. If no environment has such a name, it is
expected in every environment that the deploy may concern.

A release that replaces a server must run, whereas a batch job's next run may be hours away. No program says which of
the two it is, so the runs of the service's other releases have to tell.
"""

from collections.abc import Container, Iterator, Sequence
from enum import StrEnum
from typing import NamedTuple

from aggregator.base.times import DAY, HOUR
from aggregator.counts.release_names import read_release
from aggregator.counts.sightings import Sighting
from aggregator.knowledge.deploys.release_order import Release, ReleaseOrder
from aggregator.state.runs import LEASE, ServiceRuns, StartedRelease

IN_USE = DAY  # An environment is in use for this long after a release last ran there.
PAUSE = 1_800  # A deploy may stop a server this many seconds before it starts the next release.
SETTLING = 10  # A run that follows a brief run counts once it has lasted this many seconds.


class RunState(StrEnum):
    """If the state of a release differs between environments, the first of these states describes the release."""

    RUNNING = "running"
    RESTARTED = "restarted"  # It runs, but began anew in the second half of a wait.
    INTERMITTENT = "intermittent"
    STOPPED = "stopped"
    UNKNOWN = "unknown"  # It has not announced itself.


class Deployment(NamedTuple):
    """One release in one environment."""

    started: StartedRelease
    runs: ServiceRuns

    def read_state(self, now: float, waited: float = 0.0) -> RunState:
        if self.started.is_running(now):
            has_restarted = self.started.has_restarted_within(waited / 2, now)
            return RunState.RESTARTED if has_restarted else RunState.RUNNING
        if self.started.is_intermittent and now < self.started.run.last_seen + LEASE:
            return RunState.INTERMITTENT
        return RunState.STOPPED

    def is_settling(self, now: float, waited: float) -> bool:
        """Whether a brief run has just ended. It may have been a migration, or part of a crash loop."""
        run = self.started.run
        if self.started.is_running(now):
            return run.brief_runs > 1 and now - run.since < max(SETTLING, waited / 2)
        return run.brief_runs > 0 and now - run.last_seen < 2 * SETTLING

    def is_in_use(self, now: float) -> bool:
        """Outside production, a brief run that has ended was probably a test or a one-off command."""
        run = self.started.run
        if run.last_seen < now - IN_USE:
            return False
        return (
            _is_production(self.runs.environment) or self.started.is_running(now) or not run.brief_runs
        )

    def is_superseded(self, now: float) -> bool:
        """Whether a newer release runs in its environment."""
        newer = (each for each in self.runs.releases if each.first_start > self.started.first_start)
        return any(each.is_running(now) for each in newer)

    def is_replaced(self, now: float) -> bool:
        """Whether a newer release took over from it. A canary that died beside the stable release is not replaced."""
        own = self.started
        for newer in self.runs.releases:
            has_outlasted = newer.is_running(now) or newer.run.last_seen > own.run.last_seen
            if newer == own or newer.first_start < own.first_start or not has_outlasted:
                continue
            ran_until_then = not own.run.brief_runs and own.run.last_seen >= newer.first_start - PAUSE
            if ran_until_then or own.name in Deployment(newer, self.runs).list_replaced():
                return True
        return False

    def is_server(self, deployed_at: float, now: float) -> bool:
        """Whether it still runs, ran until the deploy, or ran for longer than most batch jobs do."""
        run = self.started.run
        if self.started.is_running(now):
            return not self.started.is_intermittent
        length, ran_until_deploy = run.last_seen - run.since, run.last_seen >= deployed_at - PAUSE
        if run.is_restart and ran_until_deploy and not self.started.is_intermittent:
            return True
        if run.brief_runs:
            return False
        has_run_before = run.since > self.started.first_start + PAUSE
        if not has_run_before:
            return ran_until_deploy or length >= HOUR
        # A job starts again and again. An hourly job has often just ended, and a nightly job may take hours.
        return length >= (HOUR if ran_until_deploy else DAY / 2)

    def list_replaced(self) -> Iterator[str]:
        """The release that it replaced, then the release that this one replaced, and so on."""
        replaced = {each.name: each.replaces for each in self.runs.releases}
        name = self.started.name
        while name := replaced.pop(name, ""):
            yield name


class Deployments:
    """The announcements of one service. An empty `environment` selects all environments."""

    def __init__(self, runs: Sequence[ServiceRuns], environment: str, now: float) -> None:
        self._now = now
        every = [Deployment(started, each) for each in runs for started in each.releases]
        self.everywhere = sorted(every, key=lambda each: each.started.first_start)
        self._selected = [each for each in self.everywhere if environment in ("", each.runs.environment)]
        self._by_key: dict[str, list[Deployment]] = {}
        for each in sorted(self._selected, key=lambda each: _is_production(each.runs.environment)):
            self._by_key.setdefault(read_release(each.started.name).key, []).append(each)

    def find(self, release: Release) -> list[Deployment]:
        """The deployments of a release, in the order of their first starts, but with production last."""
        return self._by_key.get(release.key, [])

    def find_named(self, name: str) -> list[Deployment]:
        """Like `find`. `exec` may announce `2.5.0` while the SDK of its program reports `2.5.0+41`."""
        release = read_release(name)
        return self._by_key.get(release.key) or self._by_key.get(release.bare_version, [])

    def find_announced(self, release: Release, order: ReleaseOrder) -> Release:
        """The announced spelling of a release, such as `2.5.0` for an SDK's `2.5.0+41`, or else the release itself."""
        if self.find(release):
            return release
        alone = ReleaseOrder([Sighting(release.service, release.name, release.first, release.last)])
        names = (each.started.name for each in reversed(self._selected))
        return next(filter(None, (order.find(name) for name in names if alone.select(name))), release)

    def must_run(self, release: Release | None, order: ReleaseOrder, waited: float) -> bool:
        """Whether a release replaces a server, and has not been replaced itself. None stands for an unseen release."""
        own = self.find(release) if release else []
        others = [each for each in self._selected if each not in own]
        # In a new or mistyped environment, the other environments show what kind of program the service is.
        others = _prefer_production(others or [each for each in self.everywhere if each not in own])
        own = _prefer_production(own)
        if release and self._is_replaced(release, own, others):
            return False
        deployed_at = min([self._now - waited, *(each.started.run.since for each in own[-1:])])
        periods = [(each.started.first_start, each.started.run.last_seen) for each in others]
        periods += [(each.first, each.last) for each in order.releases if each != release]
        servers = (each for each in others if each.is_server(deployed_at, self._now))
        return any(not _has_gone_on(periods, each.started.run.last_seen) for each in servers)

    def _is_replaced(self, release: Release, own: list[Deployment], others: list[Deployment]) -> bool:
        """A release that only staging has replaced may be on its way to production, so `others` must be newer, too."""
        own = own or [
            each for each in self.everywhere if read_release(each.started.name).key == release.key
        ]
        has_successor = any(each.started.first_start >= release.first for each in others)
        return has_successor and all(each.is_replaced(self._now) for each in own)

    def find_last_seen(self, release: Release) -> float:
        """The last time at which a release is known to have run or failed."""
        if self.read_state(release) is RunState.RUNNING:
            return self._now
        return max([release.last, *(each.started.run.last_seen for each in self.find(release))])

    def choose_listed(self, order: ReleaseOrder, start: float, most: int) -> list[Release]:
        """The releases that were seen since `start`, the newest first. Newer ones do not displace a running release."""
        recent = [each for each in reversed(order.releases) if self.find_last_seen(each) >= start]
        older = sorted(recent[1:], key=lambda each: self.read_state(each) is not RunState.RUNNING)
        chosen = {*recent[:1], *older[: most - 1]}
        return [each for each in recent if each in chosen]

    def select_aliases(self, order: ReleaseOrder, name: str) -> list[Release]:
        """`exec` may announce `2.5.0` while the SDK of its program reports `2.5.0+41`. Those errors must count."""
        selected = order.select(name)
        if not selected or not all(map(self.has_only_started, selected)):
            return []
        announced = {read_release(each.started.name).key for each in self.everywhere}
        others = ReleaseOrder(
            Sighting(each.service, each.name, each.first, each.last)
            for each in order.releases
            if each.key not in announced and each.first >= selected[0].first
        )
        return others.select(name)

    def has_only_started(self, release: Release) -> bool:
        """Whether the last sighting of a release is a first start rather than an error."""
        return any(each.started.first_start == release.last for each in self.everywhere)

    def read_state(self, release: Release) -> RunState:
        return self._combine(self.find(release))

    def is_settling(self, release: Release, environments: Container[str], waited: float) -> bool:
        own = (each for each in self.find(release) if each.runs.environment in environments)
        return any(each.is_settling(self._now, waited) for each in own)

    def list_running_environments(self, release: Release) -> list[str]:
        running = (each for each in self.find(release) if each.started.is_running(self._now))
        return sorted({each.runs.environment for each in running} - {""})

    def read_expected_states(
        self, release: Release, against: Release | None, waited: float
    ) -> dict[str, RunState]:
        """The state of a release in each environment where it should run. It is empty if it has started nowhere.

        `against` is the baseline that the user has named, which shows the environments that the deploy concerns.
        """
        own = self.find(release)
        if not own:
            return {}
        expected = self._list_in_use(self.find(against) if against else [])
        expected = expected or self._list_in_use(self._selected)
        *earlier, latest = own
        expected -= {each.runs.environment for each in earlier if each.is_superseded(self._now)}
        expected.add(latest.runs.environment)
        expected = set(filter(_is_production, expected)) or expected
        return {
            name: self._combine([each for each in own if each.runs.environment == name], waited)
            for name in sorted(expected)
        }

    def _list_in_use(self, deployments: Sequence[Deployment]) -> set[str]:
        return {each.runs.environment for each in deployments if each.is_in_use(self._now)}

    def _combine(self, deployments: Sequence[Deployment], waited: float = 0.0) -> RunState:
        states = {each.read_state(self._now, waited) for each in deployments}
        return next((each for each in RunState if each in states), RunState.UNKNOWN)


def _has_gone_on(periods: Sequence[tuple[float, float]], stopped_at: float) -> bool:
    """Whether a service has worked for a day without its server, so it has become a job or no longer announces itself.

    Each period has the first and last sign of a release. A few failed attempts to deploy span less than a day.
    """
    later = [(max(first, stopped_at), last) for first, last in periods if last > stopped_at + PAUSE]
    return bool(later) and max(last for _, last in later) - min(first for first, _ in later) > DAY


def _prefer_production(deployments: list[Deployment]) -> list[Deployment]:
    return [each for each in deployments if _is_production(each.runs.environment)] or deployments


def _is_production(environment: str) -> bool:
    return environment.casefold().startswith("prod")

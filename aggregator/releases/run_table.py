"""A full node's working copy of the decisions `runs`. It takes reports at once, and is written in batches.

If two nodes write at once, one decision replaces the other. So a node joins each arriving decision with its own
changes, and writes again if the decision lacks one of them.
"""

from collections.abc import Iterable, Sequence
from hashlib import blake2b

from aggregator.base.times import DAY
from aggregator.releases.witnesses import describe_run, with_report, with_run
from aggregator.state.runs import (
    LEASE,
    WITNESS_CHARS,
    YOUNG_LEASE,
    RunReport,
    ServiceRuns,
    StartedRelease,
    WitnessedRun,
    join_releases,
)

MOST_SERVICES = 1_000  # A service counts once for each of its environments.
RACE_SECONDS = 10  # Changes within this time count as concurrent.

_Key = tuple[str, str]  # service and environment


class RunTable:
    def __init__(self) -> None:
        self.refused = 0  # This many reports found no room.
        self._stored: dict[str, ServiceRuns] = {}  # by subject
        self._changed: dict[str, ServiceRuns] = {}  # These have this node's changes, by subject.
        self._subjects: dict[_Key, str] = {}
        # Each release has the last report of a machine that runs it and is not its witness.
        self._standbys: dict[tuple[str, str, str], WitnessedRun] = {}

    def on_stored(self, subject: str, runs: ServiceRuns) -> None:
        self._assign(subject, _key_of(runs))
        self._stored[subject] = runs
        if own := self._changed.get(subject):
            missing = [each for each in own.releases if not _is_redundant(each, runs.find(each.name))]
            self._changed[subject] = join_releases(runs, missing)

    def list_unwritten(self) -> dict[str, ServiceRuns]:
        return {name: runs for name, runs in self._changed.items() if runs != self._stored.get(name)}

    def expire(self, now: int) -> None:
        self._standbys = {
            names: run for names, run in self._standbys.items() if now < run.last_seen + run.lease
        }

    def record(self, reports: Sequence[RunReport], peer: str, now: int) -> bool:
        """Take the reports of one machine. Returns whether it is the witness of a release."""
        machine, is_witness = peer[-WITNESS_CHARS:], False
        for report in reports:
            subject = self._find_subject(_key_of(report), now)
            if subject is None:
                self.refused += 1
                continue
            old = self._read(subject) or ServiceRuns(*_key_of(report))
            new = (
                self._hand_over(old, report, machine)
                if _was_just_replaced(report, reports, now)
                else old
            )
            new = with_report(new, report, machine, now)
            if new != old:
                self._changed[subject] = new
            if release := new.find(report.release):
                is_witness |= release.run.witness == machine
                self._note_standby(report, describe_run(report, machine, now), release.run)
        return is_witness

    def _hand_over(self, runs: ServiceRuns, report: RunReport, machine: str) -> ServiceRuns:
        """If a deploy reaches the witness first, the old release must not seem ended until another machine calls.

        The standby may have stopped since its report. So it does not take over from a witness whose program died.
        """
        release, standby = runs.find(report.release), self._standbys.get(report.names)
        if not release or not release.run.lease or release.run.witness != machine:
            return runs
        if not standby or standby.witness == machine:
            return runs
        return with_run(runs, release, self._standbys.pop(report.names))

    def _note_standby(self, report: RunReport, run: WitnessedRun, witnessed: WitnessedRun) -> None:
        standby = self._standbys.get(report.names)
        if run.lease and run.witness != witnessed.witness:
            self._standbys[report.names] = run
        elif standby and standby.witness == run.witness:
            del self._standbys[report.names]

    def _read(self, subject: str) -> ServiceRuns | None:
        return self._changed.get(subject) or self._stored.get(subject)

    def _find_subject(self, key: _Key, now: int) -> str | None:
        """Decisions are never deleted, so at the limit a new service takes over the decision of an idle one."""
        if subject := self._subjects.get(key):
            return subject
        subject = blake2b("\0".join(key).encode(), digest_size=8).hexdigest()
        if len(self._subjects) >= MOST_SERVICES or self._read(subject):
            every = self._stored | self._changed
            subject = min(every, key=lambda each: (every[each].last_seen, each))
            # Machines report an ended release for a day, which would bring it back.
            if every[subject].last_seen > now - DAY - LEASE:
                return None
        self._assign(subject, key)
        return subject

    def _assign(self, subject: str, key: _Key) -> None:
        former = self._read(subject)
        if former and _key_of(former) != key:
            self._subjects.pop(_key_of(former), None)
            self._stored.pop(subject, None)
            self._changed.pop(subject, None)
        self._subjects[key] = subject


def _was_just_replaced(report: RunReport, reports: Iterable[RunReport], now: int) -> bool:
    if report.is_running or report.last_seen < now - YOUNG_LEASE:
        return False
    return any(_key_of(each) == _key_of(report) and each.first_start > report.since for each in reports)


def _is_redundant(own: StartedRelease, stored: StartedRelease | None) -> bool:
    """During a deploy, several full nodes choose a witness at once. Any of these witnesses will do."""
    if stored is None or own.first_start < stored.first_start - RACE_SECONDS:
        return False
    is_rival = own.run.witness != stored.run.witness and bool(own.run.lease and stored.run.lease)
    return is_rival and own.run.last_seen <= stored.run.last_seen + RACE_SECONDS


def _key_of(named: ServiceRuns | RunReport) -> _Key:
    return named.service, named.environment

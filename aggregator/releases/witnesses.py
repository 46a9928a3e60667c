"""Decides which reports of machines change the shared record of a release.

Writing every report would cost 10,000 writes for a deploy to 10,000 machines. So only the reports of one machine, the
witness, are written. Another machine takes over when the witness stops the release or falls silent.

A job that runs every minute would still cause two writes a minute. So after several brief runs, a start is recorded
only now and then, or once its run has lasted. A stop is always recorded, because a deploy check relies on it.
"""

from msgspec.structs import replace

from aggregator.state.runs import (
    BRIEF_RUNS,
    LEASE,
    YOUNG_LEASE,
    RunReport,
    ServiceRuns,
    StartedRelease,
    WitnessedRun,
    join_releases,
)

BRIEF_SECONDS = 120  # A shorter run is brief.
SAMPLE_SECONDS = 1_200  # One start of an intermittent release is recorded in this time.
RENEWALS = {YOUNG_LEASE: 50, LEASE: 600}  # A report with this lease is renewed after so many seconds.
OVERDUE = 2 / 3  # Another machine may take over after this share of the lease.
DEPLOY_SECONDS = 600  # A machine may run neither the old nor the new release for this long.


def with_report(runs: ServiceRuns, report: RunReport, machine: str, now: int) -> ServiceRuns:
    """Return `runs` itself if the report is not worth a write."""
    new, release = describe_run(report, machine, now), runs.find(report.release)
    if release is None:
        first = StartedRelease(report.release, report.first_start, _find_replaced(runs, report), new)
        return join_releases(runs, [first])
    chosen = _choose_run(release, new, now)
    return with_run(runs, release, chosen) if chosen else runs


def with_run(runs: ServiceRuns, release: StartedRelease, run: WitnessedRun) -> ServiceRuns:
    """The new run must win on every node, even within one second or with a slow clock."""
    run = replace(run, last_seen=max(run.last_seen, release.run.last_seen + 1))
    return join_releases(runs, [replace(release, run=run)])


def describe_run(report: RunReport, machine: str, now: int) -> WitnessedRun:
    """A lease begins at `now`, because the clock of the machine may be wrong."""
    brief_runs = int(report.last_seen - report.since < BRIEF_SECONDS)
    if not report.is_running:
        return WitnessedRun(min(report.last_seen, now), report.since, 0, machine, brief_runs)
    lease = YOUNG_LEASE if report.is_young else LEASE
    return WitnessedRun(now, report.since, lease, machine, brief_runs)


def _choose_run(release: StartedRelease, new: WitnessedRun, now: int) -> WitnessedRun | None:
    old = release.run
    if (new.witness, new.since) == (old.witness, old.since):
        return _continue_run(old, new)
    has_witness_restarted = old.lease > 0 and new.witness == old.witness
    if not has_witness_restarted and not _may_take_over(release, new, now):
        return None
    if release.is_intermittent and new.brief_runs and new.since < old.since + SAMPLE_SECONDS:
        return replace(old, last_seen=now, lease=0) if has_witness_restarted else None
    brief_runs = min(old.brief_runs + 1, BRIEF_RUNS) if new.brief_runs else 0
    follows_silence = old.lease > 0 and not has_witness_restarted
    had_no_pause = has_witness_restarted or new.since < old.last_seen + BRIEF_SECONDS
    was_long = not old.brief_runs or (old.is_restart and not release.is_intermittent)
    return replace(
        new, brief_runs=brief_runs, follows_silence=follows_silence, is_restart=had_no_pause and was_long
    )


def _continue_run(old: WitnessedRun, new: WitnessedRun) -> WitnessedRun | None:
    is_due = new.lease > 0 and new.last_seen >= old.last_seen + RENEWALS[new.lease]
    if new.lease == old.lease and not is_due:
        return None
    brief_runs = old.brief_runs if new.brief_runs else 0
    return replace(
        new, brief_runs=brief_runs, follows_silence=old.follows_silence, is_restart=old.is_restart
    )


def _may_take_over(release: StartedRelease, new: WitnessedRun, now: int) -> bool:
    old = release.run
    if new.lease:
        return not old.lease or now >= old.last_seen + OVERDUE * old.lease
    # A job may start and end between two reports.
    pause = RENEWALS[YOUNG_LEASE if new.brief_runs else LEASE]
    return not release.is_running(now) and new.last_seen >= old.last_seen + pause


def _find_replaced(runs: ServiceRuns, report: RunReport) -> str:
    """A machine that has been idle may have run only a failed canary, so the rest of the fleet knows better."""
    start = report.first_start
    if report.previous and report.previous_seen >= start - DEPLOY_SECONDS:
        return report.previous
    earlier = [each for each in runs.releases if each.first_start <= start]
    if running := [each for each in earlier if each.is_running(start)]:
        return running[-1].name
    ends = [(each.run.last_seen, each.name) for each in earlier]
    _, last_to_end = max([(report.previous_seen, report.previous), *ends])
    return last_to_end

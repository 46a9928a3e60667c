"""One reason outside the repository is one error, however many workflows it fails.

An outage is a `CiError` of no workflow, so it is filed, muted and announced like any other. It exists from the first
failure with its reason, but stays `fixed` and uncounted until a third workflow begins to fail. Then it takes over the
failures, and the errors of the workflows do not see them. Taking in an attempt twice changes nothing.
"""

from functools import lru_cache

from msgspec.structs import replace

from aggregator.base.times import HOUR
from aggregator.ci.logs.outside import BILLING, RUNNERS, Outside
from aggregator.ci.logs.record import fingerprint_of
from aggregator.ci.runs import COMMIT_CHARS, EDITING_EVENTS, Run
from aggregator.ci.states.flaky import EVENT_BYTES, add_runners
from aggregator.ci.states.health import mark_flaky
from aggregator.ci.states.tracker import Examined, Found, Tracker
from aggregator.counts.tally import clip
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_public
from aggregator.signature import sign
from aggregator.state.ci import HIT_CHARS, CiError, CiOutage, Hit, Occurrence

TOGETHER = 30  # seconds between the starts of the runs of one push
ENOUGH = 3  # workflows
NO_WORKFLOW = "outage"  # The status line of an outage's issue stores this word as its workflow.
# These keep an outage within the size of one decision.
ONSETS, HITS, ATTEMPTS, NAME_BYTES, SOURCE_BYTES = 4, 25, 60, 36, 100

_HOST_ADVICE = "Check the status of this host, and whether it limits your requests."
_ADVICE = {
    BILLING: "The job was not started. An owner of the account must raise its limit or correct its payment.",
    RUNNERS: "The page of the run says why. Check the account's spending limit and the status of GitHub.",
}


class OutageFilter:
    """Passes the attempts of one poll to a tracker, without the failures of outages.

    Nothing is filed during a poll. So when an outage begins, the poll's attempts are taken in again from the state
    before them, and its first two workflows get no issue of their own.
    """

    def __init__(self, tracker: Tracker) -> None:
        self._tracker = tracker
        self._before = tracker.errors, tracker.summaries
        self._taken: list[tuple[Examined, bool]] = []  # since the first failure with an outside reason

    def add(self, examined: Examined, found: list[Found], *, is_first: bool = False) -> None:
        """Appends the failed jobs to `found`, and may replace those of this poll."""
        tracker = self._tracker
        if not self._taken:
            self._before = dict(tracker.errors), dict(tracker.summaries)
        found += examined.found
        waiting = [(examined, is_first)]
        if self._note_onsets(examined):
            outages = {group: each for group, each in tracker.errors.items() if each.outage}
            tracker.errors, tracker.summaries = self._before[0] | outages, dict(self._before[1])
            waiting, self._taken = self._taken + waiting, []
        for each, first in waiting:
            rest = self._take_over(each, found)
            before = dict(tracker.errors)
            tracker.add(rest, is_first=first)
            self._excuse(each.attempt.run, before)
            for attempt in filter(None, (each.attempt, each.later)):
                tracker.errors = {
                    group: _add_green(error, attempt.run) for group, error in tracker.errors.items()
                }
            if self._taken or any(failed.outside for failed in each.found):
                self._taken.append((rest, first))

    def _excuse(self, run: Run, before: dict[str, CiError]) -> None:
        """A commit that passes after an outage shows no flakiness."""
        errors, summaries = self._tracker.errors, self._tracker.summaries
        for outage in before.values():
            hits = outage.outage.hits if outage.outage else ()
            began = next((each.at for each in hits if run.workflow.startswith(each.workflow)), None)
            if began is None:
                continue
            for group, old in before.items():
                if old.since == began and errors[group].phase == "flaky" and not old.was_flaky:
                    errors[group] = replace(errors[group], phase="fixed", flaky_by="")
            if summary := summaries.get(run.workflow):
                numbers = {each.number for each in summary.results if began <= each.ended <= outage.last}
                if _has_counted(outage, replace(run, attempt=1)) or any(
                    each.run == run.id for each in hits
                ):
                    numbers.add(run.number)
                summaries[run.workflow] = mark_flaky(summary, numbers, is_flaky=False)

    def _note_onsets(self, examined: Examined) -> bool:
        """Returns whether an outage has begun."""
        run, errors, has_begun = examined.attempt.run, self._tracker.errors, False
        for each in examined.found:
            if not each.outside:
                continue
            group = _group_of(run.repository, each.outside.source)
            error = end_if_over(errors.get(group) or _new_outage(run, each.outside), run.ended)
            if _ended_too_soon(error, run):
                error = replace(error, phase="broken", turn=error.turn + 1, green_run=0)
            elif not error.is_open and _begins(errors.get(each.group), run):
                error = _add_onset(error, run)
                has_begun |= error.is_open
            errors[group] = error
        return has_begun

    def _take_over(self, examined: Examined, found: list[Found]) -> Examined:
        """Count the failures of outages, each job once. Returns the attempt without them."""
        run, errors = examined.attempt.run, self._tracker.errors
        pairs = list(zip(examined.failures, examined.found, strict=True))
        moved, jobs = set[str](), dict[tuple[str, int], Found]()
        for failure, each in pairs:
            if not each.outside:
                continue
            group = _group_of(run.repository, each.outside.source)
            if _covers(errors[group], errors.get(each.group), run):
                if not _has_counted(errors[group], run):
                    runners = (
                        job.job.runner for job, other in pairs if _has_source(other, each.outside)
                    )
                    errors[group] = add_runners(_add_failure(errors[group], run), runners)
                record = _rename(each.record, run.repository, each.outside)
                jobs.setdefault((group, failure.id), Found(each.key, group, record))
                moved.add(each.key)
        if not moved:
            return examined
        found[:] = [*(each for each in found if each.key not in moved), *jobs.values()]
        return examined._replace(
            failures=[failure for failure, each in pairs if each.key not in moved],
            found=[each for each in examined.found if each.key not in moved],
        )


def end_if_over(error: CiError, now: int) -> CiError:
    """An outage ends after a quiet hour and a green run."""
    if error.outage and error.is_open and error.green_run and now - error.last >= HOUR:
        return replace(error, phase="fixed", turn=error.turn + 1)
    return error


def _ended_too_soon(error: CiError, failed: Run) -> bool:
    """Nobody pushed for an hour. Of the runs that began then, one that needs no host was the first to end."""
    if not error.outage or error.is_open or not error.green_run:
        return False
    return failed.ended > error.last and failed.started <= error.outage.green_at + TOGETHER


def _new_outage(run: Run, outside: Outside) -> CiError:
    """It is on no branch. So no release looks for a fix, or for its workflow file."""
    outage = CiOutage(clip(redact_public(outside.source), SOURCE_BYTES))
    return CiError(run.repository, NO_WORKFLOW, on_default=False, outage=outage)


def _begins(own: CiError | None, run: Run) -> bool:
    """`own`: the error that the failure has without an outage."""
    if own and own.has_occurred_in(run.position):  # the run is read again
        return own.since == run.ended
    return not own or own.phase != "broken"


def _add_onset(error: CiError, run: Run) -> CiError:
    outage, new = error.outage, _hit_of(run)
    if not outage or run.ended <= error.last:
        return error
    if any(each.workflow == new.workflow and each.at >= new.at for each in outage.onsets):
        return error
    onsets = sorted({each.workflow: each for each in sorted([*outage.onsets, new])}.values())
    for first in onsets:
        hits = tuple(each for each in onsets if 0 <= each.at - first.at <= HOUR)
        if len(hits) >= ENOUGH or outage.source == BILLING:
            outage = CiOutage(outage.source, hits=hits, attempts=outage.attempts)
            error = replace(error, since=first.at, last=hits[-1].at, green_run=0, outage=outage)
            return replace(error, phase="broken", turn=error.turn + 1)
    return replace(error, outage=replace(outage, onsets=tuple(onsets[-ONSETS:])))


def _covers(error: CiError, own: CiError | None, run: Run) -> bool:
    if own and own.has_occurred_in(run.position):
        return False
    if _has_counted(error, run):
        return True
    if own and own.phase == "broken" and own.since < error.since:  # it must not keep the outage open
        return False
    # Runs are read in the order of their beginning, so a later one may have ended before the first three.
    return error.since - HOUR <= run.ended and (error.is_open or run.ended <= error.last)


def _has_source(found: Found, outside: Outside) -> bool:
    return found.outside is not None and found.outside.source == outside.source


def _has_counted(error: CiError, run: Run) -> bool:
    attempts = error.outage.attempts if error.outage else ()
    is_forgotten = len(attempts) == ATTEMPTS and _mark_of(run) < attempts[0] and run.ended <= error.last
    return is_forgotten or _mark_of(run) in attempts


def _add_failure(error: CiError, run: Run) -> CiError:
    outage, new = error.outage, _hit_of(run)
    if not outage or _has_counted(error, run):
        return error
    is_listed = any(each.workflow == new.workflow for each in outage.hits)
    hits = outage.hits if is_listed else (*outage.hits, new)
    outage = replace(
        outage,
        hits=hits[:HITS],
        has_more=outage.has_more or len(hits) > HITS,
        attempts=tuple(sorted([*outage.attempts, _mark_of(run)])[-ATTEMPTS:]),
    )
    latest = Occurrence(run.position, run.commit[:COMMIT_CHARS], ())
    return replace(
        error,
        outage=outage,
        count=error.count + 1,
        last=max(error.last, run.ended),
        occurrences=(max([*error.occurrences, latest], key=lambda each: each.position.started),),
        event=clip(run.event, EVENT_BYTES),
        # A workflow is new only once, so that edit cannot start runs without end.
        quiet=0 if run.event in EDITING_EVENTS or outage.hits[-1] is new else error.quiet + 1,
        site=run.site,
        run=run.id,
        green_run=0 if error.is_open and outage.green_at <= run.ended else error.green_run,
    )


def _add_green(error: CiError, run: Run) -> CiError:
    """A run that began together with the failed ones shows only that it does not need the host."""
    if not (error.outage and error.is_open and run.is_green) or run.is_ignored:
        return error
    began_later = all(run.started > each.position.started for each in error.occurrences)
    is_later = run.started >= error.last or (began_later and run.ended >= error.last)
    if not is_later or (error.green_run and run.started <= error.outage.green_at):
        return error
    return replace(error, green_run=run.id, outage=replace(error.outage, green_at=run.started))


def _hit_of(run: Run) -> Hit:
    name = clip(redact_public(run.name or run.path), NAME_BYTES)
    return Hit(run.ended, run.id, run.workflow[:HIT_CHARS], name)


def _mark_of(run: Run) -> int:
    return 100 * run.id + run.attempt


def _rename(record: ErrorRecord, repository: str, outside: Outside) -> ErrorRecord:
    subject = "GitHub Actions" if outside.source in _ADVICE else f"Outage: {outside.source}"
    advice = f"{_ADVICE.get(outside.source, _HOST_ADVICE)} Then run the failed jobs again."
    return replace(
        record,
        type=f"{subject} failed",
        context={"ci": record.context.get("ci", {}) | {"advice": advice, "fix": False}},
        message=outside.line,
        fingerprint=fingerprint_of(repository, NO_WORKFLOW, outside.source),
    ).cut()


@lru_cache(maxsize=64)
def _group_of(repository: str, source: str) -> str:
    return sign(_rename(ErrorRecord(message=""), repository, Outside(source, ""))).group

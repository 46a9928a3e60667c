"""One attempt at an issue: a fixer, then the coding agent if there is no fixer or its change fails the check."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

import trio
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.text import truncate
from aggregator.github.calls import Issue, ReadSample
from aggregator.github.failures import NotSent
from aggregator.issues.task import FilingTask
from aggregator.machines.wordings import match_wording
from aggregator.pulls.agent.absence import forget_absence, is_retry_due, read_absence, record_absence
from aggregator.pulls.agent.history import History, add_history
from aggregator.pulls.agent.refusals import add_refusal, read_refusal
from aggregator.pulls.checks import broken_check
from aggregator.pulls.checks.judge import CANNOT_RUN, describe_giving_up, why_wrong
from aggregator.pulls.comments.approval import find_asked, make_proposal
from aggregator.pulls.comments.requests import read_errors, read_request
from aggregator.pulls.fix import Fix, hash_blob
from aggregator.pulls.fixers.engine import ENGINE, Evidence
from aggregator.pulls.following.merges import why_reverting
from aggregator.pulls.proposing import budget, restraint
from aggregator.pulls.proposing.bases import describe_base, find_base
from aggregator.pulls.proposing.choose import why_paused
from aggregator.pulls.proposing.propose import CHECKING, NO_SAMPLE, WHY_BYTES, Proposal, hold_back, save
from aggregator.records.hangs import is_hang
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_public
from aggregator.state import Decision, PullRecord, SharedState, is_stopped, issue_subject, kinds
from aggregator.state.fixes import Absence, BrokenCheck
from node.config import SetupError
from node.context import Context
from node.pulls.agent.setup import hash_settings
from node.pulls.tasks.fixing import Files, Fixing
from node.pulls.tasks.stored_changes import Occasion, StoredChanges
from node.tasks.issues import IssueService
from node.tasks.perform import drive


class NoProposal(NamedTuple):
    why: str
    fixer: str = ""  # that has a fix, but cannot check it now
    is_paused: bool = False  # else looking again soon is useless
    absence: Absence | None = None  # The coding agent could not reach its model.


class _Attempt(NamedTuple):
    task: FilingTask
    fixing: Fixing
    files: Files
    red: PullRecord | None
    occasion: Occasion
    sample: ErrorRecord | None
    is_ordered: bool  # a person has just asked for it


class Attempts:
    """It stores a paid or waiting change until `forget`, so that no outage, approval or restart costs a second run."""

    def __init__(self, context: Context, shared: SharedState, issues: IssueService) -> None:
        self._settings, self._clock = context.settings, context.clock
        self._shared, self._issues = shared, issues
        self._peer = context.peer
        self._stored = StoredChanges(context.store.path.parent, shared, context.clock)
        self._checking = trio.CancelScope()

    def cancel(self) -> None:
        self._checking.cancel()

    def forget(self, repository: str, group: str) -> None:
        self._stored.forget(repository, group)

    def has_change(self, repository: str, group: str) -> bool:
        return self._stored.find(repository, group) is not None

    def on_commit(self, decisions: Sequence[Decision]) -> None:
        if any(each.kind in (kinds.ERASE.name, kinds.PULL.name) for each in decisions):
            self._stored.sweep()

    def must_wait(self, group: str, record: PullRecord | None, fixing: Fixing) -> bool:
        """Whether an attempt would need a run of the agent that is not allowed yet."""
        if self.has_change(fixing.repository, group):
            return False
        if record and record.fixer == ENGINE and self._why_too_costly(fixing):
            return True
        if record and record.why and record.why == why_reverting(self._shared, fixing.repository, group):
            return True
        if record and (absence := read_absence(self._shared, group, fixing.repository)):
            return not is_retry_due(absence, self._clock.now())
        return budget.has_run_today(self._shared, group, fixing.repository, self._clock.now())

    async def make(
        self,
        task: FilingTask,
        issue: Issue | None,
        fixing: Fixing,
        files: Files,
        red: PullRecord | None = None,
        revise: Callable[[Fix], Fix] | None = None,
    ) -> Proposal | NoProposal:
        """`red`: the open pull request that gets a further round. Raises `NotSent` if an operator stops it.

        With `revise`, the agent gets the turn at once, and `revise` adapts its fix.
        """
        occasion = self._stored.begin(task, red.head if red else "")
        if stored := await self._reuse(task, occasion, files):
            return stored
        self.forget(task.repository, task.group)
        is_requested = read_request(self._shared, task.group, task.repository) is not None
        evidence = Evidence(await self._read_sample(task), issue if is_requested or revise else None)
        if evidence.record and not evidence.issue and match_wording(evidence.record):
            return NoProposal(restraint.MACHINE_FAULT)
        if evidence.record and not evidence.issue and is_hang(evidence.record):
            return NoProposal(restraint.HANG)
        is_ordered = revise is not None or self._is_reset(task)
        attempt = _Attempt(task, fixing, files, red, occasion, evidence.record, is_ordered)
        if revise:
            fix, why = await trio.to_thread.run_sync(fixing.plan_agent, evidence, files)
            return await self._try(attempt, revise(fix)) if fix else NoProposal(why)
        fix, why = await self._find(evidence, fixing, files)
        if fix is None:
            return NoProposal(why)
        made = await self._try(attempt, fix)
        if isinstance(made, NoProposal):
            return made
        second = await trio.to_thread.run_sync(
            fixing.plan_second_fix, evidence, files, fix, made.checked
        )
        return await self._try(attempt, second) if second else made

    async def _reuse(self, task: FilingTask, now: Occasion, files: Files) -> Proposal | None:
        """The stored change, unless the fleet has gone on without it."""
        then = self._stored.find(task.repository, task.group)
        if then is None or (then.round, then.head) != (now.round, now.head):
            return None
        if then.request != now.request and not find_asked(self._shared, task.group, task.repository):
            return None
        stored = await self._stored.read(task)
        if stored and stored.fix.fixer != ENGINE and _is_outdated(stored, files):
            return None  # a fixer costs nothing, and its new change has no conflict
        return stored

    def _is_reset(self, task: FilingTask) -> bool:
        subject = issue_subject(task.group, task.repository)
        return self._shared.read(kinds.PULL, task.group, task.repository) is None and (
            task.request > 0
            or any(each.subject == subject for each in self._shared.decisions(kinds.PULL.name))
        )

    async def _read_sample(self, task: FilingTask) -> ErrorRecord | None:
        performer, total = self._issues.performer, task.bundle.total
        return await performer.perform(None, ReadSample(total, task.group)) if total.count else None

    async def _find(self, evidence: Evidence, fixing: Fixing, files: Files) -> tuple[Fix | None, str]:
        if evidence.record:
            return await fixing.find(evidence.record, files, evidence.issue)
        if evidence.issue is None:
            return None, NO_SAMPLE
        for quoted in await trio.to_thread.run_sync(read_errors, evidence.issue):
            fix, _ = await fixing.find(quoted, files)
            if fix and fix.fixer != ENGINE:
                return fix, ""
        return await trio.to_thread.run_sync(fixing.plan_agent, evidence, files)

    async def _try(self, attempt: _Attempt, fix: Fix) -> Proposal | NoProposal:
        task, fixing, red = attempt.task, attempt.fixing, attempt.red
        shared, is_paid = self._shared, fix.fixer == ENGINE
        why = (
            restraint.why_off(fix.fixer, shared)
            if red
            else why_paused(fix.fixer, shared, task.repository, task.now)
        )
        if is_paid and not (why or attempt.is_ordered):
            why = why_reverting(shared, task.repository, task.group)
        if why := why or (is_paid and self._why_too_costly(fixing)):
            return NoProposal(why, fix.fixer, is_paused=True)
        try:
            return await (self._run_agent if is_paid else self._run_fixer)(attempt, fix)
        except (SetupError, fixing.workshop.trouble) as error:
            return NoProposal(str(error), fix.fixer)

    async def _run_fixer(self, attempt: _Attempt, fix: Fix) -> Proposal | NoProposal:
        proposal = await self._check(attempt, fix)
        if why := proposal.checked.cannot_run:
            return NoProposal(CANNOT_RUN + why, fix.fixer)
        held = hold_back(proposal, self._shared, attempt.fixing.config.protected)
        if held and held.state == "waiting" and not held.after:
            await self._stored.put(attempt.occasion, proposal)
        return proposal

    async def _run_agent(self, attempt: _Attempt, fix: Fix) -> Proposal | NoProposal:
        shared, fixing, run = self._shared, attempt.fixing, self._issues.performer.run_locally
        group, repository, now = attempt.task.group, attempt.task.repository, self._clock.now()
        await trio.to_thread.run_sync(fixing.require_agent)
        setup = broken_check.hash_setup(fix, attempt.files.head.sha, self._peer)
        this = BrokenCheck("", hash_settings(fixing.config, repository), setup, int(now))
        known = None if attempt.is_ordered else broken_check.read_broken(shared, repository)
        if why := broken_check.why_hopeless(known, this, attempt.sample):
            return NoProposal(CANNOT_RUN + why, fix.fixer)
        fix = await self._add_history(attempt, fix)
        before = None if self._is_reset(attempt.task) else read_absence(shared, group, repository)
        # If the node dies during this attempt, the model may have been paid, so the error must wait for a day.
        await run(forget_absence(shared, group, repository))
        await run(budget.record_run(shared, group, repository, fixing.cost, now))
        try:
            proposal = await self._check(attempt, fix)
        except SetupError:  # The agent has not started.
            await run(budget.correct_run(shared, group, repository, now, None))
            raise
        if why := truncate(redact_public(proposal.checked.cannot_run), WHY_BYTES):
            await run(budget.correct_run(shared, group, repository, now, None))
            await run(broken_check.record_check(shared, repository, replace(this, why=why)))
            return NoProposal(CANNOT_RUN + why, fix.fixer)
        is_away = _has_missed_model(proposal)
        if not is_away:
            await self._stored.put(attempt.occasion, proposal)
        if fixing.uses_model and (cents := proposal.checked.cents) is not None:
            await run(budget.correct_run(shared, group, repository, now, cents))
        await run(broken_check.record_check(shared, repository, this))
        if is_away:
            why = truncate(describe_giving_up(proposal.checked), WHY_BYTES)
            absence = await run(record_absence(group, repository, before, now))
            return NoProposal(why, fix.fixer, is_paused=True, absence=absence)
        await self._show(attempt.task, fix, budget.RAN)
        return proposal

    async def _add_history(self, attempt: _Attempt, fix: Fix) -> Fix:
        task, issues = attempt.task, self._issues
        history = History(
            task.repository,
            attempt.files.head.sha,
            self._shared,
            task.group,
            issues.filing_settings.login,
        )
        perform = partial(issues.performer.perform, issues.github.github)
        threads = [task.number, attempt.red.number] if attempt.red else [task.number]
        refusal = await drive(read_refusal(task.repository, threads, issues.filing_settings), perform)
        return await drive(add_history(add_refusal(fix, refusal), history), perform)

    def _why_too_costly(self, fixing: Fixing) -> str:
        return budget.why_too_costly(
            self._shared, fixing.cost, fixing.config.cost_per_day, self._clock.now()
        )

    async def _show(self, task: FilingTask, fix: Fix, why: str) -> None:
        """Let `pulls list` show the attempt on all machines. A fix that waited gets only one run of the agent."""
        before = self._shared.read(kinds.PULL, task.group, task.repository)
        if (
            before is None
            or before.state == "none"
            or (before.state == "waiting" and fix.fixer == ENGINE)
        ):
            record = PullRecord("none", fix.fixer, int(self._clock.now()), why=why)
            await self._issues.performer.run_locally(save(task.group, task.repository, record))

    async def _check(self, attempt: _Attempt, fix: Fix) -> Proposal:
        task, fixing, files = attempt.task, attempt.fixing, attempt.files
        await self._show(task, fix, CHECKING)
        if not is_stopped(self._shared):
            with trio.CancelScope() as self._checking:
                checked = await fixing.check(fix)
                if base := find_base(self._shared, task.group, task.repository):
                    checked = replace(checked, notes=(*checked.notes, describe_base(base)))
                if self._settings.config.pulls.allows(task.repository):
                    return await trio.to_thread.run_sync(
                        make_proposal, task, fix, checked, files.head, files.checkout, fixing.extra
                    )
        raise NotSent(Reason.STOPPED)


def _has_missed_model(proposal: Proposal) -> bool:
    """A change that the agent made before its model went away is still proposed if it passes the check."""
    checked = proposal.checked
    has_new_change = set(checked.changes) != set(proposal.fix.changes)
    return checked.is_model_away and (not has_new_change or bool(why_wrong(checked)))


def _is_outdated(stored: Proposal, files: Files) -> bool:
    """Whether the default branch may have changed one of the same files since."""
    texts, originals = files.checkout.files, stored.checked.originals
    return stored.head != files.head and any(
        originals.get(each.path) != (hash_blob(texts[each.path].encode()) if each.path in texts else "")
        for each in stored.checked.changes
    )

"""One attempt at an issue: a fixer, then the coding agent if there is no fixer or its change fails the check."""

from typing import NamedTuple

import trio
from msgspec.structs import replace

from aggregator.github import Issue, NotSent, ReadSample
from aggregator.issues.schedule import Place
from aggregator.issues.task import FilingTask
from aggregator.pulls import budget, restraint
from aggregator.pulls.choose import why_paused
from aggregator.pulls.fix import Fix
from aggregator.pulls.fixers.engine import ENGINE, Evidence
from aggregator.pulls.propose import CHECKING, NO_SAMPLE, Proposal, save
from aggregator.pulls.requests import read_errors, read_request
from aggregator.pulls.workflow_file import diff_workflows
from aggregator.reason import Reason
from aggregator.records.record import ErrorRecord
from aggregator.state import PullRecord, SharedState, is_stopped, issue_subject, read_pull
from node.config import SetupError
from node.context import Context
from node.jobs.fixing import Files, Fixing
from node.jobs.issues import IssueService

KEPT = 10  # changes of the agent; the oldest one goes first


class NoProposal(NamedTuple):
    why: str
    fixer: str = ""  # that has a fix, but cannot check it now
    is_paused: bool = False  # else looking again soon is useless


class Attempts:
    """It keeps a change of the agent until `forget`, so that an outage of GitHub or an approval costs no second run."""

    def __init__(self, context: Context, shared: SharedState, issues: IssueService) -> None:
        self._settings, self._clock = context.settings, context.clock
        self._shared, self._issues = shared, issues
        self._kept: dict[Place, Proposal] = {}
        self._checking = trio.CancelScope()

    def cancel(self) -> None:
        self._checking.cancel()

    def forget(self, repository: str, group: str) -> None:
        self._kept.pop((repository.lower(), group), None)

    def must_wait(self, group: str, record: PullRecord | None, fixing: Fixing) -> bool:
        """Whether an attempt would need a run of the agent that is not allowed yet."""
        if (fixing.repository.lower(), group) in self._kept:
            return False
        if record and record.fixer == ENGINE and self._why_too_costly(fixing):
            return True
        return budget.has_run_today(self._shared, group, fixing.repository, self._clock.now())

    async def make(
        self,
        task: FilingTask,
        issue: Issue | None,
        fixing: Fixing,
        files: Files,
        red: PullRecord | None = None,
    ) -> Proposal | NoProposal:
        """`red`: the open pull request whose checks failed. Raises `NotSent` if an operator stops it."""
        if kept := self._kept.get((task.repository.lower(), task.group)):
            return replace(kept, task=task)
        is_requested = read_request(self._shared, task.group, task.repository) is not None
        evidence = Evidence(await self._read_sample(task), issue if is_requested else None)
        fix, why = await self._find(evidence, fixing, files)
        if fix is None:
            return NoProposal(why)
        made = await self._try(task, fix, fixing, files, red)
        if isinstance(made, NoProposal):
            return made
        second = await trio.to_thread.run_sync(
            fixing.plan_second_fix, evidence, files, fix, made.checked
        )
        return await self._try(task, second, fixing, files, red) if second else made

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

    async def _try(
        self, task: FilingTask, fix: Fix, fixing: Fixing, files: Files, red: PullRecord | None
    ) -> Proposal | NoProposal:
        shared, is_paid = self._shared, fix.fixer == ENGINE
        why = (
            restraint.why_off(fix.fixer, shared)
            if red
            else why_paused(fix.fixer, shared, task.repository, task.now)
        )
        if why := why or (is_paid and self._why_too_costly(fixing)):
            return NoProposal(why, fix.fixer, is_paused=True)
        try:
            if is_paid:
                fixing.require_agent()
                run = budget.record_run(
                    shared, task.group, task.repository, fixing.cost, self._clock.now()
                )
                await self._issues.performer.run_locally(run)
            await self._show(task, fix, CHECKING)
            proposal = await self._check(task, fix, fixing, files)
        except (SetupError, fixing.workshop.trouble) as error:
            return NoProposal(str(error), fix.fixer)
        if is_paid:
            self._kept[task.repository.lower(), task.group] = proposal
            self._kept = dict(list(self._kept.items())[-KEPT:])
            await self._show(task, fix, budget.RAN)
        return proposal

    def _why_too_costly(self, fixing: Fixing) -> str:
        return budget.why_too_costly(
            self._shared, fixing.cost, fixing.config.cost_per_day, self._clock.now()
        )

    async def _show(self, task: FilingTask, fix: Fix, why: str) -> None:
        """Let `pulls list` show the attempt on all machines. A fix that waited gets only one run of the agent."""
        before = read_pull(self._shared.value("pull", issue_subject(task.group, task.repository)))
        if (
            before is None
            or before.state == "none"
            or (before.state == "waiting" and fix.fixer == ENGINE)
        ):
            record = PullRecord("none", fix.fixer, int(self._clock.now()), why=why)
            await self._issues.performer.run_locally(save(task.group, task.repository, record))

    async def _check(self, task: FilingTask, fix: Fix, fixing: Fixing, files: Files) -> Proposal:
        if not is_stopped(self._shared):
            with trio.CancelScope() as self._checking:
                checked = await fixing.check(fix)
                if self._settings.config.pulls.allows(task.repository):
                    diff = diff_workflows(checked.changes, files.checkout.files)
                    return Proposal(task, fix, checked, files.head, fixing.extra, diff)
        raise NotSent(Reason.STOPPED)

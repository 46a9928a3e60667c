"""Further rounds on open pull requests. `aggregator/pulls/rounds/dialogue.py` explains how they survive a restart."""

import structlog
import trio
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.text import prose
from aggregator.ci.logs.analyze import Analyzer
from aggregator.github.calls import EditIssue, Head, ReadIssue, try_ask
from aggregator.github.failures import NotSent, Rejected
from aggregator.issues.task import FilingTask
from aggregator.pulls.agent.absence import is_retry_due, read_absence
from aggregator.pulls.calls import ListPulls, Pull, ReadPull
from aggregator.pulls.comments import approval
from aggregator.pulls.comments.renew import LOST, describe_end, open_issue, renew, save_renewal
from aggregator.pulls.fix import Checked
from aggregator.pulls.fixers.engine import ENGINE
from aggregator.pulls.following.follow import give_up, try_again, update
from aggregator.pulls.proposing import budget
from aggregator.pulls.proposing.choose import count_room
from aggregator.pulls.proposing.exposed_ci import add_exposure
from aggregator.pulls.proposing.propose import Proposal, hold_back, limit_paths, why_needs_approval
from aggregator.pulls.proposing.restraint import OPEN, describe_limits
from aggregator.pulls.reverts.reverted import NO_ROUND, is_revert
from aggregator.pulls.rounds.conversation import answer, mark_answered, tell
from aggregator.pulls.rounds.dialogue import HAS_CONFLICT, MOVED, NO_AGENT, NO_FACTS, Dialogue
from aggregator.pulls.rounds.revision import (
    Branch,
    Briefing,
    ReadBranch,
    commit_on,
    describe_branch,
    describe_push,
    why_no_commit,
)
from aggregator.pulls.rounds.words import read_words
from aggregator.redact import redact_public
from aggregator.state.conversation import Round
from node.ci.patterns import find_patterns_file, load_matchers
from node.config import ConfigError
from node.pulls.tasks.attempts import NoProposal
from node.pulls.tasks.fixing import Files
from node.pulls.tasks.pull_tools import PullTools

REPLACED = (
    "This pull request was closed because of its conflict, and a new draft replaces it. "
    "Its branch keeps all commits."
)

log = structlog.get_logger("pulls")


class Refusal(Exception):
    """The round ends without a commit. `why` is Markdown."""

    def __init__(self, why: str, checked: Checked | None = None) -> None:
        super().__init__(why)
        self.why, self.checked = why, checked


class _ModelAway(Exception):
    """The automatic round could not reach its model, so it is repeated later. The text is Markdown."""


class RoundRunner:
    """Takes the round on one pull request as far as it can go now."""

    def __init__(self, tools: PullTools, repository: str, group: str) -> None:
        self._tools, self._drive = tools, tools.drive
        self._repository, self._group = repository, group
        self._dialogue = Dialogue(tools.shared, repository, group, tools.filing)

    async def run(self) -> None:
        """Raises the failures after which the round can go on later."""
        dialogue = self._dialogue
        try:
            await self._advance()
        except Refusal as refusal:
            await self._refuse(refusal.why, refusal.checked)
        except _ModelAway as away:
            await self._drive(dialogue.postpone(str(away)))
            await self._drive(dialogue.save(running=None))
        except Rejected as failure:
            if failure.stops and failure.reason is not Reason.FORBIDDEN:
                raise
            is_moved = failure.reason is Reason.BRANCH_TAKEN
            await self._refuse(MOVED if is_moved else prose(redact_public(failure.text or str(failure))))
        except self._tools.workshop.trouble as error:
            await self._refuse(prose(redact_public(str(error))))
        if dialogue.record.number and not dialogue.conversation.running:
            self._tools.attempts.forget(self._repository, self._group)

    async def _refuse(self, why: str, checked: Checked | None = None) -> None:
        dialogue = self._dialogue
        is_automatic = not dialogue.requests
        log.info("a round pushed nothing", repository=self._repository, group=self._group, reason=why)
        await self._drive(dialogue.refuse(why, checked))
        if is_automatic:
            await self._give_up()

    async def _give_up(self, without_log: tuple[str, ...] = ()) -> None:
        dialogue = self._dialogue
        async with self._tools.lock:
            if dialogue.record.state == "draft" and dialogue.is_red:
                this = dialogue.this
                self._tools.report(
                    this, await self._drive(give_up(this, dialogue.settings, without_log))
                )

    async def _advance(self) -> None:
        dialogue, tools = self._dialogue, self._tools
        record, running = dialogue.record, dialogue.conversation.running
        if is_revert(self._group):
            await self._drive(
                answer(tools.shared, self._repository, dialogue.waiting, NO_ROUND, tools.filing)
            )
        elif running and (not record.number or (running.requests and not dialogue.requests)):
            await self._drive(dialogue.drop())
        elif running and running.closes:
            await self._hand_over()
        elif running and record.attempt > running.attempt and not self._has_change(running):
            await self._drive(dialogue.end(f"Pushed {record.head} to #{record.number}.", is_pushed=True))
        elif running and record.state not in OPEN and record.attempt == running.attempt:
            raise Refusal(describe_end(record))
        elif running and not self._needs_approval():
            await self._continue(running, await self._read_pull())
        elif not running or await self._drop_outdated(running):
            await self._begin()

    def _needs_approval(self) -> bool:
        why = self._dialogue.why_waiting
        is_exempt = self._tools.config.trusts_ci(self._repository) and approval.waits_only_for_ci(why)
        return bool(why) and not is_exempt

    async def _drop_outdated(self, running: Round) -> bool:
        """New words replace a change that waits for an approval. Returns whether there are any."""
        dialogue = self._dialogue
        later = [each for each in dialogue.waiting if each.name not in running.requests]
        if not later:
            return False
        planned = await self._drive(dialogue.plan(await self._read_pull()))
        if (
            planned.replaces
            or planned.head != running.head
            or await self._drive(read_words(self._repository, later))
        ):
            await self._drive(dialogue.drop())
            return True
        await self._drive(dialogue.point_to_approval(later))
        await self._drive(mark_answered(dialogue.shared, self._repository, self._group, later))
        return False

    async def _begin(self) -> None:
        dialogue, has_agent = self._dialogue, self._tools.has_agent(self._repository)
        absence = read_absence(self._tools.shared, self._group, self._repository)
        if absence and not dialogue.requests and not is_retry_due(absence, self._tools.clock.now()):
            return
        pull = await self._read_pull()
        is_automatic = dialogue.is_red and not dialogue.conversation.had_automatic
        if not pull.open or not (dialogue.requests or is_automatic):
            return
        if not dialogue.requests and not has_agent:
            await self._remake(pull)
            return
        if not dialogue.requests and dialogue.standing.only_apps_failed:
            await self._give_up(without_log=dialogue.standing.failed)
            return
        planned = await self._drive(dialogue.plan(pull))
        if not planned.requests and (planned.replaces or planned.head != dialogue.record.head):
            return
        self._tools.attempts.forget(self._repository, self._group)
        await self._drive(dialogue.begin(planned))
        await self._continue(planned, pull)

    async def _continue(self, running: Round, pull: Pull) -> None:
        dialogue, briefing = self._dialogue, Briefing()
        if not self._has_change(running):
            if running.runs != dialogue.hash_runs():
                raise Refusal(LOST)
            if running.replaces and not any(each.says_fix for each in dialogue.requests):
                raise Refusal(HAS_CONFLICT)
            if why := await self._why_wait(running):
                await self._drive(dialogue.postpone(why))
                await self._drive(dialogue.save(running=None))
                return
            ignored = self._tools.config.ignore_checks
            briefing = await self._drive(dialogue.read_briefing(running, self._new_analyzer, ignored))
            if not running.requests and not any(each.has_log for each in briefing.red):
                await self._drive(dialogue.save(running=None))
                if briefing.red:  # or else somebody has started the checks again
                    await self._give_up(without_log=dialogue.standing.failed)
                return
            if not (running.replaces or briefing.words or briefing.red):
                raise Refusal(NO_FACTS)
        if running.replaces:
            await self._replace(running, pull, briefing)
        elif self._tools.has_agent(self._repository):
            await self._revise(running, pull, briefing)
        elif not briefing.words and dialogue.is_red and await self._remake(pull):
            await self._drive(
                dialogue.end(f"Pushed {dialogue.record.head} to #{pull.number}.", is_pushed=True)
            )
        else:
            raise Refusal(NO_AGENT)

    async def _why_wait(self, running: Round) -> str:
        tools, repository = self._tools, self._repository
        if running.replaces:
            listed = await tools.perform(ListPulls(repository))
            settings = tools.filing
            if count_room(tools.shared, repository, listed, settings.login, settings.draft_limits) <= 0:
                return describe_limits(settings.draft_limits)
            if self._dialogue.record.fixer != ENGINE:
                return ""
        cost, limit = tools.fixing(repository).cost, tools.config.cost_per_day
        return budget.why_too_costly(tools.shared, cost, limit, tools.clock.now())

    # A commit on the same branch

    async def _revise(self, running: Round, pull: Pull, briefing: Briefing) -> None:
        tools, dialogue = self._tools, self._dialogue
        branch: Branch = await tools.perform(ReadBranch(self._repository, running.head, running.base))
        files = await tools.download(self._repository, Head(pull.base, branch.start))
        diff = await trio.to_thread.run_sync(describe_branch, branch)
        branch = await trio.to_thread.run_sync(branch.check_out, files.checkout.files)
        # A stored change and its request for an approval belong to one round.
        task = replace(await self._task(self._group), request=dialogue.conversation.rounds)
        proposal = await self._make(
            task, files, briefing._replace(diff=diff, changes=branch.changes), running.head
        )
        async with tools.lock:
            is_pushed = dialogue.record.attempt > running.attempt
            if is_pushed or await self._push(branch, proposal):
                approved = why_needs_approval(proposal, tools.shared, tools.config.protected)
                text = describe_push(
                    pull.number, dialogue.record.head, branch, proposal.checked, approved
                )
                await self._drive(dialogue.end(text, is_pushed=True))

    async def _push(self, branch: Branch, proposal: Proposal) -> bool:
        """False: the change waits for an approval."""
        tools, dialogue, checked = self._tools, self._dialogue, proposal.checked
        pull, record = await self._read_open_pull(), dialogue.record
        held = hold_back(proposal, tools.shared, tools.config.protected)
        if why := why_no_commit(branch, checked) or (held and held.state == "refused" and held.why):
            raise Refusal(why, checked)
        if held and held.after:
            raise Refusal(
                f"#{held.after} changes the same file. Merge or close it, and comment `/fix`", checked
            )
        if await self._drive(dialogue.read_head(pull)) != branch.head:
            raise Refusal(MOVED, checked)
        if held:
            with tools.reporting_approvals(self._repository, self._group):
                await self._drive(
                    approval.ask_approval(proposal, held.why, tools.shared, tools.filing, record)
                )
            await self._drive(
                dialogue.point_to_approval(
                    [each for each in dialogue.requests if each.number != pull.number]
                )
            )
            return False
        sha = await tools.perform(commit_on(branch, pull.branch, proposal))
        if sha == branch.head:
            raise Refusal("the coding agent changed nothing that git stores", checked)
        log.info("a round pushed a commit", repository=self._repository, number=pull.number, commit=sha)
        files = limit_paths(each.path for each in checked.changes)
        await self._drive(
            update(
                dialogue.this,
                state="draft",
                fixer=ENGINE,
                head=sha,
                attempt=record.attempt + 1,
                files=files,
            )
        )
        return True

    async def _remake(self, pull: Pull) -> bool:
        """Without an agent, a fixer makes its change again from the current code. Returns whether that differs."""
        tools, dialogue, proposal = self._tools, self._dialogue, None
        before = dialogue.record
        try:
            if before.fixer != ENGINE and not dialogue.conversation.is_revised:
                task = await self._task(self._group)
                files = await tools.download_base(self._repository, pull.base)
                proposal = await self._make(task, files, None, before.head)
        except Refusal as refusal:
            log.warning("could not make a fix again", group=self._group, reason=refusal.why)
        async with tools.lock:
            this = dialogue.this
            if this.record.state in OPEN and dialogue.is_red:
                tools.report(
                    this,
                    await self._drive(try_again(this, proposal, tools.config.protected, tools.filing)),
                )
        return dialogue.record.head != before.head

    # A new draft after a conflict

    async def _replace(self, running: Round, pull: Pull, briefing: Briefing) -> None:
        """The old draft stays open until the new change has passed its check."""
        tools, dialogue, repository = self._tools, self._dialogue, self._repository
        issue = await self._drive(open_issue(tools.shared, repository, dialogue.successor))
        if isinstance(issue, str):
            await self._drive(dialogue.end(issue, has_failed=True))
            return
        record, told = dialogue.record, None
        is_plain = record.fixer != ENGINE and record.head == running.head
        if tools.has_agent(repository) and (briefing.words or briefing.earlier or not is_plain):
            branch = await self._drive(try_ask(ReadBranch(repository, running.head, running.base)))
            told = briefing._replace(
                diff=await trio.to_thread.run_sync(describe_branch, branch) if branch else ""
            )
        task = await self._task(dialogue.successor)
        task = replace(task, round=task.round + 1, request=task.request + 1)  # as after `renew`
        proposal = await self._make(task, await tools.download_base(repository, pull.base), told, "")
        held = hold_back(proposal, tools.shared, tools.config.protected)
        if held and held.state == "refused":
            raise Refusal(held.why, proposal.checked)
        if await self._drive(dialogue.read_head(await self._read_open_pull())) != running.head:
            raise Refusal(MOVED, proposal.checked)
        await self._drive(dialogue.save(running=replace(running, closes=True)))
        await self._hand_over()

    async def _hand_over(self) -> None:
        """Close the old draft. Only then may the new one be proposed, in the usual way."""
        tools, dialogue, repository = self._tools, self._dialogue, self._repository
        async with tools.lock:
            pull, running = await self._read_pull(), dialogue.conversation.running
            if pull.merged:
                raise Refusal(describe_end(replace(dialogue.record, state="merged")))
            issue = await self._drive(open_issue(tools.shared, repository, dialogue.successor))
            if isinstance(issue, str):
                await self._drive(dialogue.end(issue, has_failed=True))
                return
            if pull.open:
                await tools.perform(EditIssue(repository, pull.number, open=False))
            await self._drive(tell(repository, pull.number, "round-replaced", REPLACED, tools.filing))
            requests = [*dialogue.earlier, *dialogue.requests]
            is_paid = bool(running and running.runs != dialogue.hash_runs())
            changes = renew(
                tools.shared, dialogue.successor, issue, requests, tools.clock.now(), is_paid, pull.base
            )
            await self._drive(save_renewal(issue, requests, changes))

    # Shared steps

    async def _make(
        self, task: FilingTask, files: Files, briefing: Briefing | None, head: str
    ) -> Proposal:
        """With a `briefing`, the agent gets the turn. `head`: of the branch; empty for a new one."""
        tools, dialogue = self._tools, self._dialogue
        running, red = dialogue.conversation.running, replace(dialogue.record, head=head)
        issue = await self._drive(try_ask(ReadIssue(task.repository, task.number)))
        revise = briefing.revise if briefing else None
        made = await tools.attempts.make(task, issue, tools.fixing(task.repository), files, red, revise)
        if isinstance(made, Proposal):
            made = await self._drive(add_exposure(made, tools.config.trusts_ci(task.repository)))
        if dialogue.conversation.running != running:  # another filer has ended this round
            raise NotSent(Reason.NOT_ELECTED)
        # A person who has asked gets the reason as an answer, and can ask again.
        if isinstance(made, NoProposal) and made.absence and not dialogue.requests:
            raise _ModelAway(prose(redact_public(made.why)))
        if isinstance(made, NoProposal):
            raise Refusal(prose(redact_public(made.why)))
        return made

    async def _task(self, group: str) -> FilingTask:
        task = await self._tools.task(self._repository, group)
        if task is None:
            raise Refusal("its error no longer has an issue")
        return task

    def _has_change(self, running: Round) -> bool:
        group = self._dialogue.successor if running.replaces else self._group
        return self._tools.attempts.has_change(self._repository, group)

    async def _read_pull(self) -> Pull:
        return await self._tools.perform(ReadPull(self._repository, self._dialogue.record.number))

    async def _read_open_pull(self) -> Pull:
        pull = await self._read_pull()
        if not pull.open:
            raise Refusal(
                describe_end(
                    replace(self._dialogue.record, state="merged" if pull.merged else "rejected")
                )
            )
        return pull

    def _new_analyzer(self, since: str) -> Analyzer:
        try:
            return Analyzer(load_matchers(find_patterns_file(self._tools.settings.loaded), []), since)
        except ConfigError:  # `doctor` reports it
            return Analyzer(since=since)

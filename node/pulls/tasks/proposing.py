"""Take up the errors that have an issue and no pull request, one at a time.

Read the files of the repository, find a fix, check it in the sandbox, and propose it. Only the last step needs the
claim, so it is held for seconds.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence

import structlog

from aggregator.base.reason import Reason
from aggregator.base.text import brief
from aggregator.base.times import DAY
from aggregator.github.calls import Issue, RemoveLabel, Steps
from aggregator.github.failures import Rejected
from aggregator.issues.due.schedule import Place
from aggregator.issues.due.verdict import judge
from aggregator.issues.listing import read_open
from aggregator.issues.task import FilingTask, Outcome, RetryState
from aggregator.pulls.agent.absence import forget_absence, has_lasted_a_day
from aggregator.pulls.calls import Pulls
from aggregator.pulls.fixers.engine import ENGINE
from aggregator.pulls.proposing import copilot
from aggregator.pulls.proposing.bases import find_base
from aggregator.pulls.proposing.choose import OUTAGE, choose, count_room, due_groups, why_paused
from aggregator.pulls.proposing.exposed_ci import add_exposure
from aggregator.pulls.proposing.propose import (
    MANUAL,
    NO_FIXER,
    UNFIT,
    Proposal,
    explain,
    leave_to_people,
    postpone,
    save,
    settle,
)
from aggregator.pulls.proposing.recurring import awaits_run
from aggregator.pulls.proposing.restraint import describe_limits
from aggregator.pulls.rounds.conversation import answer, group_requests, list_earlier, reply
from aggregator.pulls.rounds.revision import Briefing, read_merged_diff
from aggregator.pulls.rounds.words import read_words
from aggregator.state import PullRecord
from aggregator.state.fixes import Absence
from node.clock import run_in_slices
from node.pulls.tasks.attempts import NoProposal
from node.pulls.tasks.fixing import Files
from node.pulls.tasks.pull_tools import PullTools

# The issue is open after a run with this outcome.
OPEN = frozenset({Reason.CREATED, Reason.FOUND, Reason.UPDATED, Reason.UP_TO_DATE, Reason.REOPENED})
AGAIN = DAY  # seconds before the node looks again for a fix of an error that had none
NO_READER = (
    "Only a coding agent can follow the words after `/fix`, so the fixers try without them. "
    "To get an agent, set `pulls.model`."
)

log = structlog.get_logger("pulls")


class Proposer:
    def __init__(self, tools: PullTools) -> None:
        self._tools, self._shared, self._clock = tools, tools.shared, tools.clock
        self._drive, self._attempts = tools.drive, tools.attempts
        self._seen: set[Place] = set()  # errors with an open issue
        self._capped: set[Place] = set()  # errors that wait for the limit on new issues
        self._beyond_share: set[Place] = set()  # those that wait for the share of their service
        self._tried: dict[Place, float] = {}  # elapsed time when no fix was found
        self._retries: defaultdict[Place, RetryState] = defaultdict(RetryState)

    def on_outcomes(self, outcomes: Sequence[Outcome]) -> None:
        """A run of issues has ended."""
        capped = (each for each in outcomes if each.reason is Reason.CAP_REACHED)
        self._capped = {(each.repository, each.group) for each in capped}
        beyond = (each for each in outcomes if each.reason is Reason.SHARE_REACHED)
        self._beyond_share = {(each.repository, each.group) for each in beyond}
        faults = self._tools.known.ledger.faults  # They have no code to fix.
        self._seen.update(
            (each.repository, each.group)
            for each in outcomes
            if each.reason in OPEN and each.group not in faults
        )

    def look_again(self) -> None:
        """Errors without a fix need not wait for the next day."""
        self._tried.clear()

    def list_seen(self, repository: str) -> list[str]:
        return [group for place, group in self._seen if place == repository]

    async def hold_all(self, repository: str, why: str) -> None:
        for group in await self._choose(repository):
            if self._tools.record(repository, group) is None and (
                task := await self._tools.task(repository, group)
            ):
                await self._hold(task, why)

    async def propose_all(self, repository: str, listed: Pulls, has_news: Callable[[], bool]) -> None:
        """Checks take long, so this ends after the one during which other work has come up."""
        settings, asked = self._tools.filing, group_requests(self._shared, repository, "taken")
        room = count_room(self._shared, repository, listed, settings.login, settings.draft_limits)
        due = await self._choose(repository) if room > 0 else []
        due = [group for group in due if not awaits_run(self._shared, group, repository, listed)]
        due.sort(key=lambda group: group not in asked)
        bases = {group: find_base(self._shared, group, repository) or "" for group in due}
        files, downloaded = None, None
        for group, base in bases.items():
            if base != downloaded:  # There is one archive, so another base replaces it.
                same = [each for each in due if bases[each] == base]
                files, downloaded = await self._download(repository, base, same), base
            if files:
                asked.pop(group, None)
                room -= await self._take_up(repository, group, files, listed)
                if room <= 0 or has_news():
                    break
        for requests in asked.values() if room <= 0 else ():
            text = f"The fix waits, because {describe_limits(settings.draft_limits)}."
            await self._drive(reply(repository, requests, "waits", text, settings))

    async def _download(self, repository: str, base: str, due: list[str]) -> Files | None:
        try:
            return await self._tools.download_base(repository, base)
        except (Rejected, self._tools.workshop.trouble) as error:
            if isinstance(error, Rejected) and error.stops:
                raise
            await self._postpone_all(repository, due, str(error))
            return None

    async def _choose(self, repository: str) -> list[str]:
        """The groups to take up now."""
        now, elapsed = self._clock.now(), self._clock.elapsed()
        seen = self.list_seen(repository)
        capped = [group for place, group in self._capped if place == repository]
        beyond = [group for place, group in self._beyond_share if place == repository]
        resting = {place for place, tried in self._tried.items() if elapsed - tried < AGAIN}
        due = due_groups(self._shared, repository, seen, now, self._tools.config.trusts_ci(repository))
        fresh = (
            group
            for group in due
            if (repository, group) not in resting and not self._must_wait(repository, group)
        )
        chosen, held = await run_in_slices(choose(fresh, capped, self._tools.known, beyond))
        for group in held:
            if self._tools.record(repository, group) is None:
                await self._drive(save(group, repository, PullRecord("none", at=int(now), why=OUTAGE)))
        return chosen

    def _must_wait(self, repository: str, group: str) -> bool:
        return self._attempts.must_wait(
            group, self._tools.record(repository, group), self._tools.fixing(repository)
        )

    async def _take_up(self, repository: str, group: str, files: Files, listed: Pulls) -> bool:
        """Propose a fix, or record why there is none. Returns whether there is a new pull request."""
        place, settings = (repository, group), self._tools.filing
        task = await self._tools.task(repository, group)
        issue = None
        if group in group_requests(self._shared, repository, "new"):
            return False  # the next attempt has its words
        if task and (task.request or not await self._is_muted(group)):
            issue = await self._drive(read_open(repository, task.number))
        briefing = await self._read_briefing(repository, group) if issue else None
        self._tried[place] = self._clock.elapsed()
        if not task or not issue:
            requests = group_requests(self._shared, repository, "taken").get(group, [])
            text = "There is no new draft, because the issue was closed in the meantime."
            await self._drive(answer(self._shared, repository, requests, text, settings))
            self._seen.discard(place)
            await self._drive(forget_absence(self._shared, group, repository))
            return False
        revise = briefing.revise if briefing else None
        made = await self._attempts.make(
            task, issue, self._tools.fixing(repository), files, None, revise
        )
        return await self._settle(task, issue, made, listed)

    async def _read_briefing(self, repository: str, group: str) -> Briefing | None:
        """The words after `/fix`. No fixer can follow them, so the agent gets the turn."""
        requests = list_earlier(self._shared, repository, group)
        words = await self._drive(read_words(repository, requests))
        if words and not self._tools.has_agent(repository):
            taken = [each for each in requests if each.state == "taken"]
            await self._drive(reply(repository, taken, "unread", NO_READER, self._tools.filing))
            return None
        if not words:
            return None
        return Briefing(
            words, merged=await self._drive(read_merged_diff(self._shared, repository, group))
        )

    async def _settle(
        self, task: FilingTask, issue: Issue, made: Proposal | NoProposal, listed: Pulls
    ) -> bool:
        repository, group = place = task.repository, task.group
        settings = self._tools.filing
        has_copilot = repository.lower() in map(str.lower, self._tools.config.copilot)
        # Copilot always works on the default branch.
        may_hand_over = has_copilot and not find_base(self._shared, group, repository)
        if may_hand_over and isinstance(made, NoProposal) and made.why.startswith((NO_FIXER, UNFIT)):
            why = why_paused(copilot.COPILOT, self._shared, repository, task.now)
            made = NoProposal(why, copilot.COPILOT, is_paused=True)
        if isinstance(made, Proposal):
            fixer, steps = made.fix.fixer, self._propose(made, listed)
        elif made.why:
            await self._decline(task, made)
            return False
        else:
            fixer, steps = made.fixer, copilot.hand_over(task, settings, self._retries[place])
        self._tried.pop(place, None)
        try:
            async with self._tools.lock:
                with self._tools.reporting_approvals(repository, group):
                    record = await self._drive(steps)
        except Rejected as failure:  # the token may not do it, so do not check the fix again and again
            self._tried[place] = self._clock.elapsed()
            await self._drive(
                save(group, repository, PullRecord("none", fixer, int(task.now), why=brief(failure)))
            )
            raise
        if record is None:
            return False
        if record.state != "waiting" or record.after:
            self._attempts.forget(repository, group)
        log.info(
            "looked for a fix",
            repository=repository,
            group=group,
            state=record.state,
            number=record.number,
            reason=record.why,
        )
        if MANUAL in issue.labels and record.state in ("draft", "waiting", "assigned"):
            await self._tools.perform(RemoveLabel(repository, issue.number, MANUAL))
        return record.number > 0

    def _propose(self, proposal: Proposal, listed: Pulls) -> Steps[PullRecord | None]:
        task, config = proposal.task, self._tools.config
        proposal = yield from add_exposure(proposal, config.trusts_ci(task.repository))
        retry = self._retries[task.repository, task.group]
        return (
            yield from settle(
                proposal, listed, self._shared, config.protected, self._tools.filing, retry
            )
        )

    async def _postpone_all(self, repository: str, groups: list[str], why: str) -> None:
        """The files cannot be used, so these errors do not make the node download them again today."""
        log.warning("cannot read the repository", repository=repository, reason=why)
        for group in groups:
            place = (repository, group)
            self._tried[place] = self._clock.elapsed()
            if (task := await self._tools.task(*place)) and not await self._is_muted(group):
                none = PullRecord("none", at=int(task.now), why=why)
                await self._drive(postpone(task, none, self._tools.record(*place), self._tools.filing))

    async def _decline(self, task: FilingTask, made: NoProposal) -> None:
        place, settings = (task.repository, task.group), self._tools.filing
        if made.absence:
            self._tried.pop(place, None)
            await self._wait_for_model(task, made.why, made.absence)
        elif made.is_paused:
            self._tried.pop(place, None)
            await self._hold(task, made.why, made.fixer)
        elif made.fixer:
            none = PullRecord("none", made.fixer, int(task.now), why=made.why)
            await self._drive(postpone(task, none, None, settings))
        else:
            await self._drive(leave_to_people(task, made.why, self._tools.record(*place), settings))

    async def _wait_for_model(self, task: FilingTask, why: str, absence: Absence) -> None:
        """The issue gets no label. It gets a comment only if a person has asked for the fix, or after a day."""
        log.warning("cannot reach the coding agent's model", repository=task.repository, reason=why)
        why += f". The node tries again every {'day' if has_lasted_a_day(absence) else 'hour'}"
        none = PullRecord("none", ENGINE, int(task.now), why=why)
        if task.request or has_lasted_a_day(absence):
            await self._drive(explain(task, none, self._tools.filing))
        else:
            await self._drive(save(task.group, task.repository, none))

    async def _hold(self, task: FilingTask, why: str, fixer: str = "") -> None:
        """Record why there is no pull request yet. A person who has asked for one gets a comment."""
        none, settings = PullRecord("none", fixer, int(task.now), why=why), self._tools.filing
        await self._drive(
            explain(task, none, settings) if task.request else save(task.group, task.repository, none)
        )

    async def _is_muted(self, group: str) -> bool:
        verdicts = await run_in_slices(judge(group, self._tools.known, self._tools.settings.policy))
        return verdicts[0].state == "muted"

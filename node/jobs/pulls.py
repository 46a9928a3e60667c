"""After each run of issues, this node looks after the pull requests in the repositories for which it creates issues.

First it follows the open ones. Then it takes up the errors that were filed or seen again in that run, one at a time:
read the files of the repository, find a fix, check it in the sandbox, and propose it. Only the last step needs the
claim, so it is held for seconds.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import structlog
import trio
from msgspec.structs import replace

from aggregator.github import Call, EditIssue, Failure, NotSent, Rejected, Steps, ask
from aggregator.issues.content import bundle
from aggregator.issues.due import judge
from aggregator.issues.knowledge import Knowledge, filed_number
from aggregator.issues.listing import DAY, read_open
from aggregator.issues.schedule import Place
from aggregator.issues.task import FilingTask, Outcome, RetryState
from aggregator.pulls import copilot, restraint
from aggregator.pulls.calls import PULLS_OFF, ListPulls, Pulls, ReadHead, ReadPull, RemoveLabel
from aggregator.pulls.choose import OUTAGE, choose, count_room, due_groups, why_paused
from aggregator.pulls.follow import OpenPull, follow, known_releases, try_again
from aggregator.pulls.propose import (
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
from aggregator.pulls.recover import find_lost
from aggregator.pulls.report import note_merge, note_return
from aggregator.pulls.requests import bundle_of, read_request
from aggregator.pulls.reviews import request_reviews
from aggregator.pulls.rounds import awaits_run, begin_rounds, find_broken, read_round
from aggregator.reason import Reason
from aggregator.state import (
    Decision,
    FactKey,
    PullRecord,
    generation_of,
    is_stopped,
    issue_subject,
    read_pull,
)
from aggregator.text import brief
from node.clock import run_in_slices
from node.config import SetupError
from node.context import Context
from node.jobs.attempts import Attempts, NoProposal
from node.jobs.fixing import Files, Fixing, Workshop
from node.jobs.issues import IssueService
from node.jobs.perform import draw_nonce, drive
from node.store import StoreError
from node.store.classifier import load_model as load_model

if TYPE_CHECKING:
    from node.github.access import GitHub

T = TypeVar("T")

# The issue is open after a run with this outcome.
OPEN = frozenset({Reason.CREATED, Reason.FOUND, Reason.UPDATED, Reason.UP_TO_DATE, Reason.REOPENED})
NEWS = {"ready": Reason.PULL_READY, "failed": Reason.PULL_FAILED}  # by state
COPILOT_NEWS = {"green": Reason.PULL_READY, "red": Reason.PULL_FAILED}  # by its checks
AGAIN = DAY  # seconds before the node looks again for a fix of an error that had none

log = structlog.get_logger("pulls")


class PullService:
    """Tell it the outcomes of each run of issues, and `run` it.

    `folder`: for the files of a repository, while they are needed. `notify`: gets pull requests that need a person.
    """

    def __init__(
        self,
        context: Context,
        known: Knowledge,
        issues: IssueService,
        folder: Path,
        workshop: Workshop,
        notify: Callable[[Outcome], None],
    ) -> None:
        self._settings = context.settings
        self._clock = context.clock
        self._known = known
        self._shared = known.shared
        self._issues = issues
        self._workshop = workshop
        self._notify = notify
        self._archive = folder / "repository.tar.gz"
        self._config = context.settings.config.pulls
        self._seen: set[Place] = set()  # errors with an open issue
        self._capped: set[Place] = set()  # errors that wait for the limit on new issues
        self._beyond_share: set[Place] = set()  # those that wait for the share of their service
        self._swept: set[str] = set()  # repositories that `panic --close` has searched for lost drafts
        self._tried: dict[Place, float] = {}  # elapsed time when no fix was found
        self._retries: defaultdict[Place, RetryState] = defaultdict(RetryState)
        self._returned: set[Place] = set()  # errors that have just reopened their issue
        self._attempts = Attempts(context, known.shared, issues)
        self._wake = trio.Event()

    def on_outcomes(self, outcomes: Sequence[Outcome]) -> None:
        """A run of issues has ended."""
        capped = (each for each in outcomes if each.reason is Reason.CAP_REACHED)
        self._capped = {(each.repository, each.group) for each in capped}
        beyond = (each for each in outcomes if each.reason is Reason.SHARE_REACHED)
        self._beyond_share = {(each.repository, each.group) for each in beyond}
        self._seen.update((each.repository, each.group) for each in outcomes if each.reason in OPEN)
        reopened = (each for each in outcomes if each.reason is Reason.REOPENED)
        self._returned.update(
            (each.repository, each.group) for each in reopened if self._is_allowed(each.repository)
        )
        self._wake.set()

    def on_commit(self, _facts: object, decisions: Sequence[Decision]) -> None:
        """Follow the orders of operators at once."""
        for decision in decisions:
            is_reset = decision.kind == "pull" and decision.value is None
            if is_reset:
                group, _, repository = decision.subject.partition(" ")
                self._attempts.forget(repository, group)
            if is_reset or decision.kind in ("approve", "breaker", "panic"):
                self._tried.clear()
                self._swept.clear()
                self._wake.set()
        if is_stopped(self._shared):
            self._attempts.cancel()

    def may_fix(self, service: str) -> bool:
        """Whether pull requests are on for the errors of `service`."""
        is_on = self._settings.config.filing.is_on and not is_stopped(self._shared)
        return is_on and self._is_allowed(self._settings.policy.repository_of(service))

    def _is_allowed(self, repository: str) -> bool:
        return self._settings.config.pulls.allows(repository)

    async def run(self) -> None:
        """Work after each run of issues, until cancelled."""
        while True:
            await self._wake.wait()
            await self.work()

    async def work(self) -> None:
        """Follow the open pull requests, and propose new ones. Raises nothing."""
        self._wake = trio.Event()
        if self._config != self._settings.config.pulls:
            self._config = self._settings.config.pulls
            self._tried.clear()
        for repository in self._settings.config.github.repositories:
            try:
                if self._shared.value("panic", "fleet") == "close":
                    await self._close_all(repository)
                elif self._is_allowed(repository) and self._issues.why_not(repository) is None:
                    await self._work(repository)
            except (Failure, StoreError, SetupError, OSError, self._workshop.trouble) as error:
                log.warning("cannot propose fixes now", repository=repository, reason=str(error))
            except Exception:  # fixers read any repository, and a bug in one must not stop the node
                log.exception("could not look for a fix", repository=repository)

    async def _work(self, repository: str) -> None:
        if await self._issues.github.check_token():
            return
        broken = find_broken(self._shared, (group for place, group in self._seen if place == repository))
        listed = await self._list(repository)
        await self._record_lost(repository, listed)
        failed = await self._follow_all(repository, listed)
        await self._record_returns(repository)
        await self._drive(begin_rounds(self._shared, repository, broken))
        await self._propose_all(repository, listed, failed)
        of_all = repository.lower() in map(str.lower, self._config.review_all)
        if of_all or repository.lower() in map(str.lower, self._config.review):
            await self._drive(request_reviews(self._shared, repository, listed, of_all))

    async def _list(self, repository: str) -> Pulls:
        try:
            return await self._drive(ask(ListPulls(repository)))
        except Rejected as failure:
            for group in await self._choose(repository) if failure.text == PULLS_OFF else ():
                if self._record((repository, group)) is None and (
                    task := await self._task(repository, group)
                ):
                    await self._hold(task, PULLS_OFF)
            raise

    async def _record_returns(self, repository: str) -> None:
        for group in [group for place, group in self._returned if place == repository]:
            for call in note_return(self._shared, group, repository):
                await self._perform(call)
            self._returned.discard((repository, group))

    async def _propose_all(self, repository: str, listed: Pulls, failed: list[OpenPull]) -> None:
        room = count_room(self._shared, repository, listed, self._issues.filing_settings.login)
        due = await self._choose(repository) if room > 0 else []
        due = [group for group in due if not awaits_run(self._shared, group, repository, listed)]
        failed = [this for this in failed if not self._must_wait(repository, this.group)]
        if not failed and not due:
            return
        try:
            try:
                files = await self._download(repository)
            except (Rejected, self._workshop.trouble) as error:
                if isinstance(error, Rejected) and error.stops:
                    raise
                await self._postpone_all(repository, due, str(error))
                return
            for this in failed:
                await self._try_again(this, files)
            for group in due:
                room -= await self._take_up(repository, group, files, listed)
                # Checks take long, and the open pull requests must not wait for all of them.
                if room <= 0 or self._wake.is_set():
                    break
        finally:
            self._archive.unlink(missing_ok=True)

    # Open pull requests

    async def _record_lost(self, repository: str, listed: Pulls) -> None:
        login = self._issues.filing_settings.login
        for group, found in find_lost(self._shared, repository, listed, login):
            await self._drive(save(group, repository, found))

    async def _follow_all(self, repository: str, listed: Pulls) -> list[OpenPull]:
        """Follow the open pull requests. Returns those whose checks failed."""
        failed: list[OpenPull] = []
        for group, record in restraint.records(self._shared, repository).items():
            if record.state not in (*restraint.OPEN, "assigned"):
                continue
            releases = await run_in_slices(known_releases(group, self._known))
            this = OpenPull(repository, group, record, releases)
            try:
                if red := await self._follow(this, listed):
                    failed.append(this._replace(record=red))
            except Rejected as failure:
                if failure.stops and failure.reason is not Reason.FORBIDDEN:
                    raise
                about = {"repository": repository, "number": record.number}
                log.warning("cannot check the state of a pull request", reason=str(failure), **about)
        return failed

    async def _follow(self, this: OpenPull, listed: Pulls) -> PullRecord | None:
        """Returns its newest record if its checks failed."""
        repository, group, record, _ = this
        settings = self._issues.filing_settings
        if not record.number:
            if task := await self._task(repository, group):
                await self._drive(copilot.verify(task, record, listed, settings))
            return None
        pull = next((each for each in listed.pulls if each.number == record.number), None)
        pull = pull or await self._drive(ask(ReadPull(repository, record.number)))
        if pull.merged:
            await self._perform(
                await run_in_slices(note_merge(group, repository, record, pull.closed_at, self._known))
            )
        done = await self._drive(follow(this, pull, settings, listed.at))
        self._report(this, done.record)
        return done.record if done.failed else None

    async def _try_again(self, this: OpenPull, files: Files) -> None:
        task = await self._task(this.repository, this.group)
        proposal = None
        if task:
            issue = await self._drive(read_open(this.repository, task.number)) if task.request else None
            made = await self._attempts.make(
                task, issue, self._fixing(this.repository), files, this.record
            )
            if isinstance(made, Proposal):
                proposal = made
            else:
                log.warning("could not make a fix again", group=this.group, reason=made.why)
        settings = self._issues.filing_settings
        steps = try_again(this, proposal, self._config.protected, settings)
        self._report(this, await self._drive(steps))
        self._attempts.forget(this.repository, this.group)

    def _report(self, this: OpenPull, now: PullRecord) -> None:
        if now.state == "assigned" and now.checks != this.record.checks:
            self._notify(
                Outcome(this.group, this.repository, "filed", COPILOT_NEWS[now.checks], now.number)
            )
        if now.state == this.record.state:
            return
        log.info("pull request changed", repository=this.repository, number=now.number, state=now.state)
        if now.state in NEWS:
            self._notify(Outcome(this.group, this.repository, "filed", NEWS[now.state], now.number))

    # New pull requests

    async def _choose(self, repository: str) -> list[str]:
        """The groups to take up now."""
        now, elapsed = self._clock.now(), self._clock.elapsed()
        seen = {group for place, group in self._seen if place == repository}
        capped = [group for place, group in self._capped if place == repository]
        beyond = [group for place, group in self._beyond_share if place == repository]
        resting = {place for place, tried in self._tried.items() if elapsed - tried < AGAIN}
        due = due_groups(self._shared, repository, seen, now)
        fresh = (
            group
            for group in due
            if (repository, group) not in resting and not self._must_wait(repository, group)
        )
        chosen, held = await run_in_slices(choose(fresh, capped, self._known, beyond))
        for group in held:
            if self._record((repository, group)) is None:
                await self._drive(save(group, repository, PullRecord("none", at=int(now), why=OUTAGE)))
        return chosen

    def _must_wait(self, repository: str, group: str) -> bool:
        return self._attempts.must_wait(
            group, self._record((repository, group)), self._fixing(repository)
        )

    async def _take_up(self, repository: str, group: str, files: Files, listed: Pulls) -> bool:
        """Propose a fix, or record why there is none. Returns whether there is a new pull request."""
        place, settings = (repository, group), self._issues.filing_settings
        task = await self._task(repository, group)
        issue = None
        if task and (task.request or not await self._is_muted(group)):
            issue = await self._drive(read_open(repository, task.number))
        self._tried[place] = self._clock.elapsed()
        if not task or not issue:
            self._seen.discard(place)
            return False
        made = await self._attempts.make(task, issue, self._fixing(repository), files)
        has_copilot = repository.lower() in map(str.lower, self._config.copilot)
        if has_copilot and isinstance(made, NoProposal) and made.why.startswith((NO_FIXER, UNFIT)):
            why = why_paused(copilot.COPILOT, self._shared, repository, task.now)
            made = NoProposal(why, copilot.COPILOT, is_paused=True)
        if isinstance(made, Proposal):
            fixer, protected = made.fix.fixer, self._config.protected
            steps = settle(made, listed, self._shared, protected, settings, self._retries[place])
        elif made.why:
            await self._decline(task, made)
            return False
        else:
            fixer, steps = made.fixer, copilot.hand_over(task, settings, self._retries[place])
        self._tried.pop(place, None)
        try:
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
            "looked for a fix", group=group, state=record.state, number=record.number, reason=record.why
        )
        if MANUAL in issue.labels and record.state in ("draft", "waiting", "assigned"):
            await self._perform(RemoveLabel(repository, issue.number, MANUAL))
        return record.number > 0

    async def _postpone_all(self, repository: str, groups: list[str], why: str) -> None:
        """The files cannot be used, so these errors do not make the node download them again today."""
        log.warning("cannot read the repository", repository=repository, reason=why)
        for group in groups:
            place = (repository, group)
            self._tried[place] = self._clock.elapsed()
            if (task := await self._task(*place)) and not await self._is_muted(group):
                none = PullRecord("none", at=int(task.now), why=why)
                await self._drive(
                    postpone(task, none, self._record(place), self._issues.filing_settings)
                )

    async def _decline(self, task: FilingTask, made: NoProposal) -> None:
        place, settings = (task.repository, task.group), self._issues.filing_settings
        if made.is_paused:
            self._tried.pop(place, None)
            await self._hold(task, made.why, made.fixer)
        elif made.fixer:
            none = PullRecord("none", made.fixer, int(task.now), why=made.why)
            await self._drive(postpone(task, none, None, settings))
        else:
            await self._drive(leave_to_people(task, made.why, self._record(place), settings))

    async def _hold(self, task: FilingTask, why: str, fixer: str = "") -> None:
        """Record why there is no pull request yet. A person who has asked for one gets a comment."""
        none, settings = PullRecord("none", fixer, int(task.now), why=why), self._issues.filing_settings
        await self._drive(
            explain(task, none, settings) if task.request else save(task.group, task.repository, none)
        )

    async def _download(self, repository: str) -> Files:
        head = await self._drive(ask(ReadHead(repository)))
        self._archive.unlink(missing_ok=True)  # a killed node leaves it behind
        await self._github.download_archive(repository, head.sha, self._archive)
        return await self._fixing(repository).read_files(
            head, lambda path: self._github.read_history(repository, head.sha, path)
        )

    def _fixing(self, repository: str) -> Fixing:
        environment = self._settings.environment
        return Fixing(
            self._workshop, self._config, environment, repository, self._archive, self._archive.parent
        )

    async def _is_muted(self, group: str) -> bool:
        verdicts = await run_in_slices(judge(group, self._known, self._settings.policy))
        return verdicts[0].state == "muted"

    def _record(self, place: Place) -> PullRecord | None:
        repository, group = place
        return read_pull(self._shared.value("pull", issue_subject(group, repository)))

    async def _task(self, repository: str, group: str) -> FilingTask | None:
        """The task for which the claim is won. None: the error has no issue, or is unknown."""
        shared, now = self._shared, self._clock.now()
        fact = shared.fact(FactKey(repository, group, generation_of(shared, group, repository)))
        since = fact.since if fact else now
        made = await run_in_slices(bundle(group, repository, since, self._known, self._settings.policy))
        number = filed_number(group, repository, shared)
        if request := read_request(shared, group, repository):
            made, number = made or bundle_of(group, repository, request), number or request.number
        if made is None or not number:
            return None
        merged = read_round(shared, group, repository).number
        made = replace(made, generation=made.generation + merged)
        return FilingTask(
            made,
            now,
            draw_nonce(),
            number=number,
            kind="pull",
            round=merged,
            request=request.count if request else 0,
        )

    async def _close_all(self, repository: str) -> None:
        """An operator wants all our pull requests closed."""
        if not self._issues.is_elected(repository):
            return
        is_used = self._is_allowed(repository) or restraint.records(self._shared, repository)
        if is_used and repository not in self._swept:
            await self._record_lost(repository, await self._github.perform(ListPulls(repository)))
            self._swept.add(repository)
        for group, record in restraint.records(self._shared, repository).items():
            if record.state not in restraint.OPEN:
                continue
            if (await self._github.perform(ReadPull(repository, record.number))).open:
                call = EditIssue(repository, record.number, open=False)
                await self._issues.performer.perform_outward(self._github, call)
                await self._drive(save(group, repository, replace(record, state="ignored")))

    @property
    def _github(self) -> "GitHub":
        github = self._issues.github.github
        if github is None:
            raise NotSent(Reason.NO_TOKEN)
        return github

    async def _drive(self, steps: Steps[T]) -> T:
        return await drive(steps, self._perform)

    async def _perform(self, call: Call[Any]) -> Any:
        return await self._issues.performer.perform(self._github, call)

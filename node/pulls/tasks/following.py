"""Follow the open pull requests of a repository: their checks, reviews, conflicts and ends."""

from collections import defaultdict

import structlog
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.github.calls import EditIssue
from aggregator.github.failures import Rejected
from aggregator.pulls.calls import ListPulls, Pulls, ReadPull
from aggregator.pulls.causes.report import note_merge
from aggregator.pulls.following.follow import OpenPull, follow, give_up, known_releases
from aggregator.pulls.following.standing import read_standing
from aggregator.pulls.proposing import copilot, restraint
from aggregator.pulls.proposing.propose import save
from aggregator.pulls.proposing.recover import find_lost
from aggregator.pulls.reverts.reverted import is_revert
from aggregator.pulls.rounds.conversation import read_conversation, record_reviews
from aggregator.state import PullRecord
from node.clock import run_in_slices
from node.pulls.tasks.pull_tools import PullTools

PER_POLL = 5  # pull requests of a repository; they take turns

log = structlog.get_logger("pulls")


class Follower:
    def __init__(self, tools: PullTools) -> None:
        self._tools, self._shared = tools, tools.shared
        self.red = defaultdict[str, set[str]](set)  # by repository: groups whose checks call for a round
        self._last = dict[str, int]()  # by repository: the pull request at which the last poll ended

    async def follow_all(self, repository: str) -> Pulls:
        """Returns GitHub's list."""
        async with self._tools.lock:
            listed = await self._tools.perform(ListPulls(repository))
            await self._record_lost(repository, listed)
            for group, record in restraint.records(self._shared, repository).items():
                if record.state in (*restraint.OPEN, "assigned"):
                    await self._try_to_follow(repository, group, record, listed)
            return listed

    async def poll(self, repository: str) -> bool:
        """Follow the next few of our own. Returns whether one has turned red, or has ended."""
        async with self._tools.lock:
            before, red, last = (
                self._find_open(repository),
                set(self.red[repository]),
                self._last.get(repository, 0),
            )
            if not before or await self._tools.issues.github.check_token():
                return False
            listed = await self._tools.perform(ListPulls(repository))
            turns = sorted(before.items(), key=lambda each: (each[1].number <= last, each[1].number))
            for group, record in turns[:PER_POLL]:
                self._last[repository] = record.number
                await self._try_to_follow(repository, group, record, listed)
            return bool(self.red[repository] - red or before.keys() - self._find_open(repository).keys())

    def _find_open(self, repository: str) -> dict[str, PullRecord]:
        records = restraint.records(self._shared, repository)
        return {group: each for group, each in records.items() if each.state in restraint.OPEN}

    async def _record_lost(self, repository: str, listed: Pulls) -> None:
        for group, found in find_lost(self._shared, repository, listed, self._tools.filing.login):
            await self._tools.drive(save(group, repository, found))

    async def _try_to_follow(
        self, repository: str, group: str, record: PullRecord, listed: Pulls
    ) -> None:
        tools = self._tools
        try:
            if record.number:
                this = OpenPull(repository, group, record, frozenset(), tools.config.ignore_checks)
                await self._follow(this, listed)
            elif task := await tools.task(repository, group):
                await tools.drive(copilot.verify(task, record, listed, tools.filing))
        except Rejected as failure:
            if failure.stops and failure.reason is not Reason.FORBIDDEN:
                raise
            about = {"repository": repository, "number": record.number}
            log.warning("cannot check the state of a pull request", reason=str(failure), **about)

    async def _follow(self, this: OpenPull, listed: Pulls) -> None:
        (repository, group, record, *_), tools, shared = this, self._tools, self._shared
        pull = next((each for each in listed.pulls if each.number == record.number), None)
        pull = pull or await tools.perform(ReadPull(repository, record.number))
        if pull.merged:
            this = this._replace(releases=await run_in_slices(known_releases(group, tools.known)))
            merge = note_merge(
                group, repository, record, pull.closed_at, tools.known, bool(pull.remainder)
            )
            await tools.perform(await run_in_slices(merge))
        standing = read_standing(shared, group, repository)
        record, is_red, is_ready = await tools.drive(
            follow(this, pull, tools.filing, listed.at, standing)
        )
        conversation = read_conversation(shared, group, repository, record.number)
        if is_red and not conversation.running and (conversation.had_automatic or is_revert(group)):
            record, is_red = (
                await tools.drive(give_up(this._replace(record=record), tools.filing)),
                False,
            )
        tools.report(this, record, is_ready)
        if is_red:
            self.red[repository].add(group)
        else:
            self.red[repository].discard(group)
        if record.state in restraint.OPEN and read_standing(shared, group, repository).is_reviewed:
            await tools.drive(record_reviews(shared, repository, group, record.number))

    async def close_all(self, repository: str, with_lost: bool) -> None:
        """An operator wants all our pull requests closed. This goes past the stop of all other calls."""
        tools = self._tools
        async with tools.lock:
            if with_lost:
                await self._record_lost(repository, await tools.github.perform(ListPulls(repository)))
            for group, record in self._find_open(repository).items():
                if (await tools.github.perform(ReadPull(repository, record.number))).open:
                    call = EditIssue(repository, record.number, open=False)
                    await tools.issues.performer.perform_outward(tools.github, call)
                    await tools.drive(save(group, repository, replace(record, state="ignored")))

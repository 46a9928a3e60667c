"""When a round on an open pull request begins, and how it ends.

A round is recorded before the agent starts, and removed after its answer. So the next process finds it. That process
pushes the change if it has it, starts the agent if no run was booked, and otherwise says that the result is lost.
"""

import json
from collections.abc import Collection, Sequence
from typing import Any, NamedTuple

from msgspec.structs import replace

from aggregator.ci.calls import NewAnalyzer, ReadRef
from aggregator.github.calls import ReadHead, SaveDecision, Steps, ask
from aggregator.issues.task import FilingSettings
from aggregator.pulls.calls import Pull, ReadConflict
from aggregator.pulls.comments import approval
from aggregator.pulls.fix import Checked
from aggregator.pulls.following.follow import OpenPull
from aggregator.pulls.following.standing import read_standing
from aggregator.pulls.proposing.restraint import OPEN, records
from aggregator.pulls.rounds.conversation import (
    AT_ONCE,
    answer,
    find_record,
    group_requests,
    list_earlier,
    list_requests,
    note_conversation,
    read_conversation,
    reply,
    tell,
)
from aggregator.pulls.rounds.red_checks import read_red_checks
from aggregator.pulls.rounds.revision import Briefing, with_diagnosis
from aggregator.pulls.rounds.words import read_words
from aggregator.signature.s1 import digest
from aggregator.state import PullRecord, SharedState, canonical, kinds
from aggregator.state.conversation import Conversation, Round, RoundRequest
from aggregator.state.standing import Standing

NO_AGENT = "only a coding agent can follow such a request. Set `pulls.model`, or push to the branch"
NO_FACTS = (
    "no check is red, and the request has no words of its author. Say what to change, as in "
    "`/fix keep the old name`. Quotations, texts of apps and texts that others have edited do not count"
)
HAS_CONFLICT = "it has a conflict. Comment `/fix`, and a new draft that follows this review replaces it"
MOVED = "somebody has pushed to its branch in the meantime. To start again from there, comment `/fix`"


def find_due(shared: SharedState, repository: str, red: Collection[str] = ()) -> list[str]:
    """The groups with a round to begin or to continue. `red`: those whose checks call for one."""
    asked = {
        find_record(shared, group, repository)[0] for group in group_requests(shared, repository, "new")
    }
    conversations = shared.items(kinds.CONVERSATION)
    due = [group for group, place, each in conversations if each.running and place == repository.lower()]
    for group, record in records(shared, repository).items():
        if record.state in OPEN and (group in asked or group in red) and group not in due:
            due.append(group)
    return due


class Dialogue(NamedTuple):
    """The rounds on the pull request of a group. It always shows the present state."""

    shared: SharedState
    repository: str
    group: str
    settings: FilingSettings

    @property
    def record(self) -> PullRecord:
        return self.shared.read(kinds.PULL, self.group, self.repository) or PullRecord("none")

    @property
    def this(self) -> OpenPull:
        return OpenPull(self.repository, self.group, self.record, frozenset())

    @property
    def conversation(self) -> Conversation:
        return read_conversation(self.shared, self.group, self.repository, self.record.number)

    @property
    def successor(self) -> str:
        """The group that gets the next pull request."""
        return canonical(self.shared, self.group)

    @property
    def waiting(self) -> list[RoundRequest]:
        return [
            each
            for each in list_requests(self.shared, self.repository, self.group)
            if each.state == "new"
        ]

    @property
    def requests(self) -> list[RoundRequest]:
        """Those of the running round, or else of the next one."""
        if running := self.conversation.running:
            return [each for each in self.waiting if each.name in running.requests]
        return self.waiting[:AT_ONCE]

    @property
    def earlier(self) -> list[RoundRequest]:
        return list_earlier(self.shared, self.repository, self.group)

    @property
    def standing(self) -> Standing:
        return read_standing(self.shared, self.group, self.repository)

    @property
    def is_red(self) -> bool:
        """Whether our own commit is the head, and its checks have failed."""
        standing = self.standing
        return standing.checks == "red" and standing.head == self.record.head

    @property
    def why_waiting(self) -> str:
        return approval.why_waiting(self.shared, self.group, self.repository)

    def hash_runs(self) -> str:
        runs = (
            self.shared.read(kinds.AGENT, each, self.repository) for each in (self.group, self.successor)
        )
        return digest([json.dumps(each or []) for each in runs], 8)

    def read_head(self, pull: Pull) -> Steps[str]:
        """The head of a pull request lags behind that of its branch."""
        return (yield from ask(ReadRef(self.repository, f"heads/{pull.branch}"))) or pull.head

    def plan(self, pull: Pull) -> Steps[Round]:
        repository = self.repository
        conflict = yield from ask(ReadConflict(repository, pull.number, pull.head))
        if conflict is None:
            conflict = self.standing.conflict
        head = yield from self.read_head(pull)
        base = yield from ask(ReadRef(repository, f"heads/{pull.base}"))
        base = base or (yield from ask(ReadHead(repository))).sha
        names = tuple(each.name for each in self.requests)
        return Round(names, self.record.attempt, head, base, self.hash_runs(), conflict)

    def begin(self, planned: Round) -> Steps[None]:
        return self.save(running=planned, rounds=self.conversation.rounds + 1)

    def read_briefing(
        self, running: Round, new_analyzer: NewAnalyzer, ignored_checks: Collection[str] = ()
    ) -> Steps[Briefing]:
        """The words and the red checks. `/fix` alone repeats the requests that a failed round had."""
        words = yield from read_words(self.repository, self.requests)
        earlier = yield from read_words(self.repository, self.earlier)
        if not words and running.requests and self.conversation.has_failed:
            words, earlier = earlier, []
        red = yield from read_red_checks(self.repository, running.head, new_analyzer, ignored_checks)
        return Briefing(words, earlier, red)

    def postpone(self, why: str) -> Steps[None]:
        text = f"The next round on #{self.record.number} waits, because {why}."
        if requests := self.requests:
            return reply(self.repository, requests, "waits", text, self.settings)
        return tell(self.repository, self.record.number, "round-waits", text, self.settings)

    def point_to_approval(self, requests: Sequence[RoundRequest]) -> Steps[None]:
        number = self.record.number
        text = (
            f"The next version of #{number} {self.why_waiting}. A comment in #{number} shows the diff."
        )
        return reply(self.repository, requests, "approval", text, self.settings)

    def refuse(self, why: str, checked: Checked | None = None) -> Steps[None]:
        text = f"Nothing was pushed to #{self.record.number}, because {why}."
        has_failed = self.conversation.has_failed or why != NO_FACTS
        return self.end(with_diagnosis(text, checked), has_failed)

    def end(self, text: str, has_failed: bool = False, is_pushed: bool = False) -> Steps[None]:
        """Answer the requests. The pull request hears of each commit, and of the automatic round."""
        conversation, requests = self.conversation, self.requests
        is_automatic = bool(conversation.running and not conversation.running.requests)
        is_elsewhere = requests and all(each.number != conversation.number for each in requests)
        if is_automatic or (is_elsewhere and is_pushed):
            start = "The checks failed, so the coding agent got one more round. " if is_automatic else ""
            event = f"round-{conversation.rounds}"
            yield from tell(self.repository, conversation.number, event, start + text, self.settings)
        yield from answer(self.shared, self.repository, requests, text, self.settings)
        yield from self.drop(has_failed=has_failed, is_revised=conversation.is_revised or is_pushed)

    def drop(self, **changes: Any) -> Steps[None]:
        """Remove the running round. Requests without an answer get the next one."""
        old = self.conversation
        had_automatic = old.had_automatic or bool(old.running and not old.running.requests)
        yield from approval.withdraw(self.shared, self.group, self.repository)
        yield from self.save(running=None, had_automatic=had_automatic, **changes)

    def save(self, **changes: Any) -> Steps[None]:
        changed = replace(self.conversation, **changes)
        return ask(SaveDecision(*note_conversation(self.group, self.repository, changed)))

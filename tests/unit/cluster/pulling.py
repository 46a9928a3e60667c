"""Replicas in memory that sync through function calls. They believe every sig, so any page of their members counts."""

from collections.abc import Iterable
from contextlib import closing
from typing import NamedTuple

from aggregator.cluster.membership import FLEET_KEY, Invitation, Member, Roster
from aggregator.cluster.replica import LocalNode, Replica, Validated
from aggregator.cluster.sync2.answer import answer
from aggregator.cluster.sync2.ask import Claims, Follower
from aggregator.cluster.sync2.messages import Answer, Question, pack, read_answer, read_question
from aggregator.counts.ledger import Ledger
from aggregator.counts.page import Origin, Page, read_body
from aggregator.state import Decision, Fact, FactKey, SharedState

FLEET = b"f" * 32
MEMBERS = ("alice", "bob", "carol")


class Round(NamedTuple):
    is_complete: bool
    questions: list[Question]
    answers: list[Answer]
    pages: list[Page]  # that the asking side has accepted

    def name_questions(self) -> list[str]:
        return [type(each).__name__ for each in self.questions]


class Side:
    """One of two nodes. `length`: seconds of a window."""

    def __init__(self, horizon: int = 0, length: int = 900) -> None:
        roster = Roster(FLEET, lambda *_: True, lambda *_: True)
        for peer in MEMBERS:
            roster.add(
                Member(peer, Invitation(FLEET, b"i" * 32, 2.0**40, 5, b"s"), b"s", FLEET_KEY, 0.0, b"s")
            )
        self.ledger, self.state = Ledger(horizon), SharedState()
        node = LocalNode(Origin("me", "r" * 16), length, lambda _: b"s")
        self.replica = Replica(node, roster, self.ledger, self.state)
        self.replica.load()
        self.follower = Follower(self.replica, Claims())

    def take(
        self,
        pages: Iterable[Page] = (),
        facts: Iterable[tuple[FactKey, Fact]] = (),
        decisions: Iterable[Decision] = (),
    ) -> Side:
        contents = [(each, read_body(each.body)) for each in pages]
        self._commit(Validated(contents, list(facts), list(decisions)))
        return self

    def _commit(self, validated: Validated) -> None:
        kept = [content for content in validated.pages if self.ledger.put(*content)]
        for key, fact in validated.facts:
            self.state.put_fact(key, fact)
        for decision in validated.decisions:
            self.state.put_decision(decision)
        self.replica.on_commit(validated._replace(pages=kept))

    def pull_from(self, other: Side, now: float) -> Round:
        """Run one round with encoded messages."""
        done, given = Round(False, [], [], []), None
        with closing(self.follower.follow(now, 0.0)) as steps:
            while True:
                try:
                    step = steps.send(given)
                except StopIteration as end:
                    return done._replace(is_complete=end.value)
                if isinstance(step, Validated):
                    assert not step.refused
                    given = self._commit(step)
                    done.pages.extend(page for page, _ in step.pages)
                else:
                    given = read_answer(pack(answer(read_question(pack(step)), other.replica)))
                    done.questions.append(step)
                    done.answers.append(given)

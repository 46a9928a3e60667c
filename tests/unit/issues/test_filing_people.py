"""People, operators, crashes and time act in any order. Every bug ends with at most one open issue, or a reason."""

import random
from collections import Counter

import pytest

from aggregator.issues.listing import read_own_issue
from aggregator.state import canonical, merge_subject
from tests.seeds import seeds
from tests.unit.desk import Desk, Event, Killed, github
from tests.unit.factories import name

ROOTS = (1, 2, 3)
STEPS = 60
QUIET = 6 * 3600.0  # seconds until everything must be settled


class Story:
    """Two nodes with a shared state, and actions of people in an order from the seed."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.github = github(
            seed, list_lag=self.random.choice([0.0, 300.0]), stale_ref=self.random.choice([0.0, 0.2])
        )
        # operators can create duplicates, so only the end is checked
        self.github.on_change = lambda: None
        alice = Desk(self.github, "alice")
        self.desks = [alice, Desk(self.github, "bob", alice.known)]
        self.actions = [
            self.occur,
            self.occur,
            self.tick,
            self.tick,
            self.tick,
            self.wait,
            self.person,
            self.operator,
        ]

    def run(self) -> None:
        for _ in range(STEPS):
            self.random.choice(self.actions)()

    def occur(self) -> None:
        self.desks[0].see(self.random.choice(ROOTS), count=self.random.choice([1, 3, 30]))

    def wait(self) -> None:
        self.github.world.now += self.random.choice([10.0, 130.0, 700.0, 4000.0, 90_000.0])

    def tick(self) -> None:
        at = self.random.randrange(2)

        def trouble(event: Event) -> None:
            if self.random.random() < 0.02:
                raise Killed
            if self.random.random() < 0.05 and not event.after:
                event.lost = self.random.choice(["request", "answer"])

        try:
            self.desks[at].tick(trouble)
        except Killed:
            self.desks[at] = self.desks[at].restarted()

    def person(self) -> None:
        present = [n for n, stored in self.github.issues.items() if not stored.deleted]
        if not present:
            return
        number = self.random.choice(present)
        match self.random.randrange(8):
            case 0 | 1 | 2:
                self.github.close(
                    number, self.random.choice(["completed", "not_planned", ""]), "passer-by"
                )
            case 3:
                self.github.close(number, "duplicate", duplicate_of=self.random.choice(present))
            case 4:
                self.github.reopen(number)
            case 5:
                self.github.edit(
                    number, self.random.choice(["", "words", self.github.issues[number].issue.body * 2])
                )
            case 6:
                self.github.issues[number].deleted = self.random.random() < 0.3
            case _:
                self.github.locked ^= {number}

    def operator(self) -> None:
        desk, group = self.desks[0], name(self.random.choice(ROOTS))
        match self.random.randrange(5):
            case 0:
                desk.rule("mute", group, self.random.choice([None, {"until": "forever"}]))
            case 1:
                other = name(self.random.choice([n for n in ROOTS if name(n) != group]))
                desk.rule("merge", merge_subject(group, other), self.random.choice([True, None]))
            case 2:
                desk.rule("suppress", group, None)
                desk.rule("generation", group, self.random.randrange(3))
            case 3:
                desk.rule("forget", group, int(desk.world.now))
            case _:
                self.github.refs.pop(group, None)


@pytest.mark.parametrize("seed", seeds(quick=2, long=60, slow=150))
def test_every_bug_ends_with_at_most_one_open_issue_whatever_people_do(seed: int) -> None:
    story = Story(seed)
    story.run()
    story.github.faults.list_lag = story.github.faults.stale_ref = 0.0
    desk = story.desks[0].restarted()
    end = desk.world.now + QUIET
    while desk.world.now < end:
        desk.tick()
        desk.wait()
    assert all(each.state in ("filed", "refused") for each in desk.last), desk.last
    opened = [found for i in story.github.open_issues() if (found := read_own_issue(desk.settings, i))]
    issues_by_group = Counter(canonical(desk.known.shared, found.group) for found in opened)
    assert max(issues_by_group.values(), default=0) <= 1, [
        (f.issue.number, f.group, f.generation) for f in opened
    ]

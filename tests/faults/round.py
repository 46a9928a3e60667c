"""One round: the fleet works, the fault strikes, everything is repaired, and the result is counted.

Afterwards all nodes run and reach each other. Then every bug must have exactly one issue, which is open. Every node
must show this issue, and the exact number of acknowledged occurrences. One more tick of all nodes must change nothing.
"""

import time
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, fields
from typing import Any

import trio

from tests.faults.scene import CALLERS, PATIENCE, Scene, eventually, numbered
from tests.fleet.fleet import FleetNode, all_of, difference, together

BUGS = 2  # new bugs per round, besides one that occurs in all rounds
WORDS = 500  # characters of an error text that are kept; it can contain the whole log of a node
SHOWN = 3  # wrong counts that are printed per node


@dataclass
class Outcome:
    """The result of one round, or the sum of several."""

    rounds: int = 0
    issues_expected: int = 0
    issues_found: int = 0  # bugs with exactly one open issue
    duplicates: int = 0  # additional issues of a bug, open or closed
    counts_wrong: int = 0  # pairs of node and error
    lost: int = 0  # acknowledged occurrences that are missing on the worst node
    occurrences: int = 0
    seconds: float = 0.0
    steps: list[tuple[str, float]] = field(default_factory=list[tuple[str, float]])  # name and seconds
    trouble: list[str] = field(default_factory=list[str])

    def __add__(self, other: Outcome) -> Outcome:
        return Outcome(
            **{each.name: getattr(self, each.name) + getattr(other, each.name) for each in fields(self)}
        )

    def kept(self, doubles: bool = False) -> bool:
        """Whether the promises were kept. `doubles`: the fault itself creates second issues, which the fleet closes."""
        exact = not (self.counts_wrong or self.lost or self.trouble)
        return exact and self.issues_found == self.issues_expected and (doubles or not self.duplicates)


async def run_round(scene: Scene, strike: Callable[[Scene], Awaitable[None]], number: int) -> Outcome:
    began, outcome = time.monotonic(), Outcome(rounds=1)
    first = 1 + number * BUGS
    scene.bugs = list(range(first, first + BUGS))
    before = scene.expected().total()
    await trio.to_thread.run_sync(lambda: scene.fleet.hub.steer("/requests", method="DELETE"))
    async with scene.at_work():
        await _run_step(outcome, "fault", lambda: strike(scene))
        await _run_step(outcome, "repair", lambda: mend(scene))
    await _run_step(outcome, "acknowledged", scene.acknowledged)
    expected = scene.expected()
    outcome.occurrences = expected.total() - before
    await _run_step(outcome, "all see each other", lambda: eventually(scene.fleet.all_linked))
    await _run_step(outcome, "counts are equal", lambda: eventually(lambda: all_show(scene, expected)))
    await _run_step(outcome, "each bug is filed", lambda: eventually(lambda: settled(scene, expected)))
    await _run_step(outcome, "another tick", lambda: tick(scene))
    await judge(scene, expected, outcome)
    outcome.seconds = time.monotonic() - began
    return outcome


async def _run_step(outcome: Outcome, name: str, step: Callable[[], Awaitable[None]]) -> None:
    """Run a step and note its error, so that the remaining checks still run."""
    began = time.monotonic()
    try:
        await step()
    except trio.TooSlowError:
        outcome.trouble.append(f"not in {PATIENCE:.0f} s: {name}")
    except Exception as error:  # a failed step must not end the following rounds
        outcome.trouble.append(f"{name}: {error!r}"[:WORDS])
    outcome.steps.append((name, round(time.monotonic() - began, 1)))


async def mend(scene: Scene) -> None:
    """Undo all faults: repair the network and GitHub, and start all nodes."""
    scene.wires.heal()
    await trio.to_thread.run_sync(scene.fleet.hub.calm)
    for node in scene.fleet:
        if node.alive():
            node.thaw()
    for node in scene.fleet:
        if not node.alive():
            node.kill()
    await scene.fleet.start(*(node.name for node in scene.fleet if not node.runs))


async def all_show(scene: Scene, expected: Mapping[str, int]) -> bool:
    return all([await node.shown() == expected for node in scene.fleet])


async def settled(scene: Scene, expected: Mapping[str, int]) -> bool:
    """Whether every node shows the one open issue of every error. All callers of a bug must be one error."""
    errors = len(expected) - (CALLERS - 1) * len(scene.shared_bugs)
    return await all_of(_shows_issues(scene, node, errors) for node in scene.fleet)


async def _shows_issues(scene: Scene, node: FleetNode, errors: int) -> bool:
    rows = await node.errors()
    every = await trio.to_thread.run_sync(scene.issues)
    there = {issue["number"] for issue in every if issue["state"] == "open"}
    named = {row.issue.number for row in rows if row.issue}
    return len({row.group for row in rows}) == errors == len(there) and named == there


async def tick(scene: Scene) -> None:
    await together(lambda node: node.bundle(), scene.fleet)


async def judge(scene: Scene, expected: Mapping[str, int], outcome: Outcome) -> None:
    """Count the issues, and the errors on each node."""
    count_issues(outcome, scene.bugs, await trio.to_thread.run_sync(scene.issues), scene.shared_bugs)
    for node in scene.fleet:
        count_counts(outcome, node.name, expected, await node.shown())


def count_issues(
    outcome: Outcome, new: Sequence[int], issues: Iterable[Mapping[str, Any]], shared: Sequence[int] = ()
) -> None:
    """Check the issues. `new`: the bugs of this round. Earlier bugs, and bug 0 of all rounds, have an issue already.

    `shared` lists the bugs with several callers of all rounds.
    """
    every = list(issues)
    ever = Counter(numbered(issue) for issue in every)
    there = Counter(numbered(issue) for issue in every if issue["state"] == "open")
    first = new[0] == 1
    ours = [0, *new] if first else [*new]
    ours += [bug for bug in shared if -bug in new]
    outcome.issues_expected += len(ours)
    outcome.issues_found += sum(there[bug] == 1 for bug in ours)
    outcome.duplicates += sum(ever[bug] - 1 for bug in ours if ever[bug])
    known = [*shared, 0, *range(1, new[-1] + 1)]
    wrong = [bug for bug in known if there[bug] != 1]
    strange = [bug for bug in ever if bug not in known]
    if wrong or strange:
        outcome.trouble.append(
            f"errors without exactly one open issue: {wrong}; issues of unknown errors: {strange}"
        )


def count_counts(
    outcome: Outcome, name: str, expected: Mapping[str, int], shown: Mapping[str, int]
) -> None:
    """Compare the counts that node `name` shows with the acknowledged ones."""
    wrong = difference(expected, shown)
    outcome.counts_wrong += len(wrong)
    outcome.lost = max(outcome.lost, sum(max(0, should - does) for does, should in wrong.values()))
    for each, (does, should) in list(wrong.items())[:SHOWN]:
        outcome.trouble.append(f"{name} shows {does} instead of {should} occurrences of {each}")

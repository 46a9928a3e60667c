"""One run of a plan: faults occur for a while, then all are repaired. The promises are checked all the time."""

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.github.markers import read_issue_marker
from node.config.values import Duration
from tests.simulation import callers, checks, duplicates
from tests.simulation.director import Director, Stage
from tests.simulation.github import Faults, VirtualGitHub
from tests.simulation.network import Wires
from tests.simulation.node import WINDOW, SimNode
from tests.simulation.plan import SCENARIOS, Plan
from tests.simulation.replaced import LOOK, replaced
from tests.simulation.truth import CALLS, NOISE, Truth, error_of
from tests.simulation.world import START, World

THRESHOLD = 3
LONGEST = 8 * 3600.0  # seconds after the repair: longer than every takeover age, cap and deferred window


class Broken(AssertionError):
    """A broken promise. `timeline` shows the events before it."""

    def __init__(self, text: str, timeline: list[str]) -> None:
        super().__init__(text)
        self.timeline = timeline


def play(plan: Plan) -> World:
    """Run the plan and return the final world, or raise `Broken`."""
    stage = make(plan)
    try:
        perform(stage, plan)
    except Exception as error:
        text = (str(error) if isinstance(error, AssertionError) else repr(error)).split("\n", 1)[0]
        stage.world.tell(f"BROKEN   {text}")
        raise Broken(text, stage.world.timeline) from error
    return stage.world


def make(plan: Plan) -> Stage:
    """Create the nodes of a plan without starting them."""
    world, truth = World(plan.seed), Truth()
    github, wires = VirtualGitHub(world, Faults()), Wires(world)
    stage = Stage(world, truth, github, wires, plan.caps)
    stage.follows_duplicates = any(step.kind == "duplicate" for step in plan.steps)
    for place, name in enumerate(plan.nodes):
        node = SimNode(world, github, name, truth, wires if len(plan.nodes) > 1 else None)
        # links form a ring, so some nodes are no neighbours
        node.neighbours = sorted(
            {plan.nodes[place - 1], plan.nodes[place + 1 - len(plan.nodes)]} - {name}
        )
        node.configure(issues_per_hour=plan.caps)
        node.config = replace(
            node.config, bundle=replace(node.config.bundle, lookback=Duration(plan.lookback))
        )
        node.may_leave = any(step.kind in ("replace", "away") for step in plan.steps)
        node.hears_fleet = any(step.kind == "call" for step in plan.steps)
        if any(step.kind == "away" for step in plan.steps):  # a ring with two gaps would fall apart
            node.neighbours = sorted(set(plan.nodes) - {name})
        stage.nodes[name] = node
    for place in plan.workers:
        stage.workforce.add(place)
    github.on_change = lambda: at_a_change(stage)
    return stage


def at_a_change(stage: Stage) -> None:
    """Called when an issue was created or opened."""
    github = stage.github
    checks.one_open_issue_per_root(github, github.excused)
    newest = github.issues[max(github.issues)].issue
    caller, marker = stage.nodes.get(github.caller), read_issue_marker(checks.KEY, newest.body)
    if (
        newest.created_at != stage.world.now
        or newest.author != checks.BOT
        or newest.number in github.excused
    ):
        return
    checks.there_was_room(github, stage.caps)
    if caller and caller.wires and marker:
        checks.nothing_muted_is_filed(caller, marker[0])


def perform(stage: Stage, plan: Plan) -> None:
    """Raises `AssertionError` if a promise is broken."""
    with replaced(stage.world):
        stage.world.play(partial(_perform, stage, plan))


def run_until(world: World, until: float, look: float = LOOK) -> None:
    """Play the events of `world` without a plan. A longer `look` makes idle days cheap."""
    with replaced(world, look):
        world.play(partial(world.run, until))


async def _perform(stage: Stage, plan: Plan) -> None:
    world, director = stage.world, Director(stage)
    for step in plan.steps:
        world.after(step.at, partial(director.play, step))
    every(world, WINDOW / 3, lambda: during(stage))
    await world.run(START + plan.trouble)
    director.heal()
    await _wait_quiet(stage)
    await world.run(world.now + WINDOW + 120)  # one more tick must change nothing
    in_the_end(stage)
    if callers.list_bugs(stage.truth):
        await callers.further_callers_get_no_issue(stage, THRESHOLD)
        await _wait_quiet(stage)
        in_the_end(stage)
    if plan.workers:
        await stage.workforce.leaves_nothing_behind()


async def _wait_quiet(stage: Stage) -> None:
    last = stage.world.now + LONGEST
    while stage.world.now < last and not quiet(stage):
        await stage.world.run(stage.world.now + WINDOW)


def every(world: World, seconds: float, check: Callable[[], None]) -> None:
    def again() -> None:
        check()
        world.after(seconds, again)

    world.after(seconds, again)


def during(stage: Stage) -> None:
    """Check the promises that must hold at any time."""
    for node in stage.nodes.values():
        if node.process.ready:
            checks.nothing_is_counted_twice(node, stage.truth)
            checks.memory_is_bounded(node)


def quiet(stage: Stage) -> bool:
    """Whether everything has settled, as seen from outside."""
    try:
        in_the_end(stage)
    except AssertionError:
        return False
    return True


def in_the_end(stage: Stage) -> None:
    """Check the promises that must hold after the repair."""
    nodes = list(stage.nodes.values())
    assert all(node.process.ready and not node.process.asleep for node in nodes), "a node does not run"
    checks.settled(stage.clients.values())
    checks.counts_are_exact(nodes, stage.truth)
    checks.the_lookback_is_whole(nodes, stage.truth)
    if len(nodes) > 1:
        checks.they_agree(nodes)
        checks.orders_are_followed(nodes, stage.truth)
    checks.one_open_issue_per_root(stage.github)
    due = due_numbers(stage)
    for node in nodes:
        checks.all_are_filed(node, stage.github, due)
        checks.noise_is_one_error(node, stage.github)
    callers.callers_are_joined(stage, THRESHOLD)
    duplicates.duplicates_are_merged(stage)
    if stage.workforce.workers:
        stage.workforce.all_is_delivered()
        stage.workforce.issues_have_stack_traces()
    during(stage)


def due_numbers(stage: Stage) -> set[int]:
    """The errors that all nodes count often enough to be due. In long plans, each report is enough for that."""
    counts = checks.all_counts_of(next(iter(stage.nodes.values())), forged=True)
    apart = {NOISE, *map(error_of, CALLS)}  # These errors have checks of their own.
    return {
        int(error, 16) for error, count in counts.items() if count >= THRESHOLD and error not in apart
    }


class Job(NamedTuple):
    scenario: str
    seed: int


class Ran(NamedTuple):
    scenario: str
    seed: int
    broken: str  # the broken promise; empty: all hold
    seconds: float  # of virtual time


def run_one(job: Job) -> Ran:
    """For a process of its own, which cannot import `__main__`."""
    try:
        world = play(SCENARIOS[job.scenario](job.seed))
    except Broken as error:
        return Ran(*job, str(error), 0.0)
    return Ran(*job, "", world.now - START)

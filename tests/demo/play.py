"""Run the steps of the demo and collect the result.

An error becomes a problem in the result instead of an exception, so that the rest is still shown.
"""

import shlex
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial

import msgspec

from node.api.client import Refused, Unreachable
from tests.demo.actor import Actor
from tests.demo.cast import CHECKOUT, Bug
from tests.demo.hub import Issue
from tests.demo.process import Broken
from tests.demo.progress import report_progress
from tests.demo.stage import Stage, open_stage
from tests.demo.story import Story
from tests.demo.verdict import BugRow, Facts, judge
from tests.demo.watch import counted, filers, program_errors

VERBS = ("status", "peers", "leader", "issues", "errors")  # commands for looking around
TROUBLE = (Broken, Refused, Unreachable)


class NodeRow(msgspec.Struct, frozen=True, kw_only=True):
    """One node at the end of the demo."""

    name: str
    counted: int  # occurrences on all nodes, as this node counts them
    by_gossip: int  # pages received by gossip since its start


class Result(msgspec.Struct, frozen=True, kw_only=True):
    problems: list[str]
    bugs: list[BugRow]
    nodes: list[NodeRow]
    elected: list[str]  # names by rank
    seconds: float
    kills: int
    issues: int
    asked_for: int  # requests for a new issue, including lost ones
    issue: Issue | None
    look: list[str]  # with `--keep`: commands for looking around; the last one stops the fleet
    web: str  # With `--keep`, this command serves the web page until it is interrupted.


def play(story: Story, keep: bool = False) -> Result:
    """Run a demo. With `keep`, the fleet continues to run afterwards."""
    try:
        with open_stage(keep) as stage:
            began = time.monotonic()
            problems = run_steps(stage, story)
            return collect(stage, story.bugs, problems, round(time.monotonic() - began, 1), keep)
    except KeyboardInterrupt:
        print("demo: interrupted; all its processes and files are removed", file=sys.stderr)
        raise


def run_steps(stage: Stage, story: Story) -> list[str]:
    """Print a line for each step on standard error. Returns what went wrong."""
    with report_progress(stage) as progress:
        for name, step in story.steps:
            began = time.monotonic()
            try:
                done, mark, problems = step(stage), "ok", list[str]()
            except TROUBLE as error:
                done, mark, problems = str(error).partition("\n")[0], "!!", [str(error)]
            progress.print_step(time.monotonic() - began, mark, f"{name}: {done}")
            if problems:
                return problems
    return []


def collect(
    stage: Stage, bugs: Sequence[Bug], problems: list[str], seconds: float, keep: bool
) -> Result:
    facts = Facts(
        did=stage.did(),
        errors={name: _ask(partial(program_errors, actor), []) for name, actor in stage.actors.items()},
        issues=_ask(lambda: stage.hub.issues(), []),
        filers=_ask(lambda: filers(stage), {}),
        peers={actor.peer: name for name, actor in stage.actors.items()},
        asked_for=_ask(lambda: stage.hub.issues_asked_for(), 0),
        lost=stage.lost,
    )
    rows, wrong = judge(bugs, facts)
    number = next((row.issue for row in rows if row.service == CHECKOUT.name), 0)
    look, web = _look(stage) if keep else ([], "")
    return Result(
        problems=problems + wrong,
        bugs=rows,
        nodes=[row for actor in stage.running if (row := _ask(partial(_node, actor), None))],
        elected=stage.order,
        seconds=seconds,
        kills=stage.kills,
        issues=len(facts.issues),
        asked_for=facts.asked_for,
        issue=next((issue for issue in facts.issues if issue.number == number), None),
        look=look,
        web=web,
    )


def _node(actor: Actor) -> NodeRow:
    received = actor.node.status().gossip.get("received_pages", 0)
    return NodeRow(name=actor.name, counted=counted(actor), by_gossip=received)


def _ask[T](question: Callable[[], T], otherwise: T) -> T:
    """Return `otherwise` if a node does not answer; the problems already give the reason."""
    with suppress(*TROUBLE):
        return question()
    return otherwise


def _look(stage: Stage) -> tuple[list[str], str]:
    """Return the values of `Result.look` and `Result.web`."""
    end = shlex.join(("sh", str(stage.write_end())))
    if not stage.actors:  # The demo failed before it created a node.
        return [end], ""
    aggregator = shlex.join(("sh", str(stage.write_shortcut())))
    look = [f"{aggregator} {verb}" for verb in VERBS]
    return [*look, f"curl {stage.hub.control}/issues", end], f"{aggregator} web"

# pyright: reportPrivateUsage=false
"""Functions of earlier releases, on top of today's code. `aggregator.upgrade.names` serves them at their released
paths."""

import re
import time
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any

from aggregator.pulls.calls import PushCommit
from aggregator.pulls.files import diff
from aggregator.pulls.fix import Change, Checkout
from aggregator.state import machine_name
from aggregator.times import SECONDS, read_amount
from aggregator.times import is_bare_number as is_bare_number
from node.config import edit
from node.config.values import SPELLINGS, to_toml
from node.github.repository import Session
from node.pulls.api import PullQueries
from node.pulls.doctor import examine_sandbox
from node.pulls.github.checks import WireWorkflowRun
from node.pulls.github.files import prepare_changes
from node.sandbox import agent as untyped_agent
from node.sandbox import runner, start
from node.sandbox.agent import Meter, Model
from node.sandbox.check import read_contents
from node.sandbox.connection import Answer as Answer
from node.sandbox.connection import is_too_large as is_too_large
from node.sandbox.inside.files import below_top as below_top
from node.sandbox.inside.files import matches as matches
from node.sandbox.inside.programs import forbid_sockets as forbid_sockets
from node.sandbox.inside.programs import used_memory as used_memory

if TYPE_CHECKING:
    from node.cluster.service import Cluster

_agent: Any = untyped_agent


def name_absent_filers(cluster: "Cluster | None") -> list[str]:
    if cluster is None:
        return []
    filers, last = cluster.election.find_filers(), cluster.election.find_last_filers()
    absent = {peer for repository, peer in last.items() if repository not in filers}
    return sorted(machine_name(cluster.replica.state, peer) for peer in absent)


def write_diff(changes: Iterable[Change], checkout: Checkout, archive: Path) -> Iterator[str]:
    changes = list(changes)
    old = read_contents(archive, {change.path for change in changes})
    yield from re.findall(r".*\n", diff.write_diff(changes, old, checkout.executable))


# Settings


def tables() -> str:
    lines = list[str]()
    for section, made_of in edit.SECTIONS.items():
        lines += [
            f"## {section}\n\n{made_of.__doc__}\n",
            "| key | default | what it does |\n|---|---|---|",
        ]
        for each in edit._documented(section):
            lines.append(f"| `{each.key}` | `{edit._literal(to_toml(each.default))}` | {each.effect} |")
        lines.append("")
    return "\n".join(lines)


def parse_units(text: str, units: Mapping[str, float]) -> float:
    """`units` has one spelling of each unit. -1: the text is no amount."""
    factors = dict[str, float]()
    for unit, factor in units.items():
        of_time = [name for name, seconds in SECONDS.items() if seconds == SECONDS.get(unit)]
        factors |= dict.fromkeys(of_time or SPELLINGS[unit].split(), factor)
    amount = read_amount(text, factors)
    return -1.0 if amount is None else amount


# GitHub


def newest_runs(runs: Iterable[WireWorkflowRun]) -> list[WireWorkflowRun]:
    ordered = sorted(runs, key=lambda run: (run.run_started_at or "", run.id))
    newest = {(run.workflow_id, run.event): run for run in ordered}.values()
    went_on = {run.workflow_id for run in newest if run.conclusion not in ("cancelled", "skipped")}
    return [run for run in newest if run.conclusion != "cancelled" or run.workflow_id not in went_on]


async def check_base(session: Session, name: str, commit: str, originals: Mapping[str, str]) -> str:
    without_changes = PushCommit(name, "", commit, "", (), "", 0, tuple(originals.items()))
    return (await prepare_changes(session, without_changes))[0]


# The sandbox


def end_with_node() -> None:
    runner.read_requests(SimpleQueue())


def arguments(
    network: bool, limits: start.Limits, sources: dict[str, int] | int = 0, *, source: int = 0
) -> list[str]:
    """0.2.0 passes the descriptor of one program, and 0.3.0 those of several."""
    if isinstance(sources, dict):
        return start.list_options(network, limits, sources)
    program = ["--perms", "0444", "--ro-bind-data", str(source or sources), "/runner.py"]
    return [*program, *start.list_options(network, limits, {})]


def create_agent(*given: Any, **named: Any) -> Any:
    """0.2.0 passes five arguments, and 0.3.0 four."""

    def create(name: str, url: str, key: str, dollars: float, seconds: int) -> Any:
        return _agent.build_agent(
            Model(name, url, key, ""), Meter(), dollars, time.monotonic() + seconds
        )

    return (create if len(given) + len(named) == 5 else _agent.build_agent)(*given, **named)


def run(agent: Any, task: str, meter: Meter | None = None, end: float | None = None) -> str:
    return run_agent(agent, task, meter or Meter(), end or time.monotonic() + _agent.SECONDS)


def run_agent(agent: Any, task: str, meter: Meter, end: float) -> str:
    trouble = _agent.run_model(agent, task, Model("", "", "", ""), meter, end)
    return trouble.found.strip() if trouble else ""


check_sandbox = examine_sandbox
issuequeries_pulls = PullQueries.pulls
issuequeries_fix_report = PullQueries.fix_report
issuequeries_proven_causes = PullQueries.proven_causes

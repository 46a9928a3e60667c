"""What fixes and CI add to the answers and commands of a full node. The core works with empty lists."""

from collections.abc import Awaitable, Callable
from typing import Protocol

from aggregator.github.calls import Steps
from aggregator.issues.task import FilingSettings
from aggregator.issues.triage.comments import Command
from aggregator.state import SharedState
from node.api.schemas.decisions import DecisionRequest, Ruled
from node.api.schemas.status import Finding
from node.api.services import Services
from node.ci.api import find_ci_problems, measure_workflows
from node.ci.doctor import examine_watch
from node.context import Context
from node.pulls.api import decide_on_fix, warn_of_fixers
from node.pulls.categories import OwnCategories
from node.pulls.comments import FixOrders
from node.pulls.doctor import examine_agent


class Orders(Protocol):
    """What people may order on GitHub."""

    def list_commands(self, repository: str) -> dict[str, Command]: ...
    def obey_labels(self, repository: str, settings: FilingSettings, now: float) -> Steps[None]: ...


ORDERS: list[Callable[[Context, SharedState], Orders]] = [FixOrders]
# By the action of `POST /v1/decisions`. Each also gets the user.
DECISIONS: dict[str, Callable[[Services, DecisionRequest, str], Awaitable[Ruled]]] = {
    "approve": decide_on_fix,
    "reset": decide_on_fix,
}
# `status` shows problems with their remedies, and then warnings. `doctor` shows findings.
PROBLEMS: list[Callable[[Services], list[tuple[str, str]]]] = [find_ci_problems]
WARNINGS: list[Callable[[Services], list[str]]] = [warn_of_fixers]
FINDINGS: list[Callable[[Services], list[Finding]]] = [examine_agent, examine_watch]
METRICS: list[Callable[[Services, Callable[..., None]], None]] = [measure_workflows]
CATEGORIES = OwnCategories  # for `preview` without a node

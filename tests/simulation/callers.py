"""The promises about bugs with several callers. They take the rule from the reports, and not from the nodes."""

from collections import Counter
from collections.abc import Iterable
from typing import TYPE_CHECKING

from aggregator.github.calls import Issue
from aggregator.github.markers import read_issue_marker
from aggregator.state import canonical, kinds
from tests.simulation import checks
from tests.simulation.client import SimClient
from tests.simulation.mistakes import OUTER, Call, sign_call
from tests.simulation.node import WINDOW, SimNode
from tests.simulation.truth import CALLS, Truth, error_of

if TYPE_CHECKING:
    from tests.simulation.director import Stage

ENOUGH = 3  # With this many direct callers, all callers of a function are one bug.


def list_bugs(truth: Truth) -> list[list[Call]]:
    """The callers that have occurred, by bug."""
    calls = [call for name, call in CALLS.items() if truth.total[error_of(name)]]
    direct_callers = Counter(function for function, _ in {call[:2] for call in calls})
    bugs: dict[tuple[int, ...], list[Call]] = {}
    for call in calls:
        is_to_blame = direct_callers[call.function] >= ENOUGH
        bugs.setdefault(call[:1] if is_to_blame else call[:2], []).append(call)
    return list(bugs.values())


def callers_are_joined(stage: Stage, threshold: int) -> None:
    """All nodes must form the same errors from the callers, and each error must contain only one bug.

    A bug may remain several errors only if each of them has an issue or a mute of its own.
    """
    first, *others = stage.nodes.values()
    bugs = list_bugs(stage.truth)
    calls = [call for bug in bugs for call in bug]
    errors = _group_calls(first, calls)
    for node in others:
        assert _group_calls(node, calls) == errors, f"{first.place} and {node.place} differ in joins"
    for kind, subject in stage.truth.orders:
        if kind == kinds.MUTE.name and subject in CALLS:
            assert _is_muted(first, subject), f"the mute of caller {CALLS[subject]} is lost"
    for bug in bugs:
        parts = _group_calls(first, bug)
        for group, part in parts.items():
            title = f"the error of the callers {', '.join(map(str, errors[group]))}"
            assert part == errors[group], f"different bugs are joined in {title}"
            issues = _find_issues(stage.github.open_issues(), part)
            assert len(issues) <= 1, f"the issues {issues} are all open for {title}"
            if _is_muted(first, group):
                assert _is_muted_by_operator(stage.truth, bug), f"nobody has muted {title}"
                continue
            assert issues or len(parts) == 1, f"the rest of its bug is not joined with {title}"
            count = sum(stage.truth.total[error_of(sign_call(call))] for call in part)
            assert issues or count < threshold, f"no issue is open for {title}"
            # A caller may have left this error after its occurrences had made the error due.
            count = sum(stage.truth.total[error_of(sign_call(call))] for call in bug)
            assert not issues or count >= threshold, f"an issue is open too early for {title}"


async def further_callers_get_no_issue(stage: Stage, threshold: int) -> None:
    """Report a new outer caller of each bug to the repaired fleet. A bug that has an issue must get no other issue.

    Without this check, a fleet that always files before it joins would keep all promises.
    """
    bugs, nodes = list_bugs(stage.truth), list(stage.nodes.values())
    filed = [bug for bug in bugs if _find_issues(stage.github.open_issues(), bug)]
    known = set(stage.github.issues)
    for number, bug in enumerate(bugs):
        node, call = nodes[number % len(nodes)], bug[0]._replace(outer=len(OUTER) - 1)
        title = f"{node.place}/further-{number}"
        client = stage.clients[title] = SimClient(stage.world, node, title)
        client.submit(call.make_record(count=threshold), sign_call(call))
        bug.append(call)
    await stage.world.run(stage.world.now + WINDOW + 120)
    created = [each.issue for number, each in stage.github.issues.items() if number not in known]
    for bug in filed:
        assert not _find_issues(created, bug), f"the further caller {bug[-1]} has caused another issue"


def _group_calls(node: SimNode, calls: Iterable[Call]) -> dict[str, list[Call]]:
    groups: dict[str, list[Call]] = {}
    for call in calls:
        groups.setdefault(canonical(node.known.shared, sign_call(call)), []).append(call)
    return groups


def _find_issues(issues: Iterable[Issue], calls: list[Call]) -> list[int]:
    """The numbers of the issues that were created for any of these callers."""
    markers = {each.number: read_issue_marker(checks.KEY, each.body) for each in issues}
    return [number for number, marker in markers.items() if marker and CALLS.get(marker[0]) in calls]


def _is_muted(node: SimNode, name: str) -> bool:
    return bool(node.known.shared.read(kinds.MUTE, canonical(node.known.shared, name)))


def _is_muted_by_operator(truth: Truth, bug: list[Call]) -> bool:
    return any((kinds.MUTE.name, sign_call(call)) in truth.orders for call in bug)

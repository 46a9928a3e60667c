"""Which errors of a repository get a pull request now, and which fixers may make one."""

from collections.abc import Collection, Iterable, Iterator
from itertools import islice
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.issues.task import DraftLimits, FilingTask
from aggregator.issues.text.content import bundle
from aggregator.knowledge.totals import Knowledge, Policy, known_brief, services_of
from aggregator.pulls.calls import Pulls
from aggregator.pulls.comments.approval import waits_only_for_ci
from aggregator.pulls.comments.requests import bundle_of, issue_of, read_request, requested_groups
from aggregator.pulls.proposing import copilot, restraint
from aggregator.pulls.proposing.recurring import is_fixable, read_round
from aggregator.pulls.reverts.reverted import is_revert
from aggregator.state import FactKey, PullRecord, SharedState, canonical, generation_of, joined, kinds
from aggregator.state.fixes import FixRequest

AT_ONCE = 50  # errors for which a run looks for a fix
OUTAGE = (
    "the limit on new issues was reached, so this may be an outage; fixes resume when no error waits"
)


class Choice(NamedTuple):
    chosen: list[str]
    held: list[str]  # because of `OUTAGE`


def count_room(
    shared: SharedState,
    repository: str,
    listed: Pulls,
    login: str,
    limits: DraftLimits = restraint.DEFAULT_LIMITS,
) -> int:
    """How many new pull requests a repository may get now."""
    records = restraint.records(shared, repository)
    own = {group: each for group, each in records.items() if each.fixer != copilot.COPILOT}
    return restraint.room(listed, own, login, limits)


def due_groups(
    shared: SharedState, repository: str, seen: Collection[str], now: float, trusts_ci: bool = False
) -> Iterator[str]:
    """The groups that may get a pull request now. `seen`: those with an open issue."""
    records = restraint.records(shared, repository)
    numbers = {record.number for record in records.values() if record.state in restraint.OPEN}
    fixers = {record.fixer for record in records.values()}
    paused = {fixer for fixer in fixers if why_paused(fixer, shared, repository, now)}
    waiting = [group for group, record in records.items() if record.state == "waiting"]
    waiting += [
        group for group, place, _ in shared.items(kinds.MODEL_AWAY) if place == repository.lower()
    ]
    taken = {group for group, each in records.items() if each.number or each.state == "assigned"}
    for group in dict.fromkeys((*waiting, *sorted(requested_groups(shared, repository)), *sorted(seen))):
        if group != canonical(shared, group) or taken & joined(shared, group):
            continue  # merged errors are one bug, which gets one pull request
        record = records.get(group, PullRecord("none"))
        approved = record.why == shared.read(kinds.APPROVE, group, repository)
        is_exempt = trusts_ci and waits_only_for_ci(record.why)
        is_free = record.after not in numbers if record.after else approved or is_exempt
        if record.fixer in paused or is_revert(group) or not is_fixable(shared, group, repository):
            continue
        if record.state == "none" or (record.state == "waiting" and is_free):
            yield group


def choose(
    due: Iterable[str], capped: Iterable[str], known: Knowledge, beyond_share: Iterable[str] = ()
) -> Slowly[Choice]:
    """A user whose errors wait for the limit on new issues (`capped`) probably has an outage, and gets no fixes.

    If they wait only for the share of their service (`beyond_share`), that service gets none.
    """
    noisy = set[str]()
    for group in beyond_share:
        yield
        noisy |= services_of(group, known)
    flooding = set[int]()
    for group in capped:
        flooding |= yield from _users_of(group, known)
    if not flooding and not noisy:
        return Choice(list(islice(due, AT_ONCE)), [])
    choice = Choice([], [])
    for group in due:
        if len(choice.chosen) == AT_ONCE:
            break
        users = yield from _users_of(group, known)
        services = services_of(group, known)
        is_held = (users and users <= flooding) or (services and services <= noisy)
        (choice.held if is_held else choice.chosen).append(group)
    return choice


def _users_of(group: str, known: Knowledge) -> Slowly[frozenset[int]]:
    total = yield from known_brief(group, known)
    return total.users if total else frozenset()


def why_paused(fixer: str, shared: SharedState, repository: str, now: float) -> str:
    """Why a fixer makes no pull request there now; empty: it does."""
    if not fixer:
        return ""
    if fixer == copilot.COPILOT:
        return copilot.why_busy(restraint.records(shared, repository).values(), now)
    return (
        restraint.why_off(fixer, shared)
        or restraint.why_wait(fixer, shared, repository)
        or restraint.why_rest(fixer, shared, now)
    )


def make_task(
    group: str, repository: str, known: Knowledge, policy: Policy, now: float, nonce: str
) -> Slowly[FilingTask | None]:
    """The task for which the claim is won. None: the error has no issue, or is unknown."""
    shared = known.shared
    fact = shared.fact(FactKey(repository, group, generation_of(shared, group, repository)))
    made = yield from bundle(group, repository, fact.since if fact else now, known, policy)
    number, request = issue_of(shared, group, repository), read_request(shared, group, repository)
    record = shared.read(kinds.PULL, group, repository)
    if (
        request is None and record and record.number
    ):  # a pull request may outlast the counts of its error
        request = FixRequest(number, record.title, record.at, count=0)
    made = made or (request and bundle_of(group, repository, request))
    if made is None or not number:
        return None
    earlier = read_round(shared, group, repository).number
    made = replace(made, generation=made.generation + earlier)
    count = request.count if request else 0
    return FilingTask(made, now, nonce, number=number, kind="pull", round=earlier, request=count)

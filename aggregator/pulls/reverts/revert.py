"""`/revert` orders a draft that takes a merged fix back. `take_back` makes that draft."""

import re

from msgspec.structs import replace

from aggregator.github.calls import SaveDecision, Steps, ask, try_ask
from aggregator.issues.triage.comments import Order
from aggregator.pulls.calls import ReadPull
from aggregator.pulls.causes.report import MERGED
from aggregator.pulls.comments.requests import group_of, read_request
from aggregator.pulls.following.merges import Merge, list_merges
from aggregator.pulls.proposing import recurring
from aggregator.pulls.proposing.restraint import OPEN, records
from aggregator.pulls.reverts.reverted import is_revert, revert_group
from aggregator.state import SharedState, canonical, kinds
from aggregator.state.aftermath import RevertOrder
from aggregator.state.declaration import Change
from aggregator.state.fixes import MergedFix

_NAMED = re.compile(r"#(\d{1,9})\b|(\d{1,9})$")


def reaches_revert(shared: SharedState, repository: str, number: int) -> bool:
    """Other bots know `/revert` too, so it counts only on our pull requests, and where somebody asked for a fix."""
    pulls = (*records(shared, repository).values(), *list_merges(shared, repository))
    is_requested = read_request(shared, group_of(shared, repository, number), repository) is not None
    return is_requested or any(each.number == number for each in pulls)


def revert(order: Order) -> Steps[str]:
    """On an issue it means the fix that was merged last, unless it names another one: `/revert #12`."""
    merge = yield from _find_merge(order)
    if isinstance(merge, str):
        return merge
    record, number = merge.revert, merge.number
    pull = (yield from try_ask(ReadPull(merge.repository, record.number))) if record.number else None
    if pull and pull.merged:
        return f"#{record.number} has already reverted #{number}."
    if pull and pull.open:
        return f"The revert of #{number} is already open: #{record.number}."
    if record.state == "waiting":
        return f"The revert of #{number} already {record.why}."
    if record.state != "none" or not merge.aftermath.revert:
        wish = RevertOrder(order.issue.number, int(order.now), order.author)
        yield from order.save("revert", order_revert(merge, wish))
    return (
        f"Reverting #{number}. A draft pull request follows, or a comment that says why there is none."
    )


def _find_merge(order: Order) -> Steps[Merge | str]:
    """A text is the answer if there is nothing to revert."""
    shared, repository, here = order.shared, order.issue.repository, order.issue.number
    group = group_of(shared, repository, here)
    merges = [
        each for each in list_merges(shared, repository) if each.number == here or each.group == group
    ]
    why = "no fix for this issue was merged"
    for name, record in records(shared, repository).items():
        if record.number != here and canonical(shared, name) != group:
            continue
        if is_revert(name):
            return "This pull request is a revert itself. To get a new fix, comment `/fix` on the issue."
        if not record.number or record.state in MERGED:
            continue
        pull = yield from try_ask(ReadPull(repository, record.number))
        if pull and pull.merged:  # since the last run
            fix = MergedFix(name, record.fixer, "", False, 0, int(pull.closed_at))
            merges.append(Merge(shared, repository, pull.number, fix))
        why = f"#{record.number} is not merged" + (
            ". To reject it, close it" if record.state in OPEN else ""
        )
    if named := _NAMED.match(order.argument):
        number = int(named[1] or named[2])
        merges = [each for each in merges if each.number == number]
        why = f"#{number} is not a merged fix for this issue"
    return merges[-1] if merges else f"Nothing was reverted, because {why}."


def revert_breakage(merge: Merge, evidence: str, now: float) -> Steps[None]:
    """The fleet's own order. It gives none after any other order for this merge."""
    thread = yield from merge.read_thread(merge.issue)
    if thread and merge.aftermath.revert is None:
        for change in order_revert(merge, RevertOrder(thread.number, int(now), evidence=evidence)):
            yield from ask(SaveDecision(*change))


def order_revert(merge: Merge, wish: RevertOrder) -> list[Change]:
    """The decisions that make the filer propose a revert. Each further order gets its own branch and claim."""
    shared, repository, group = merge.shared, merge.repository, revert_group(merge.number)
    request = read_request(shared, merge.group, repository)
    after = replace(merge.aftermath, revert=replace(wish, fix_requests=request.count if request else 0))
    changes: list[Change] = [kinds.AFTERMATH.change(merge.number, repository, value=after)]
    if merge.aftermath.revert:
        last = recurring.read_round(shared, group, repository)
        changes.append(
            kinds.PULL_ROUND.change(group, repository, value=replace(last, number=last.number + 1))
        )
    return [*changes, kinds.PULL.change(group, repository, value=None)]

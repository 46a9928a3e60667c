"""A person resolves an error on any node, and the filer closes its issue once.

The request that closes the issue also writes a hidden mark into it. So after a lost answer or a crash, the next filer
can tell an issue that was never closed from one that a person has reopened. Each step may be repeated.
"""

import math
import re
from collections import Counter

from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.steps import Slowly
from aggregator.base.text import code_span, truncate
from aggregator.counts.facets import select_sums
from aggregator.github.calls import Issue, ReadIssue, Steps, ask, save_decision
from aggregator.github.failures import Rejected
from aggregator.issues.kinds.choice import find_kind
from aggregator.issues.kinds.interface import IssuePlan
from aggregator.issues.life.closings import (
    ORDER_MARK,
    Case,
    address_of,
    find_original,
    is_duplicate,
    progress_of,
    record_closing,
    record_reopening,
    save_log,
)
from aggregator.issues.life.duplicates import mark_issue
from aggregator.issues.life.returns import Progress, last_seen
from aggregator.issues.life.turns import change_issue
from aggregator.issues.listing import comment_once, read_own_issue
from aggregator.issues.rules.counting import without_excluded
from aggregator.issues.text.issue_status import with_line
from aggregator.issues.triage.lookups import find_log, find_resolution
from aggregator.knowledge.deploys.releases import find_spans
from aggregator.knowledge.totals import Knowledge, filed_number, signatures_of
from aggregator.state import SharedState, canonical, joined, kinds
from aggregator.state.lookups import rules_of
from aggregator.state.triage import DETAIL_BYTES, Deed, Resolution, name_person

SERVICES = 8  # whose counts an order holds
RECENT_BYTES = 1_500  # of the releases in one order

_MARK = re.compile(ORDER_MARK + r"\d{1,16} -->")


def make_order(group: str, known: Knowledge, deed: Deed, window: int) -> Slowly[Resolution]:
    """The order for the command `resolve` or `unresolve` about a canonical group."""
    ledger, history, shared = known
    signatures, issues = signatures_of(group, known), _find_issues(shared, group)
    earlier = [
        order.at + 1 for each in joined(shared, group) if (order := shared.read(kinds.RESOLVE, each))
    ]
    # The clock of another machine may be ahead. An occurrence that the person has seen is no return.
    at = max(deed.at, math.floor(last_seen(signatures, known) * 1000) + 1, *earlier)
    own = signatures if find_kind(shared, group).has_own_counts else ()
    start, recent = deed.at // 1000 // window * window, set[str]()
    for signature in own:
        yield
        for span in find_spans([signature], ledger, history):
            recent.update(filter(None, span.releases) if span.counts.last >= start else ())
    counted = Counter[str]()
    for signature in own if rules_of(shared).may_exclude else ():
        yield
        for each in select_sums(ledger.sums(signature, [start]), without_excluded(shared)):
            counted[each.service] += each.count
    return Resolution(
        at=at,
        by=deed.by,
        machine=deed.machine,
        issues={repository.lower(): number for repository, number in issues.items()},
        recent=tuple(sorted(recent)) if len(" ".join(recent).encode()) <= RECENT_BYTES else None,
        undo=deed.action == "unresolve",
        counted=dict(counted.most_common(SERVICES)),
        window=start if counted else 0,
    )


def find_waiting(shared: SharedState, name: str) -> list[str]:
    """The repositories in which an order about this group waits for the filer."""
    group = canonical(shared, name)
    return [each for each in _find_issues(shared, group) if _find_order(shared, group, each)]


def obey_order(case: Case, now: float) -> Steps[None]:
    """Carry out the order that waits. If GitHub does not show the issue or its change yet, it goes on waiting."""
    filed = case.filed
    if not _find_order(filed.shared, case.group, filed.repository):
        return
    try:
        own = yield from ask(ReadIssue(filed.repository, case.number))
    except Rejected as failure:
        if failure.reason is not Reason.GONE:
            raise
        yield from save_decision(kinds.SUPPRESS, *filed.names(case.group), value=Reason.GONE.name)
        return
    own = own and (yield from mark_issue(case, own))
    issue = ((yield from find_original(case, own)) or own) if own and is_duplicate(own) else own
    order = _find_order(filed.shared, case.group, filed.repository)  # it may have changed meanwhile
    if own is None or issue is None or order is None:
        return
    if issue.open != order.undo and not _may_change(case, own, issue):
        refusal = Deed(order.at + 1, "refuse", detail=truncate(address_of(issue), DETAIL_BYTES))
        yield from save_log(case, Progress(), [refusal], order.at)
    elif order.undo:
        yield from _reopen(case, issue, order, now)
    else:
        yield from _close(case, issue, order, own.closed_at)


def _close(case: Case, issue: Issue, order: Resolution, not_before: float) -> Steps[None]:
    """`not_before`: when the error's own issue was closed, if `issue` is its original."""
    is_done = _mark(order) in issue.body
    if issue.open and not is_done and progress_of(case).reason is Reason.RESOLVING:
        body = with_line(issue.body, _MARK, _mark(order))
        yield from change_issue(case, issue, IssuePlan(Reason.RESOLVED, open=False, body=body))
        closed = yield from ask(ReadIssue(issue.repository, issue.number))
        if closed is None or (closed.open and _mark(order) not in closed.body):
            return
        issue, is_done = closed, True
    if not issue.open:
        # An order also renews an earlier closing, if the error has returned since.
        is_fix = issue.state_reason != "not_planned" and (is_done or issue.closed_at <= order.at / 1000)
        yield from record_closing(
            case, issue, int(max(issue.closed_at, not_before)), order.at if is_fix else 0
        )
        if is_done:
            yield from _comment(case, issue, order, "Resolved")
    yield from save_log(case, progress_of(case), obeyed=order.at)


def _reopen(case: Case, issue: Issue, order: Resolution, now: float) -> Steps[None]:
    is_done = _mark(order) in issue.body
    is_later = issue.closed_at > order.at / 1000 and issue.closed_by != case.settings.login
    if not (issue.open or is_done or is_later):
        body = with_line(issue.body, _MARK, _mark(order))
        yield from change_issue(case, issue, IssuePlan(Reason.REOPENED, open=True, body=body))
        issue, is_done = replace(issue, open=True), True
    if issue.open and is_done:  # else it was never closed, or a person has closed it since
        yield from _comment(case, issue, order, "Reopened")
        yield from record_reopening(case, now, case.settings.login)
    yield from save_log(case, Progress(), obeyed=order.at)


def _comment(case: Case, issue: Issue, order: Resolution, verb: str) -> Steps[None]:
    """A local user may have the name of a stranger on GitHub, so the comment mentions nobody."""
    person = name_person(*(each and code_span(each) for each in (order.by, order.machine)))
    text = f"{verb} {person}".strip() + "."
    return comment_once(case.settings, issue, f"order-{issue.number}-{order.at}", text, case.settled)


def _may_change(case: Case, own: Issue, issue: Issue) -> bool:
    """The number may belong to a stranger by now, and the original of a duplicate to anybody."""
    filed, settings = case.filed, case.settings
    known = filed.find(case.group, case.number)
    if known is None or not known.matches(own, settings.login):
        return False
    is_writable = issue.repository.lower() in {filed.repository.lower(), *settings.repositories}
    return is_writable and (issue is own or read_own_issue(settings, issue) is not None)


def _mark(order: Resolution) -> str:
    return f"{ORDER_MARK}{order.at} -->"


def _find_order(shared: SharedState, group: str, repository: str) -> Resolution | None:
    """The order that waits for the filer of this repository."""
    order = find_resolution(shared, group, repository)
    if order is None or repository not in _find_issues(shared, group):
        return None
    return order if order.at > find_log(shared, group, repository).obeyed else None


def _find_issues(shared: SharedState, group: str) -> dict[str, int]:
    """The numbers by repository, without issues that were deleted or declined."""
    places = {key.repository for each in joined(shared, group) for key, _ in shared.facts_about(each)}
    return {
        place: number
        for place in sorted(places)
        if (number := filed_number(group, place, shared))
        and not shared.read(kinds.SUPPRESS, group, place)
    }

"""Compare the result of the demo with what really happened. Pure, so that tests can try each kind of wrong result."""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from aggregator.base.text import plural
from aggregator.issues.text.issue_status import IssueStatus, read_status
from node.api.schemas.errors import ErrorRow
from tests.demo.cast import Bug
from tests.demo.hub import Issue


class BugRow(msgspec.Struct, frozen=True, kw_only=True):
    """One bug with its counts and its issue."""

    bug: str  # its title on the nodes; if they do not know it, its type
    service: str
    how: str
    severity: str
    happened: int
    reported_on: list[str]  # names of nodes
    counted: int  # the count on every node; if some differ, the first wrong one
    counts: dict[str, int]  # by name of the node
    state: str
    issue: int  # number; 0: none
    issue_says: int  # occurrences
    filed_by: str  # name of the node; empty: none
    problems: list[str] = []


class Facts(NamedTuple):
    """The collected facts at the end of the demo."""

    did: Mapping[str, Mapping[str, int]]  # by bug and node
    errors: Mapping[str, Sequence[ErrorRow]]  # by name of the node
    issues: Sequence[Issue]
    filers: Mapping[int, str]  # name of the node, by number of the issue
    peers: Mapping[str, str]  # names of the nodes, by peer id
    asked_for: int  # requests for a new issue that were sent
    lost: int  # requests that never reached GitHub, because the demo dropped them


class Case(NamedTuple):
    """The facts about one bug."""

    bug: Bug
    did: Mapping[str, int]  # by name of the node
    errors: Mapping[str, Sequence[ErrorRow]]  # by name of the node
    issues: Sequence[Issue]
    status: IssueStatus | None  # of the first issue
    filer: str

    @property
    def happened(self) -> int:
        return sum(self.did.values())

    @property
    def due(self) -> bool:
        return self.bug.is_due(self.happened)

    def counts(self) -> dict[str, int]:
        return {name: sum(row.count for row in rows) for name, rows in self.errors.items()}


def judge(bugs: Sequence[Bug], facts: Facts) -> tuple[list[BugRow], list[str]]:
    """Return a row for each bug and a list of all problems."""
    cases = [_case(bug, facts) for bug in bugs]
    rows = [_row(case, facts.peers) for case in cases]
    due = sum(case.due for case in cases) + facts.lost
    problems = [f"{row.service}: {problem}" for row in rows for problem in row.problems] + _unknown(
        cases, facts
    )
    if facts.asked_for != due:
        problems.append(
            f"GitHub received {facts.asked_for} requests for a new issue, but {due} were needed"
        )
    return rows, problems


def _case(bug: Bug, facts: Facts) -> Case:
    issues = [issue for issue in facts.issues if issue.title.startswith(f"{bug.type}: ")]
    errors = {name: [row for row in rows if _matches(bug, row)] for name, rows in facts.errors.items()}
    status = read_status(issues[0].body) if issues else None
    filer = facts.filers.get(issues[0].number, "") if issues else ""
    return Case(bug, facts.did.get(bug.name, {}), errors, issues, status, filer)


def _unknown(cases: Sequence[Case], facts: Facts) -> list[str]:
    """Find errors and issues that belong to no bug."""
    titles = sorted(
        {row.title for rows in facts.errors.values() for row in rows if not _bugs_of(cases, row)}
    )
    known = {issue.number for case in cases for issue in case.issues}
    strange = [f"no program reported this error, but it was counted: {title}" for title in titles]
    return strange + [
        f"no program reported this error, but it has an issue: {i.title}"
        for i in facts.issues
        if i.number not in known
    ]


def _row(case: Case, peers: Mapping[str, str]) -> BugRow:
    rows = [row for rows in case.errors.values() for row in rows]
    counts = case.counts()
    return BugRow(
        bug=rows[0].title if rows else case.bug.type,
        service=case.bug.name,
        how=case.bug.how,
        severity=rows[0].severity if rows else "",
        happened=case.happened,
        reported_on=sorted(case.did),
        counted=next(
            (count for count in counts.values() if count != case.happened),
            case.happened if counts else 0,
        ),
        counts=counts,
        state=rows[0].state if rows else "",
        issue=case.issues[0].number if case.issues else 0,
        issue_says=case.status.count if case.status else 0,
        filed_by=case.filer,
        problems=[*_counting(case, peers), *_filing(case), *_issue(case, peers)],
    )


def _counting(case: Case, peers: Mapping[str, str]) -> Iterable[str]:
    """Check the counts of each node."""
    if not case.happened:
        yield "has not happened at all"
    for name, count in case.counts().items():
        rows = case.errors[name]
        if count != case.happened:
            yield f"happened {plural(case.happened, 'time')}, but {name} counted {count:,}"
        if len(rows) > 1:
            yield f"{name} shows this bug as {len(rows)} errors"
        if rows and rows[0].severity != case.bug.severity:
            yield f"severity is {rows[0].severity} on {name}, but should be {case.bug.severity}"
        where = {peers.get(peer, peer) for row in rows for peer in row.nodes}
        if rows and where != set(case.did):
            yield f"happened on {_list(case.did)}, but {name} shows it on {_list(where)}"


def _filing(case: Case) -> Iterable[str]:
    """Check the issue of this bug, as each node shows it."""
    if len(case.issues) != int(case.due):
        yield f"has {plural(len(case.issues), 'issue')}, but should have {int(case.due)}"
    for name, rows in case.errors.items():
        if not case.due and any(row.state != "new" for row in rows):
            yield f"state is {rows[0].state} on {name}, but should be new"
        known = {row.issue.number if row.issue else 0 for row in rows}
        if case.due and case.issues and rows and known != {case.issues[0].number}:
            yield f"{name} does not know issue #{case.issues[0].number}"


def _issue(case: Case, peers: Mapping[str, str]) -> Iterable[str]:
    """Check the content of the issue."""
    if not case.due or not case.issues:
        return
    issue = case.issues[0]
    says = case.status.count if case.status else 0
    if says != case.happened:
        yield f"happened {plural(case.happened, 'time')}, but issue #{issue.number} says {says:,}"
    if issue.state != "open" or f"severity:{case.bug.severity}" not in issue.labels:
        yield f"issue #{issue.number} is {issue.state} and labelled {', '.join(issue.labels)}"
    if case.filer not in peers.values():
        yield f"no node created issue #{issue.number}"


def _list(names: Iterable[str]) -> str:
    return ", ".join(sorted(names)) or "none"


def _matches(bug: Bug, row: ErrorRow) -> bool:
    return row.title.partition(": ")[0] == bug.type and bug.name in row.services


def _bugs_of(cases: Sequence[Case], row: ErrorRow) -> list[Bug]:
    return [case.bug for case in cases if _matches(case.bug, row)]

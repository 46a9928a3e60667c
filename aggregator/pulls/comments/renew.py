"""`/fix` for an error without an open pull request: it gets its first one, or the next one on a new branch."""

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from aggregator.base.text import prose
from aggregator.github.calls import EditIssue, Issue, ReadIssue, SaveOrder, Steps, ask, try_ask
from aggregator.issues.task import FilingSettings
from aggregator.pulls.calls import ReadPull
from aggregator.pulls.comments.requests import COPILOT_WORKS, issue_of, request_fix, why_unfixable
from aggregator.pulls.fixers.engine import ENGINE
from aggregator.pulls.proposing import budget, recurring
from aggregator.pulls.proposing.propose import CHECKING
from aggregator.pulls.proposing.restraint import OPEN, records
from aggregator.pulls.rounds.conversation import (
    REMEMBERED,
    answer,
    find_record,
    group_requests,
    mark_answered,
    note_conversation,
    note_request,
    read_conversation,
    reply,
)
from aggregator.redact import redact_public
from aggregator.state import PullRecord, SharedState, joined, kinds
from aggregator.state.conversation import Conversation, RoundRequest
from aggregator.state.declaration import Change

LOST = (
    "the result of the coding agent was lost when its machine stopped or handed over. "
    "Another run costs money, so comment `/fix` if you want one"
)


def admit_requests(
    shared: SharedState, repository: str, settings: FilingSettings, now: float
) -> Steps[None]:
    """Call it between attempts, so that the words of a request belong to a whole attempt."""
    for group, requests in group_requests(shared, repository, "new").items():
        owner, record = find_record(shared, group, repository)
        if record.state in OPEN or read_conversation(shared, owner, repository).running:
            continue
        late = [each for each in requests if each.pull and each.pull == record.number]
        text = f"Nothing was pushed, because {describe_end(record)}."
        yield from answer(shared, repository, late, text, settings)
        if not (requests := [each for each in requests if each not in late]):
            continue
        issue = COPILOT_WORKS
        if record.number and (yield from ask(ReadPull(repository, record.number))).open:
            issue = f"#{record.number} is still open. To get a new draft, close it, and comment `/fix`."
        elif record.state != "assigned":
            issue = yield from open_issue(shared, repository, group)
        if isinstance(issue, str):
            yield from answer(shared, repository, requests, issue, settings)
        else:
            yield from save_renewal(issue, requests, renew(shared, group, issue, requests, now))


def describe_end(record: PullRecord) -> str:
    end = "merged" if record.state in recurring.MERGED else "closed"
    return f"#{record.number} was {end} in the meantime. To get a new draft, comment `/fix`"


def open_issue(shared: SharedState, repository: str, group: str) -> Steps[Issue | str]:
    """The issue for a new pull request, or why there is none. It reopens one that the last fix has closed."""
    number = issue_of(shared, group, repository)
    issue = (yield from try_ask(ReadIssue(repository, number))) if number else None
    if issue is None or issue.repository != repository:
        return "There is no new draft, because its issue was deleted or moved."
    if why := why_unfixable(shared, group, issue):
        return why
    if not issue.open:
        yield from ask(EditIssue(repository, number, open=True))
    return issue


def renew(
    shared: SharedState,
    group: str,
    issue: Issue,
    requests: Sequence[RoundRequest],
    now: float,
    is_made: bool = False,
    branch: str = "",
) -> list[Change]:
    """The decisions that start an attempt with the words of `requests`. `is_made`: its change is stored already.

    `branch` is the base of the draft that this attempt replaces.
    """
    repository, names = issue.repository, joined(shared, group)
    series = recurring.read_round(shared, group, repository).number
    ended = {
        name: each.number
        for name, each in records(shared, repository).items()
        if name in names and each.number
    }
    changes = [
        each for each in request_fix(shared, issue, now, branch=branch) if each[0] != kinds.PULL.name
    ]
    for name in sorted({group, *ended}) if ended else ():
        last = recurring.read_round(shared, name, repository)
        changes.append(
            kinds.PULL_ROUND.change(name, repository, value=replace(last, number=last.number + 1))
        )
        old = read_conversation(shared, name, repository)
        earlier = (*old.earlier, *ended.values())[-REMEMBERED:]
        changes.append(note_conversation(name, repository, Conversation(0, old.rounds, earlier=earlier)))
        if name != group:
            changes.append(kinds.PULL.change(name, repository, value=None))
    made = PullRecord("none", ENGINE, int(now), why=budget.RAN)
    changes.append(kinds.PULL.change(group, repository, value=made if is_made else None))
    for each in requests:
        state = "taken" if each.state == "new" else each.state
        changes.append(note_request(repository, each, state=state, series=series + bool(ended)))
    return changes


def save_renewal(issue: Issue, requests: Sequence[RoundRequest], changes: list[Change]) -> Steps[None]:
    subject = f"{issue.repository}#{issue.number} by {requests[-1].author}"
    return ask(SaveOrder("start fix", subject, tuple(changes)))


def answer_taken(
    shared: SharedState, repository: str, settings: FilingSettings, has_change: Callable[[str], bool]
) -> Steps[None]:
    """Call it between attempts. The issue shows how an attempt has ended, so only other places need a comment."""
    for group, requests in group_requests(shared, repository, "taken").items():
        (_, record), number = find_record(shared, group, repository), issue_of(shared, group, repository)
        if record.why in (CHECKING, budget.RAN):
            if record.fixer == ENGINE and not has_change(group):
                yield from answer(
                    shared, repository, requests, f"There is no draft yet, because {LOST}.", settings
                )
        elif record.state != "none" or record.why:
            elsewhere = [
                each for each in requests if each.number != number or (each.series and record.number)
            ]
            yield from reply(repository, elsewhere, "end", _describe_attempt(record, number), settings)
            yield from mark_answered(shared, repository, group, requests)
        elif not recurring.is_fixable(shared, group, repository):
            text = "There is no new draft, because this failure no longer breaks its branch."
            yield from answer(shared, repository, requests, text, settings)


def _describe_attempt(record: PullRecord, issue: int) -> str:
    if record.number:
        return f"The new draft is #{record.number}."
    if record.state == "assigned":
        return f"Copilot is working on #{issue}."
    if record.state == "waiting":
        return f"The new fix {record.why}. See #{issue}."
    why = record.why if record.state == "refused" else prose(redact_public(record.why))
    return f"There is no new draft, because {why}. See #{issue}."

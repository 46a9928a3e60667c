"""People with write access ask for a fix with the label `auto-heal` or `/fix`, and allow one with `/approve`.

An issue that a person wrote has no error. It gets the group `issue-<number>`, so that claims, branches and limits work
as they do for errors.
"""

import re
from dataclasses import dataclass, field

import msgspec

from aggregator.ci.shared import find_error
from aggregator.counts.tally import Total
from aggregator.github import Issue, ReadRights, Rights, SaveOrder, Steps, ask, has_marker, try_ask
from aggregator.issues.comments import Command, Order, find_groups
from aggregator.issues.consent import FIX_LABEL, is_fix_label
from aggregator.issues.content import Bundle
from aggregator.issues.orders import Change, read_issue_name
from aggregator.issues.render import MUTE_CHARS
from aggregator.issues.task import FilingSettings
from aggregator.pulls.calls import IssueEvent, ListLabelled, ReadTimeline
from aggregator.pulls.rounds import is_fixable
from aggregator.records.record import ErrorRecord, parse_traceback
from aggregator.redact import redact_public
from aggregator.schedules.entries import is_job
from aggregator.state import PullRecord, SharedState, canonical, issue_subject, joined, read_pull
from aggregator.state.fixes import FixRequest
from aggregator.state.outages import is_outage
from aggregator.text import truncate

LABEL = FIX_LABEL
CREATION = 10.0  # seconds after its creation in which an issue gets the labels of that request
PREFIX = "issue-"
TITLE_BYTES = 200
_FENCE = re.compile(r"^ {0,8}(?:```|~~~).*\n?", re.MULTILINE)


def read_request(shared: SharedState, group: str, repository: str) -> FixRequest | None:
    return msgspec.convert(shared.value("request", issue_subject(group, repository)), FixRequest | None)


def requested_groups(shared: SharedState, repository: str) -> set[str]:
    subjects = (each.subject.partition(" ") for each in shared.decisions("request") if each.value)
    return {group for group, _, place in subjects if place == repository.lower()}


def name_for_people(group: str, repository: str) -> str:
    """The name that commands take."""
    return (
        f"{repository}#{group.removeprefix(PREFIX)}" if group.startswith(PREFIX) else group[:MUTE_CHARS]
    )


def find_requests(shared: SharedState, name: str) -> list[str]:
    """The subjects of the issues of people that `issue-12`, `12` or `acme/shop#12` may mean."""
    repository, number = read_issue_name(name.removeprefix(PREFIX)) or ("", 0)
    subjects = (each.subject.partition(" ") for each in shared.decisions("request") if each.value)
    return sorted(
        issue_subject(group, place)
        for group, _, place in subjects
        if group == f"{PREFIX}{number}" and repository.lower() in ("", place)
    )


def bundle_of(group: str, repository: str, request: FixRequest) -> Bundle:
    """The bundle of an issue without occurrences."""
    total = Total(0, request.at, request.at, 0, request.title, "", frozenset(), {}, {}, ())
    return Bundle(group, frozenset({group}), repository, 0, request.at, total)


def read_errors(issue: Issue) -> list[ErrorRecord]:
    """The errors that an issue may quote, for the fixers: its first blocks of code, or else all its text."""
    parts = _FENCE.split("\n".join(issue.body.splitlines()))
    return [_read_error(text.strip()) for text in parts[1:10:2] or parts]


def _read_error(text: str) -> ErrorRecord:
    _, start, rest = text.rpartition("Traceback (most recent call last):")
    if trace := parse_traceback(start + rest.partition("\n\n")[0] if start else text):
        message, *messages = trace.messages
        return ErrorRecord(message=message, messages=messages, exceptions=trace.exceptions)
    return ErrorRecord(message=text, logs=text.splitlines())


def group_of(shared: SharedState, repository: str, number: int) -> str:
    groups = [group for group in find_groups(shared, repository, number) if not is_outage(group)]
    return canonical(shared, groups[0]) if groups else f"{PREFIX}{number}"


def _record_of(shared: SharedState, group: str, repository: str) -> PullRecord:
    """Errors that were merged share one pull request."""
    groups = (group, *sorted(joined(shared, group)))
    records = [read_pull(shared.value("pull", issue_subject(each, repository))) for each in groups]
    return next((each for each in records if each and each.number), records[0] or PullRecord("none"))


def request_fix(shared: SharedState, issue: Issue, now: float, event: int = 0) -> list[Change]:
    """The decisions that make the filer look for a fix, also if it has refused one before."""
    repository = issue.repository
    group = group_of(shared, repository, issue.number)
    old = read_request(shared, group, repository) or FixRequest(0, "", int(now), count=0)
    title = truncate(redact_public(issue.title), TITLE_BYTES)
    request = FixRequest(issue.number, title, old.at, event or old.event, old.count + 1)
    subject = issue_subject(group, repository)
    changes: list[Change] = [("request", subject, msgspec.to_builtins(request))]
    if _record_of(shared, group, repository).state in ("none", "refused"):
        changes.append(("pull", subject, None))
    return changes


# Comments


def fix(order: Order) -> Steps[str]:
    shared, issue = order.shared, order.issue
    group = group_of(shared, issue.repository, issue.number)
    record = _record_of(shared, group, issue.repository)
    if record.number:
        return f"This issue already has its pull request: #{record.number}."
    if not issue.open:
        return "This issue is closed. Reopen it, and comment `/fix` again."
    if record.state == "assigned":
        return "Copilot is already working on this issue."
    if record.state == "waiting":
        return f"A fix already {record.why}."
    if is_job(shared, group):
        return "A missed run gets no fix, because no code has failed. Check what starts the job."
    if (error := find_error(shared, [group])) and not error.workflow:
        return "An outage gets no fix, because its cause is outside the repository."
    if not is_fixable(shared, group, issue.repository):
        return "A CI failure gets a fix only while it breaks the default branch, and not if it is flaky."
    yield from order.save("fix", request_fix(shared, issue, order.now))
    return "Looking for a fix. A draft pull request follows, or a comment that says why there is none."


def approve(order: Order) -> Steps[str]:
    shared, repository = order.shared, order.issue.repository
    group = group_of(shared, repository, order.issue.number)
    record = _record_of(shared, group, repository)
    if record.state != "waiting" or record.after:
        return "Nothing was approved, because no fix for this issue waits for an approval."
    yield from order.save("approve", [("approve", issue_subject(group, repository), record.why)])
    return "Approved. The draft pull request follows."


def explain_off(order: Order) -> Steps[str]:
    yield from ()
    return (
        f"Pull requests are off. To allow them, add `{order.issue.repository}` to `pulls.repositories`."
    )


def pull_commands(shared: SharedState, repository: str, is_allowed: bool) -> dict[str, Command]:
    """Other bots know `/approve` too, so it counts only where somebody has asked us for a fix."""

    def is_requested(number: int) -> bool:
        return read_request(shared, f"{PREFIX}{number}", repository) is not None

    def is_any(_number: int) -> bool:
        return True

    def may_write(rights: Rights) -> bool:
        return rights.write

    if not is_allowed:
        return {name: Command(explain_off, may_write) for name in ("fix", "approve")}
    return {
        "fix": Command(fix, may_write, is_any),
        "approve": Command(approve, may_write, is_requested),
    }


# The label


@dataclass
class LabelPosition:
    """The labelled issues that this process has examined."""

    etag: str = ""
    updated: dict[int, str] = field(default_factory=dict[int, str])  # by number


def obey_labels(
    repository: str, position: LabelPosition, shared: SharedState, settings: FilingSettings, now: float
) -> Steps[None]:
    """An issue form sets labels in the name of any author, so the timeline must show who did it."""
    labelled, etag = yield from ask(ListLabelled(repository, LABEL, position.etag))
    is_configured = any(map(is_fix_label, settings.labels))
    for issue, updated in labelled:
        is_automatic = is_configured and find_groups(shared, repository, issue.number)
        if position.updated.get(issue.number) != updated and not is_automatic:
            yield from _obey_label(issue, shared, now)
            position.updated[issue.number] = updated
    if etag != position.etag:
        position.etag, position.updated = etag, {issue.number: updated for issue, updated in labelled}


def _obey_label(issue: Issue, shared: SharedState, now: float) -> Steps[None]:
    repository = issue.repository
    timeline = yield from try_ask(ReadTimeline(repository, issue.number))
    last = next((each for each in reversed(timeline or ()) if each.label.lower() == LABEL), None)
    old = read_request(shared, group_of(shared, repository, issue.number), repository)
    if last is None or (old and old.event >= last.id) or _is_by_filer(last, issue):
        return
    if (yield from ask(ReadRights(repository, last.actor, fresh=True))).write:
        changes = tuple(request_fix(shared, issue, now, last.id))
        subject, group = (
            f"{repository}#{issue.number} by {last.actor}",
            group_of(shared, repository, issue.number),
        )
        yield from ask(SaveOrder("fix", subject, changes, last.actor, (group,)))


def _is_by_filer(labelling: IssueEvent, issue: Issue) -> bool:
    """The filer's token has write access, and its settings may have differed from ours of today."""
    is_at_creation = labelling.actor == issue.author and labelling.at - issue.created_at <= CREATION
    return is_at_creation and has_marker(issue.body)

"""The issues with a label, who labelled or reopened them, and the pull requests that refer to them."""

from datetime import datetime
from functools import partial

import msgspec

from aggregator.github import Issue, ReadReopening
from aggregator.pulls.calls import IssueEvent, Labelled, ListLabelled, ReadTimeline
from node.github.client import PER_PAGE
from node.github.issues import WireIssue, WireLabel, WireUser, issue_of, read_list, read_page
from node.github.repository import Session

MOST_PAGES = 10


class WireUpdatedIssue(WireIssue, frozen=True):
    updated_at: str = ""


class WireSource(msgspec.Struct, frozen=True):
    issue: WireIssue | None = None


class WireIssueEvent(msgspec.Struct, frozen=True):
    event: str = ""
    id: int | None = None
    created_at: datetime | None = None
    actor: WireUser | None = None
    label: WireLabel | None = None
    source: WireSource | None = None


async def list_labelled(session: Session, call: ListLabelled) -> Labelled:
    repository = await session.readable(call.repository)
    query = {"labels": call.label, "sort": "updated", "direction": "desc", "per_page": str(PER_PAGE)}

    def convert(text: str) -> list[tuple[Issue, str]]:
        found = msgspec.json.decode(text, type=list[WireUpdatedIssue])
        return [
            (issue_of(each, call.repository), each.updated_at) for each in found if not each.pull_request
        ]

    page = await read_page(session.client, f"{repository.url}/issues", query, convert, call.etag)
    return Labelled(tuple(page.items), page.etag)


async def read_timeline(session: Session, call: ReadTimeline) -> tuple[IssueEvent, ...]:
    repository = await session.readable(call.repository)
    url = f"{repository.url}/issues/{call.number}/timeline"
    convert = partial(read_events, repository.full_name)
    return tuple((await read_list(session.client, url, {}, convert, MOST_PAGES)).items)


async def read_reopening(session: Session, call: ReadReopening) -> tuple[float, str] | None:
    events = await read_timeline(session, ReadTimeline(call.repository, call.number))
    return next(((each.at, each.actor) for each in reversed(events) if each.kind == "reopened"), None)


def read_events(repository: str, text: str) -> list[IssueEvent]:
    events = list[IssueEvent]()
    for wire in msgspec.json.decode(text, type=list[WireIssueEvent]):
        at = wire.created_at.timestamp() if wire.created_at else 0.0
        event = IssueEvent(wire.event, wire.id or 0, wire.actor.login if wire.actor else "", at)
        source = wire.source and wire.source.issue
        if wire.event == "labeled" and wire.label:
            events.append(event._replace(label=wire.label.name))
        elif source and source.repository.lower() == repository.lower():
            events.append(event._replace(source=source.number))
        elif wire.event in ("connected", "reopened"):
            events.append(event)
    return events

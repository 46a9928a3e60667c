"""Reads the open issues of a repository for a new issue, which must not wait long for them."""

from functools import partial

import anyio
import msgspec
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.github.calls import Issue
from aggregator.github.failures import NotSent
from aggregator.issues.same_bug.open_issues import BODY_CHARS, PAGES, ListOpenIssues
from node.github.issues import NEWEST_FIRST, WireIssue, issue_of, read_list
from node.github.repository import Session


async def list_open_issues(session: Session, call: ListOpenIssues) -> tuple[Issue, ...]:
    query = {**NEWEST_FIRST, "state": "open"}
    convert = partial(_read_page, call.repository)
    with anyio.move_on_after(call.seconds):
        # If the node may not write there, it creates no issue, and the pages would be read for nothing.
        repository = await session.writable(call.repository)
        pages = await read_list(session.client, f"{repository.url}/issues", query, convert, PAGES)
        return tuple(pages.items)
    raise NotSent(Reason.GITHUB_AWAY, f"GitHub took more than {call.seconds:.0f} seconds to answer")


def _read_page(repository: str, text: str) -> list[Issue]:
    return [
        issue_of(replace(wire, body=(wire.body or "")[:BODY_CHARS]), repository)
        for wire in msgspec.json.decode(text, type=list[WireIssue])
        if wire.pull_request is None
    ]

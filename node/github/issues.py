"""Issues, labels and comments. Each function carries out the request that has its name.

A list is read page by page, sorted by creation, the newest first. If an item is added meanwhile, another one appears
twice and none is missed. Each page is converted at once, because strangers may write long texts.
"""

from collections.abc import Callable, Mapping
from datetime import datetime
from functools import partial
from typing import Any, NamedTuple, Protocol
from urllib.parse import quote

import msgspec
import structlog
from github import Github, GithubException, UnknownObjectException
from github.Repository import Repository
from msgspec.structs import replace
from requests.utils import parse_header_links

from aggregator.github.calls import (
    AddAssignees,
    AddComment,
    AddLabels,
    Comment,
    CreateIssue,
    DuplicateOf,
    EditIssue,
    HighestNumber,
    Issue,
    ListComments,
    Listed,
    ListIssues,
    ListNewer,
    ReadIssue,
    RemoveLabel,
)
from aggregator.github.failures import LabelRejected, Rejected
from aggregator.issues.life.changes import ChangedIssues, ListChangedIssues
from aggregator.issues.life.review import CHANGED
from aggregator.issues.task import OWN_LABEL
from aggregator.issues.text.gap import shorten_body
from node.github.client import PER_PAGE, GitHubClient, get, send
from node.github.errors import (
    LONGEST_WAIT,
    Moved,
    about_issue,
    about_moved_issue,
    about_new_issue,
    date_of,
    says,
)
from node.github.repository import FACTS_AGE, Session

LONGEST_LIST = 200  # pages
COMMENT_CHARS = 500  # of a comment that are kept


log = structlog.get_logger("github")


class ListPart[T](NamedTuple):
    """The items of one or several pages."""

    items: list[T]
    next_url: str  # address of the page that follows; empty: this was the last one
    at: float  # Unix seconds on GitHub's clock when the first page was read; 0: unknown
    etag: str = ""
    wait: float = 0.0  # seconds that GitHub wants between two polls


async def read_list[T](
    client: GitHubClient,
    url: str,
    query: Mapping[str, str],
    convert: Callable[[str], list[T]],
    most: int = LONGEST_LIST,
) -> ListPart[T]:
    """The first `most` pages as one. `convert` makes the items of a page from its JSON. Raises NotSent and Rejected."""
    part = await read_page(client, url, {"per_page": str(PER_PAGE), **query}, convert)
    for _ in range(most - 1):
        if not part.next_url:
            break
        page = await read_page(client, part.next_url, {}, convert)
        part = ListPart(part.items + page.items, page.next_url, part.at)
    return part


async def read_page[T](
    client: GitHubClient,
    url: str,
    query: Mapping[str, str],
    convert: Callable[[str], list[T]],
    etag: str = "",
) -> ListPart[T]:
    """If the page still has this `etag`, the answer has no items."""
    condition = {"If-None-Match": etag} if etag else {}

    def fetch(g: Github) -> ListPart[T]:
        status, headers, text = g.requester.requestJson("GET", url, dict(query), condition)
        asked = str(headers.get("x-poll-interval", ""))
        wait = min(float(asked), LONGEST_WAIT) if asked.isdecimal() else 0.0
        if status == 304:
            return ListPart([], "", date_of(headers), etag, wait)
        if status != 200:
            raise g.requester.createException(status, headers, read_problem(text))
        links = parse_header_links(str(headers.get("link", "")))
        urls = {link.get("rel"): link["url"] for link in links}
        return ListPart(
            convert(text), urls.get("next", ""), date_of(headers), str(headers.get("etag", "")), wait
        )

    return await client.read(fetch)


def read_problem(text: str) -> dict[str, Any]:
    try:
        return msgspec.json.decode(text, type=dict[str, Any])
    except msgspec.DecodeError:
        return {"message": text}


# The fields that are used. Unknown ones are ignored; a wrong type raises `msgspec.ValidationError`.


class WireUser(msgspec.Struct, frozen=True):
    login: str = ""


class WireLabel(msgspec.Struct, frozen=True):
    name: str = ""


class WireIssue(msgspec.Struct, frozen=True):
    id: int  # in the database; not the number
    number: int
    title: str
    state: str
    created_at: datetime
    body: str | None = None
    state_reason: str | None = None
    labels: tuple[WireLabel, ...] = ()
    user: WireUser | None = None  # None: the account was deleted
    author_association: str = "NONE"
    closed_at: datetime | None = None
    closed_by: WireUser | None = None
    pull_request: Any = None  # present: it is one
    repository_url: str = ""
    assignees: tuple[WireUser | None, ...] | None = None
    milestone: Any = None
    updated_at: datetime | None = None
    comments: int = 0

    @property
    def repository(self) -> str:
        """`owner/name` as GitHub spells it; empty if the answer does not say."""
        return "/".join(self.repository_url.rstrip("/").split("/")[-2:])


class WireComment(msgspec.Struct, frozen=True):
    body: str | None = None
    user: WireUser | None = None
    id: int = 0
    created_at: datetime | None = None


def issue_of(wire: WireIssue, repository: str) -> Issue:
    """`repository`: as the caller spells it. A pull request gets an empty body, because it is not an issue."""
    return Issue(
        repository=repository,
        number=wire.number,
        title=wire.title,
        body="" if wire.pull_request is not None else wire.body or "",
        open=wire.state == "open",
        state_reason=wire.state_reason or "",
        labels=tuple(label.name for label in wire.labels),
        author=_login(wire.user),
        author_association=wire.author_association,
        created_at=wire.created_at.timestamp(),
        closed_at=_seconds(wire.closed_at),
        closed_by=_login(wire.closed_by),
        assignees=tuple(user.login for user in wire.assignees or () if user),
        has_milestone=wire.milestone is not None,
        updated_at=_seconds(wire.updated_at),
        comments=wire.comments,
    )


def read_issues(repository: str, text: str, *, pulls: bool) -> list[Issue]:
    """The issues of one page, with shortened bodies. `pulls`: with the pull requests."""
    found: list[Issue] = []
    for wire in msgspec.json.decode(text, type=list[WireIssue]):
        if pulls or wire.pull_request is None:
            short = replace(wire, body=shorten_body(wire.body or ""))
            found.append(issue_of(short, repository))
    return found


def read_comments(text: str) -> list[Comment]:
    """The comments of one page, with only the beginning of their texts, where our marker is."""
    comments = msgspec.json.decode(text, type=list[WireComment])
    return [
        Comment((each.body or "")[:COMMENT_CHARS], _login(each.user), each.id, _seconds(each.created_at))
        for each in comments
    ]


def _seconds(moment: datetime | None) -> float:
    return moment.timestamp() if moment else 0.0


def _login(user: WireUser | None) -> str:
    return user.login if user else ""


# The requests

# issues to look at for the highest number: an issue that was moved here is old and has a high number
NEWEST = "10"
MOST_PAGES = 20  # of our issues: the newest 2,000
NEWEST_FIRST = {"state": "all", "sort": "created", "direction": "desc"}

DUPLICATE_QUERY = """query($owner: String!, $name: String!, $number: Int!) { repository(owner: $owner, name: $name) {
  issue(number: $number) { duplicateOf { number repository { nameWithOwner } } } } }"""


async def list_issues(session: Session, call: ListIssues) -> Listed:
    """One request for each 100 of our issues."""
    repository = await session.readable(call.repository)
    convert = partial(read_issues, call.repository, pulls=False)
    query = {**NEWEST_FIRST, "labels": call.label or OWN_LABEL}
    part = await read_list(session.client, f"{repository.url}/issues", query, convert, MOST_PAGES)
    return Listed(tuple(part.items), part.at)


async def list_changed_issues(session: Session, call: ListChangedIssues) -> ChangedIssues:
    repository = await session.readable(call.repository)
    convert = partial(read_issues, call.repository, pulls=False)
    query = {**NEWEST_FIRST, "sort": "updated", "labels": OWN_LABEL, "per_page": str(CHANGED)}
    page = await read_page(session.client, f"{repository.url}/issues", query, convert, call.etag)
    return ChangedIssues(tuple(page.items), page.etag)


async def list_newer(session: Session, call: ListNewer) -> tuple[Issue, ...]:
    repository = await session.readable(call.repository)
    convert = partial(read_issues, call.repository, pulls=True)
    page = await read_page(session.client, f"{repository.url}/issues", NEWEST_FIRST, convert)
    issues = page.items
    while page.next_url and all(issue.number > call.number for issue in page.items):
        page = await read_page(session.client, page.next_url, {}, convert)
        issues += page.items
    return tuple(issue for issue in issues if issue.number > call.number)


async def read_highest_number(session: Session, call: HighestNumber) -> int:
    repository = await session.readable(call.repository)
    query = {**NEWEST_FIRST, "per_page": NEWEST}
    convert = partial(read_issues, call.repository, pulls=True)
    page = await read_page(session.client, f"{repository.url}/issues", query, convert)
    return max((issue.number for issue in page.items), default=0)


async def read_issue(session: Session, call: ReadIssue) -> Issue | None:
    repository = await session.readable(call.repository)
    wire = await session.client.read(lambda g: _read(g, repository, call.number))
    if wire is None:
        return None
    # the issue moved, or the repository did
    if wire.repository.lower() not in ("", repository.full_name.lower()):
        session.forget_repositories()
        repository = await session.readable(call.repository)
    here = wire.repository.lower() in ("", repository.full_name.lower())
    return issue_of(wire, call.repository if here else wire.repository)


def _read(g: Github, repository: Repository, number: int) -> WireIssue | None:
    """None: 404. A moved issue is read at its new place; raises `Rejected(TRANSFERRED)` if it cannot be read there."""
    try:
        data = repository.get_issue(number).raw_data
    except UnknownObjectException:
        return None
    except Moved as moved:
        with about_moved_issue(number):
            data = get(g, moved.location)
    return msgspec.convert(data, WireIssue)


async def create_issue(session: Session, call: CreateIssue) -> Issue:
    # The claim was won seconds ago and checked the repository. Only `publish` looks again, because it limits the delay.
    repository = await session.writable(call.repository, 2 * FACTS_AGE)

    def create(_: Github) -> Issue:
        with about_new_issue():
            created = repository.create_issue(call.title, body=call.body, labels=list(call.labels))
        return issue_of(msgspec.convert(created.raw_data, WireIssue), call.repository)

    try:
        return await session.publish(call.repository, "create issue", create)
    except LabelRejected as failure:
        log.warning(
            "GitHub refused a label of a new issue", repository=call.repository, reason=failure.text
        )
        raise


async def edit_issue(session: Session, call: EditIssue) -> None:
    repository = await session.writable(call.repository)
    change: dict[str, Any] = {}
    if call.title is not None:
        change["title"] = call.title
    if call.body is not None:
        change["body"] = call.body
    if call.open is not None:
        change["state"] = "open" if call.open else "closed"
    if call.state_reason is not None:
        change["state_reason"] = call.state_reason
    if call.duplicate_of is not None:
        number = call.duplicate_of
        original = await session.client.read(lambda g: _read(g, repository, number))
        change |= {"duplicate_issue_id": original.id} if original else {}

    def edit(g: Github) -> None:
        url = f"{repository.url}/issues/{call.number}"
        with about_issue(call.number):
            try:
                send(g, "PATCH", url, change)
            except GithubException as error:
                if not says(error, 422, "duplicate_issue_id"):
                    raise
                # an older server, which closes it as a duplicate all the same
                del change["duplicate_issue_id"]
                send(g, "PATCH", url, change)

    await session.publish(call.repository, "edit issue", edit)


async def add_comment(session: Session, call: AddComment) -> None:
    await change_part(session, call, "POST", "comments", {"body": call.body})


async def add_assignees(session: Session, call: AddAssignees) -> tuple[str, ...]:
    repository = await session.writable(call.repository)
    url = f"{repository.url}/issues/{call.number}/assignees"

    def add(g: Github) -> tuple[str, ...]:
        with about_issue(call.number):
            answer = send(g, "POST", url, {"assignees": list(call.logins)})
        return issue_of(msgspec.convert(answer, WireIssue), call.repository).assignees

    return await session.client.write(call.action, add)


class AboutIssue(Protocol):
    @property
    def action(self) -> str: ...
    @property
    def repository(self) -> str: ...
    @property
    def number(self) -> int: ...


async def change_part(
    session: Session,
    call: AboutIssue,
    method: str,
    part: str,
    content: object,
) -> None:
    """Write to the comments, labels or assignees of an issue."""
    repository = await session.writable(call.repository)
    url = f"{repository.url}/issues/{call.number}/{part}"

    def change(g: Github) -> None:
        with about_issue(call.number):
            send(g, method, url, content)

    await session.publish(call.repository, call.action, change)


async def list_comments(session: Session, call: ListComments) -> tuple[Comment, ...]:
    repository = await session.readable(call.repository)
    url = f"{repository.url}/issues/{call.number}/comments"
    return tuple((await read_list(session.client, url, {}, read_comments)).items)


async def read_duplicate_of(session: Session, call: DuplicateOf) -> int | str | None:
    repository = await session.readable(call.repository)
    owner, name = repository.full_name.split("/")

    def read(g: Github) -> int | str:
        _, answer = g.requester.graphql_query(
            DUPLICATE_QUERY, {"owner": owner, "name": name, "number": call.number}
        )
        issue: dict[str, Any] = answer["data"]["repository"]["issue"] or {}
        original: dict[str, Any] = issue.get("duplicateOf") or {}
        if not original:
            return 0
        place, number = original["repository"]["nameWithOwner"], int(original["number"])
        return number if place.lower() == repository.full_name.lower() else f"{place}#{number}"

    try:
        return await session.client.read(read, resource="graphql")
    except Rejected:
        return None  # an older server does not know it


async def add_labels(session: Session, call: AddLabels) -> None:
    await change_part(session, call, "POST", "labels", {"labels": list(call.labels)})


async def remove_label(session: Session, call: RemoveLabel) -> None:
    repository = await session.writable(call.repository)
    url = f"{repository.url}/issues/{call.number}/labels/{quote(call.label)}"

    def remove(g: Github) -> None:
        with about_issue(call.number):
            try:
                send(g, "DELETE", url)
            except GithubException as error:
                if error.status != 404:
                    raise

    await session.client.write(call.action, remove)


class WireAuthor(msgspec.Struct, frozen=True):
    login: str = ""
    type: str = "User"

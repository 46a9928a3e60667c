"""Reads files, blame and comparisons for a new issue, which must not wait long for them."""

from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any

import anyio
import msgspec
from github import Github

from aggregator.base.reason import Reason
from aggregator.github.calls import Call
from aggregator.github.failures import NotSent
from aggregator.issues.code.calls import CompareCommits, GitObject, ReadBlame, ReadObjects
from aggregator.state.provenance import LastChange
from node.github.client import get
from node.github.errors import GRAPHQL_ERROR
from node.github.repository import Session

PATIENCE = 6.0  # seconds for one answer
# After a slow answer, that request is skipped for this many seconds, so that many new issues wait only once.
PAUSE = 60.0

_OBJECT = """object(expression: $%s) {
  oid ... on Tag { target { oid } } ... on Blob { text isTruncated } }"""
_BLAME = """blame(path: $%s) { ranges { startingLine endingLine commit {
  oid messageHeadline committedDate author { name }
  associatedPullRequests(first: 10) { nodes { number merged repository { nameWithOwner } } } } } }"""


class WireObject(msgspec.Struct, frozen=True, rename="camel"):
    oid: str
    target: WireObject | None = None
    text: str | None = None
    is_truncated: bool = False


class WireGitActor(msgspec.Struct, frozen=True):
    name: str | None = None


class WireRepositoryName(msgspec.Struct, frozen=True, rename="camel"):
    name_with_owner: str


class WireAssociatedPull(msgspec.Struct, frozen=True):
    number: int
    merged: bool
    repository: WireRepositoryName


class WireAssociatedPulls(msgspec.Struct, frozen=True):
    nodes: list[WireAssociatedPull | None] | None = None


class WireBlamedCommit(msgspec.Struct, frozen=True, rename="camel"):
    oid: str
    message_headline: str
    committed_date: datetime
    author: WireGitActor | None = None
    associated_pull_requests: WireAssociatedPulls | None = None


class WireBlameRange(msgspec.Struct, frozen=True, rename="camel"):
    starting_line: int
    ending_line: int
    commit: WireBlamedCommit


async def read_objects(session: Session, call: ReadObjects) -> Mapping[str, GitObject]:
    variables = {f"object{number}": each for number, each in enumerate(call.expressions)}
    fields = " ".join(f"{name}: {_OBJECT % name}" for name in variables)

    def convert(answer: Any) -> dict[str, GitObject]:
        found = msgspec.convert(answer, dict[str, WireObject | None])
        return {
            variables[name]: GitObject(
                (each.target or each).oid, None if each.is_truncated else each.text
            )
            for name, each in found.items()
            if each
        }

    return await _query(session, call, fields, variables, convert)


async def read_blame(session: Session, call: ReadBlame) -> tuple[LastChange, ...]:
    names = {path: f"path{number}" for number, (path, _) in enumerate(call.lines)}
    blames = " ".join(f"{name}: {_BLAME % name}" for name in names.values())
    fields = f"nameWithOwner object(expression: $commit) {{ ... on Commit {{ {blames} }} }}"

    def convert(answer: Any) -> tuple[LastChange, ...]:
        return tuple(
            _change_of(path, line, each.commit, answer["nameWithOwner"])
            for path, line in call.lines
            for each in msgspec.convert(answer["object"][names[path]]["ranges"], list[WireBlameRange])
            if each.starting_line <= line <= each.ending_line
        )

    variables = {"commit": call.commit} | {name: path for path, name in names.items()}
    return await _query(session, call, fields, variables, convert)


def _change_of(path: str, line: int, commit: WireBlamedCommit, repository: str) -> LastChange:
    pulls = commit.associated_pull_requests and commit.associated_pull_requests.nodes
    # In a fork, GitHub also lists pull requests of the upstream repository, whose numbers mean something else here.
    own = [each for each in pulls or () if each and each.repository.name_with_owner == repository]
    return LastChange(
        path=path,
        line=line,
        commit=commit.oid,
        subject=commit.message_headline,
        author=(commit.author and commit.author.name) or "",
        at=max(int(commit.committed_date.timestamp()), 0),
        pull=next((each.number for each in own if each.merged), 0),
    )


async def compare_commits(session: Session, call: CompareCommits) -> frozenset[str]:
    repository = await session.readable(call.repository)

    def read(g: Github) -> frozenset[str]:
        answer = get(g, f"{repository.url}/compare/{call.base}...{call.head}")
        return frozenset(each["sha"] for each in answer["commits"])

    return await _read_in_time(session, call, repository.url, read, "core")


async def _query[T](
    session: Session,
    call: ReadObjects | ReadBlame,
    fields: str,
    variables: Mapping[str, str],
    convert: Callable[[Any], T],
) -> T:
    """Ask for these fields of the repository. Paths and releases travel as variables, because they are untrusted."""
    repository = await session.readable(call.repository)
    owner, name = repository.full_name.split("/")
    variables = {"owner": owner, "name": name, **variables}
    declared = ", ".join(f"${each}: String!" for each in variables)
    query = f"query({declared}) {{ repository(owner: $owner, name: $name) {{ {fields} }} }}"

    def read(g: Github) -> T:
        # PyGithub's own method refuses a partial answer, which a token without access to pull requests gets.
        request = {"query": query, "variables": variables}
        headers, answer = g.requester.requestJsonAndCheck("POST", g.requester.graphql_url, input=request)
        data: dict[str, Any] = answer.get("data") or {}
        if not data.get("repository"):
            raise g.requester.createException(GRAPHQL_ERROR, headers, answer)
        return convert(data["repository"])

    return await _read_in_time(session, call, repository.url, read, "graphql")


async def _read_in_time[T](
    session: Session, call: Call[Any], url: str, read: Callable[[Github], T], resource: str
) -> T:
    key = url, type(call).__name__
    if session.clock.elapsed() >= session.refused_until.get(key, 0.0):
        with anyio.move_on_after(PATIENCE):
            return await session.client.read(read, resource=resource)
        session.refused_until[key] = session.clock.elapsed() + PAUSE
    raise NotSent(Reason.GITHUB_AWAY, f"GitHub took more than {PATIENCE:.0f} seconds to answer")

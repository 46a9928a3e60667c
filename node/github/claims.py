"""Claims: git refs outside branches and tags. Each points at a commit that names its holder.

The commit is created first and has no effect. Only the ref counts, and GitHub changes a ref atomically. The commit
depends on nothing but the claim, because its dates and tree are fixed. So the same claim always makes the same commit.
If an answer is lost, a look at the ref shows whether it points at that commit.

REST compares the old commit only when it updates a branch: it sets any other ref, even with `force: false`. So a claim
is moved with GraphQL's `updateRefs` and `beforeOid`. GraphQL cannot read such a ref, so REST creates and reads it.

The tree has one small file. GitHub answers 500 to a commit with the empty tree. A commit with the files of the
repository would count as one that adds its workflows, and most tokens may not do that.
"""

from typing import Any
from urllib.parse import quote

import msgspec
from github import Github, GithubException, UnknownObjectException
from github.Repository import Repository
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.text import rfc3339
from aggregator.github.calls import AdvanceClaim, CreateClaim, ReadClaim
from aggregator.github.claims import Claim, read_claim, ref
from aggregator.github.failures import CANNOT_WRITE, Failure, NotSent, Rejected, Unsure
from node.github.client import send
from node.github.errors import read_graphql_refusal, says, text_of
from node.github.repository import Session

AUTHOR = {"name": "error-aggregator", "email": "error-aggregator@localhost"}
FILE = {
    "path": "README",
    "mode": "100644",
    "type": "blob",
    "content": "error-aggregator uses this ref to prevent duplicate issues and pull requests.\n",
}


async def read_head(session: Session, call: ReadClaim) -> Claim | None:
    repository = await session.readable(call.repository)
    name = ref(call.group, call.kind)

    def read(_: Github) -> tuple[str, str] | None:
        try:
            sha = repository.get_git_ref(name.removeprefix("refs/")).object.sha
            return sha, repository.get_git_commit(sha).message
        except UnknownObjectException:  # there is no ref, or GitHub does not show its commit yet
            return None

    found = await session.client.read(read)
    if found is None:
        return None
    sha, message = found
    claim = read_claim(message, sha)
    if claim is None or (claim.group, claim.kind) != (call.group, call.kind):
        raise Rejected(Reason.CLAIM_UNREADABLE, f"{repository.full_name} {name}")
    return claim


async def create_claim(session: Session, call: CreateClaim) -> Claim | None:
    claim = call.claim
    repository = await session.writable(claim.repository)
    sha = await _create_commit(session, repository, claim, parents=[])

    def create(_: Github) -> bool:
        try:
            repository.create_git_ref(ref(claim.group, claim.kind), sha)
        except GithubException as error:
            if says(error, 422, "reference already exists"):
                return False
            raise _refusal(error) from None
        return True

    if await session.client.write("create claim", create):
        return replace(claim, sha=sha)
    return await _read_winner(session, claim)


async def advance_claim(session: Session, call: AdvanceClaim) -> Claim | None:
    repository = await session.writable(call.claim.repository)
    sha = await _create_commit(session, repository, call.claim, parents=[call.claim.parent])
    claim = replace(call.claim, sha=sha)
    is_held = session.clock.elapsed() < call.held_until
    move, resource = (_set_ref, "core") if is_held else (_swap_ref, "graphql")
    refusals: list[Failure] = []

    def advance(g: Github) -> bool:
        if refusal := move(g, repository, claim):
            refusals.append(refusal)
        return refusal is None

    if await session.client.write("advance claim", advance, resource=resource):
        return claim
    # GitHub does not say that another process was quicker, so only the ref can tell.
    try:
        head = await _read_winner(session, claim)
    except Rejected:
        return None
    if head is not None and head.sha == sha:  # An answer was lost, or a request was delivered twice.
        return claim
    if is_held or (head is not None and head.sha != claim.parent):
        return None
    raise refusals[0]


def _swap_ref(g: Github, repository: Repository, claim: Claim) -> Failure | None:
    """Move the ref if it points at the claim's parent. Returns what a refusal means if the ref is unchanged."""
    update = {"name": ref(claim.group, claim.kind), "beforeOid": claim.parent, "afterOid": claim.sha}
    given = {"repositoryId": repository.node_id, "refUpdates": [update]}
    try:
        g.requester.graphql_named_mutation("updateRefs", given, "clientMutationId")
    except GithubException as error:
        refusal = read_graphql_refusal(error)
        if refusal is None:
            raise
        if refusal.reason is Reason.FORBIDDEN:
            raise refusal from None
        return Rejected(Reason.CLAIM_REFUSED, refusal.text) if isinstance(refusal, Rejected) else refusal
    return None


def _set_ref(g: Github, repository: Repository, claim: Claim) -> Failure | None:
    """Move the ref from any commit. Returns the refusal if another process was moving it, too."""
    url = f"{repository.url}/git/{quote(ref(claim.group, claim.kind))}"
    try:
        send(g, "PATCH", url, {"sha": claim.sha, "force": False})
    except GithubException as error:
        if says(error, 422, "cannot be updated") or says(error, 422, "not a fast forward"):
            return Rejected(Reason.CLAIM_REFUSED, text_of(error))
        raise _refusal(error) from None
    return None


async def _create_commit(
    session: Session, repository: Repository, claim: Claim, parents: list[str]
) -> str:
    """The sha of the claim's commit. It moves nothing, so a failure surely did nothing."""
    tree = session.claim_trees.get(repository.id)
    if tree is None:
        tree = await session.client.read(
            lambda g: create_object(g, repository, "trees", {"tree": [FILE]})
        )
        session.claim_trees[repository.id] = tree
    author = {**AUTHOR, "date": rfc3339(int(claim.at))}
    commit = {
        "message": claim.message(),
        "tree": tree,
        "parents": parents,
        "author": author,
        "committer": author,
    }
    return await session.client.read(lambda g: create_object(g, repository, "commits", commit))


def create_object(g: Github, repository: Repository, kind: str, content: dict[str, Any]) -> str:
    """The sha of a new git object. GitHub gives the same one if the object exists."""
    try:
        created = send(g, "POST", f"{repository.url}/git/{kind}", content)
    except UnknownObjectException as error:
        raise Rejected(Reason.FORBIDDEN, f"{text_of(error)}: {CANNOT_WRITE}") from None
    except GithubException as error:
        raise _refusal(error) from None
    return msgspec.convert(created["sha"], str)


def _refusal(error: GithubException) -> Exception:
    """A 422 has a reason of its own here."""
    return Rejected(Reason.CLAIM_REFUSED, text_of(error)) if error.status == 422 else error


async def _read_winner(session: Session, claim: Claim) -> Claim | None:
    """The head that kept `claim` from being written. It may be `claim` itself."""
    try:
        return await read_head(session, ReadClaim(claim.repository, claim.group, claim.kind))
    except NotSent as failure:
        raise Unsure(failure.reason, failure.text, failure.retry_after) from None

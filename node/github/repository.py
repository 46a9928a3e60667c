"""The repositories: their present names, whether this node may write there, and who else may.

Every write checks its repository here first, with an answer that is at most `FACTS_AGE` old. A write that contains
error text checks again in its turn, so that it never reaches a repository that became public five seconds ago, unless
that repository is allowed by name. Reads use the answer of any age.
"""

import re
from collections.abc import Callable, Collection
from contextlib import suppress
from copy import copy
from dataclasses import dataclass
from math import inf
from typing import Any
from urllib.parse import quote

import msgspec
import trio
from github import Github
from github.Repository import Repository

from aggregator.base.reason import Reason
from aggregator.github.calls import ReadRights, Rights
from aggregator.github.failures import NotSent, Rejected
from aggregator.issues.text.source import Tree
from node.clock import Clock
from node.github.client import START, GitHubClient, Lane, get
from node.github.errors import Moved, failure_of

FACTS_AGE = 300.0  # seconds
PUBLISHING_AGE = 3.0  # seconds; the pause between two writes adds another second
REFUSAL_AGE = 5.0  # seconds; far below `FACTS_AGE`, so that a repair is noticed soon
DOWNLOADS = 16  # logs and archives at a time; further ones wait
NAME = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9-]*)/(?!\.{1,2}$)[A-Za-z0-9_.-]{1,100}")
BY_NUMBER = re.compile(r"/repositories/(\d+)")
BY_NAME = re.compile(r"/repos/([^/?#]+/[^/?#]+)")
REMEDIES = {
    Reason.REPOSITORY_PUBLIC: "add it to filing.public_repositories, or make it private",
    Reason.FORBIDDEN: "it is archived, or the token cannot write its contents",
    Reason.ISSUES_OFF: "enable issues in its settings",
}


@dataclass(frozen=True)
class RepositoryFacts:
    """The properties of a repository that matter for filing."""

    private: bool
    archived: bool
    has_issues: bool
    push: bool  # True also if GitHub does not say: an app gets False for everything, even for what it has just read
    has_pulls: bool = True

    @classmethod
    def read(cls, repository: Repository) -> RepositoryFacts:
        data = repository.raw_data
        permissions: dict[str, bool] = data.get("permissions") or {}
        return cls(
            private=bool(data.get("private", False)),
            archived=bool(data.get("archived", False)),
            has_issues=bool(data.get("has_issues", True)),
            has_pulls=bool(data.get("has_pull_requests", True)),
            push=bool(permissions.get("push", True)) or not permissions.get("pull", True),
        )

    def refusal(self, allowed: bool) -> Reason | None:
        """Why this node does not write there. `allowed`: by name, although the repository is public.

        Anybody may comment in a public repository. So if a stranger takes over its name, only the right to push tells.
        """
        if not self.private and not allowed:
            return Reason.REPOSITORY_PUBLIC
        if self.archived or not self.push:
            return Reason.FORBIDDEN
        return None if self.has_issues else Reason.ISSUES_OFF


class Session:
    """The state that all calls share. Each write asks `public` for the public repositories that are allowed."""

    def __init__(
        self, client: GitHubClient, clock: Clock, public: Callable[[], Collection[str]] = tuple
    ) -> None:
        self.client = client
        self.clock = clock
        # By repository and login, lower case: the rights, and the elapsed time when GitHub was asked.
        self.rights: dict[tuple[str, str], tuple[Rights, float]] = {}
        # by id of the repository: sha of the tree that claims point at
        self.claim_trees: dict[int, str] = {}
        # by id of the repository: its files, and the elapsed time when they were read
        # The key is a repository, a release and its service.
        self.trees: dict[tuple[int, str, str], tuple[Tree, float]] = {}
        # by id of the repository and address: the last answers to conditional requests about runs
        self.answers: dict[int, dict[str, Any]] = {}
        self.pages: dict[str, Any] = {}  # by address: the same about pull requests
        # by address of the repository and permission or request: elapsed time until which GitHub is not asked again
        self.refused_until: dict[tuple[str, str], float] = {}
        self.downloads = trio.CapacityLimiter(DOWNLOADS)  # trio's default threads serve filing, too
        self._public = public
        self._known: dict[str, Repository] = {}
        self._read_at: dict[str, float] = {}  # elapsed time

    def open_lane(self) -> Session:
        """A session that shares all this state, but has its own connection and queue."""
        lane = copy(self)
        lane.client = Lane(self.client)
        return lane

    async def readable(self, name: str, age: float = inf) -> Repository:
        """The repository under its present name, with properties that are at most `age` seconds old.

        Raises NotSent, and Rejected(REPOSITORY_MISSING).
        """
        key = name.lower()
        now = self.clock.elapsed()
        known = self._known.get(key)
        if known is None:
            if not NAME.fullmatch(name):
                raise Rejected(
                    Reason.REPOSITORY_MISSING, f"{name[:100]!r} is not in the form owner/repository"
                )
            known = self._known[key] = await self.client.read(lambda g: _load(g, name))
            self._read_at[key] = now
        elif now - self._read_at[key] > age:
            known = self.client.adopt(known)
            await self.client.read(lambda _: known.update())
            self._known[key], self._read_at[key] = known, now
        return self.client.adopt(known)

    async def writable(self, name: str, age: float = FACTS_AGE) -> Repository:
        """As `readable`, but raises Rejected if this node does not write there."""
        allowed = self._may_be_public(name)
        repository = await self.readable(name, age)
        if RepositoryFacts.read(repository).refusal(allowed):
            repository = await self.readable(name, REFUSAL_AGE)
        _require_writable(name, repository, allowed)
        return repository

    async def publish[T](self, name: str, action: str, act: Callable[[Github], T]) -> T:
        """As `GitHubClient.write`, for a write that may contain error text. Call `writable` first.

        The check shares the write's turn, because a write may wait for seconds behind other calls.
        """
        if self._may_be_public(name):
            return await self.client.write(action, act)
        repository = await self.readable(name)

        def check_and_act(g: Github) -> T:
            if self.clock.elapsed() - self._read_at[name.lower()] > PUBLISHING_AGE:
                self._refresh_before_write(name, repository)
            _require_writable(name, self._known.get(name.lower(), repository), allowed=False)
            return act(g)

        return await self.client.write(action, check_and_act)

    def _refresh_before_write(self, name: str, repository: Repository) -> None:
        """Blocks. Raises NotSent and Rejected, but never Unsure, because the write has not been sent."""
        began = self.clock.elapsed()
        try:
            repository.update()
        except Exception as error:
            raise failure_of(error, write=False, now=self.clock.now()) from None
        self._known[name.lower()], self._read_at[name.lower()] = repository, began
        if self.clock.elapsed() - began > START:  # The claim of a new issue must not expire meanwhile.
            raise NotSent(Reason.GITHUB_AWAY, f"GitHub took more than {START:.0f} seconds to answer")

    def _may_be_public(self, name: str) -> bool:
        return name.lower() in {each.lower() for each in self._public()}

    def forget_repositories(self) -> None:
        """Look again at the next call: one of them was renamed."""
        self._known.clear()


def _require_writable(name: str, repository: Repository, allowed: bool) -> None:
    if reason := RepositoryFacts.read(repository).refusal(allowed):
        raise Rejected(reason, f"{name}: {REMEDIES[reason]}")


def _load(g: Github, name: str) -> Repository:
    try:
        return g.get_repo(name)
    except Moved as moved:
        if number := BY_NUMBER.search(moved.location):
            return g.get_repo(int(number[1]))
        if new_name := BY_NAME.search(moved.location):
            return g.get_repo(new_name[1])
        raise


# The rights of an account

RIGHTS_AGE = 3_600.0  # seconds


class WirePermission(msgspec.Struct, frozen=True):
    permission: str  # admin, write, read, none
    role_name: str = ""  # also triage, maintain, and names that an organisation made up


async def read_rights(session: Session, call: ReadRights) -> Rights:
    """Every run asks this about the other accounts of a fleet, so the answer is kept for a while."""
    key = (call.repository.lower(), call.login.lower())
    now = session.clock.elapsed()
    if key in session.rights and not call.fresh:
        rights, read_at = session.rights[key]
        if now - read_at < RIGHTS_AGE:
            return rights
    rights = Rights()
    if call.login:
        repository = await session.readable(call.repository)
        url = f"{repository.url}/collaborators/{quote(call.login, safe='')}/permission"

        def read(g: Github) -> WirePermission:
            return msgspec.convert(get(g, url), WirePermission)

        # GitHub knows no user of that name: it is an app, or the account was deleted
        with suppress(Rejected):
            role = await session.client.read(read)
            write = role.permission in ("admin", "write")
            rights = Rights(write, write or role.role_name == "triage")
    session.rights[key] = rights, now
    return rights

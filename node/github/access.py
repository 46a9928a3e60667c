"""GitHub as this node can use it: its token, its requests, and the repositories in which it can file.

The node looks for the token at the start, at each reload, and while GitHub refuses it or denies it a whole repository.
A new token counts for everything that begins from then on. A run of filing that is under way ends with the old token,
because its claims name that login. If the token is the same, the node keeps obeying the rate limits that GitHub has
named.

A node does not ask GitHub in advance whether it may file. If a run fails because of the token or the repository, the
node stands back for a while, so that the next candidate files.
"""

from collections.abc import Callable, Collection, Generator, Iterable
from contextlib import contextmanager, suppress
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import Any, cast
from urllib.parse import quote, urlsplit

import msgspec
import structlog
import trio
from github import Github, GithubException

from aggregator.base.reason import Reason
from aggregator.github.calls import Call
from aggregator.github.failures import Failure, NotSent, Rejected, lacks_permission
from aggregator.issues.creating.election import Troubles
from aggregator.issues.creating.refusals import Refusals
from aggregator.issues.task import Outcome
from node.clock import Clock
from node.config import Config, ConfigError
from node.config.live import LiveSettings
from node.github.client import GitHubClient, GitHubStatistics, get, send
from node.github.errors import Elsewhere, says
from node.github.handlers import (
    CLAIMED,
    HANDLERS,
    OPTIONAL,
    OPTIONAL_LISTS,
    POLLS,
    SLOW_POLLS,
    WHOLE_REPOSITORY,
)
from node.github.repository import FACTS_AGE, RepositoryFacts, Session
from node.github.token import App, GitHubToken, TokenError, TokenKind, find_token

log = structlog.get_logger("github")


RENEWAL_SECONDS = 60.0  # While GitHub refuses the token, the node looks for a new one this often.
_DENIALS = (Reason.FORBIDDEN, Reason.REPOSITORY_MISSING)  # Another token may not get these answers.

# An address below the repository that needs the permission to write.
# GitHub checks this permission only for a valid request. No commit refers to the tree, so nobody sees it.
PROBE = {"path": ".github/workflows/probe.yml", "mode": "100644", "type": "blob", "content": "\n"}
BODIES = {"Workflows: write": {"tree": [PROBE]}}
PLACES = {
    "Checks: read": "commits/{branch}/check-runs",
    "Commit statuses: read": "commits/{branch}/status",
    "Actions: read": "actions/workflows",
    "Workflows: write": "git/trees",
    "Issues: write": "issues",
    "Contents: write": "git/refs",
    "Pull requests: write": "pulls",
}


class GitHub(Session):
    """`with_lanes`: polls and downloads use the session `polls`, and leave `client` to filing.

    Lists of runs are the slowest requests. They have their own lane, so that logs and commands do not wait for them.
    """

    def __init__(
        self,
        client: GitHubClient,
        clock: Clock,
        public: Callable[[], Collection[str]] = tuple,
        *,
        with_lanes: bool = False,
    ) -> None:
        super().__init__(client, clock, public)
        # GitHub last answered 403 or 404 for these repositories, which are in lower case.
        self.denied = set[str]()
        self._runs, self.polls = (self.open_lane(), self.open_lane()) if with_lanes else (self, self)
        optional = self.open_lane() if with_lanes else self
        optional_lists = self.open_lane() if with_lanes else self
        self._lane_of: dict[type[Call[Any]], Session] = {
            **dict.fromkeys(POLLS, self.polls),
            **dict.fromkeys(SLOW_POLLS, self._runs),
            **dict.fromkeys(OPTIONAL, optional),
            **dict.fromkeys(OPTIONAL_LISTS, optional_lists),
        }

    async def perform[T](self, call: Call[T]) -> T:
        """Carry out one request. Raises NotSent, Unsure and Rejected, as the request says, and nothing else."""
        if not isinstance(call, WHOLE_REPOSITORY):
            return await self._perform(call)
        with self._noting_denial(call.repository):
            return await self._perform(cast("Call[T]", call))

    @contextmanager
    def _noting_denial(self, repository: str) -> Generator[None]:
        try:
            yield
        except Rejected as failure:
            if failure.reason in _DENIALS:
                self.denied.add(repository.lower())
            raise
        self.denied.discard(repository.lower())

    async def _perform[T](self, call: Call[T]) -> T:
        kind = type(call)
        lane = self._lane_of.get(kind, self)
        try:
            return await HANDLERS[kind](lane, call)
        except Elsewhere:
            self.forget_repositories()
            if kind in CLAIMED:
                raise
        return await HANDLERS[kind](lane, call)  # under the repository's new name

    async def login(self) -> str:
        """The account of the token; for an app, its name with `[bot]`. Raises NotSent and Rejected.

        REST comes first, because a person's other tools may have used up GraphQL's quota. But it refuses apps.
        """

        def read_user(g: Github) -> str:
            return msgspec.convert(get(g, "/user")["login"], str)

        def read_viewer(g: Github) -> str:
            _, answer = g.requester.graphql_query("query { viewer { login } }", {})
            return msgspec.convert(answer["data"]["viewer"]["login"], str)

        if self.client.token.kind not in (TokenKind.APP, TokenKind.INSTALLATION):
            with suppress(Rejected):  # An app's token may have an unknown prefix.
                return await self.client.read(read_user)
        return await self.client.read(read_viewer, resource="graphql")

    # The questions of `doctor`. All raise NotSent and Rejected.

    async def facts(self, repository: str, age: float = FACTS_AGE) -> RepositoryFacts:
        """The properties of a repository, at most `age` seconds old."""
        with self._noting_denial(repository):
            return RepositoryFacts.read(await self.readable(repository, age))

    async def lacks(self, name: str, permission: str) -> Reason | None:
        """Why the token cannot do what needs this permission; None: it can.

        GitHub has no call that lists the permissions of a fine-grained token or an app. But it checks the permission
        before the body. So a write without any content is refused with 403 if the permission is missing, and with 422
        if it is there. Nothing can come of such a request. `CLAIM_REFUSED`: the repository has no commit.
        """
        repository = await self.readable(name)
        url = f"{repository.url}/{PLACES[permission].format(branch=quote(repository.default_branch))}"
        try:
            if permission.endswith("read"):
                await self.client.read(lambda g: get(g, url))
            else:  # It changes nothing, so a caller with a deadline may abandon it like a read.
                await self.client.read(lambda g: send(g, "POST", url, BODIES.get(permission, {})))
        except Rejected as refused:
            if refused.reason is Reason.FORBIDDEN and not lacks_permission(refused.text):
                raise
            if refused.reason is Reason.REPOSITORY_MISSING:
                return Reason.FORBIDDEN
            if refused.reason in (Reason.CLAIM_REFUSED, Reason.FORBIDDEN):
                return refused.reason
        return None

    async def create_tag(self, name: str, tag: str, commit: str) -> None:
        """Create an annotated tag. Also raises Unsure."""
        url = f"{(await self.writable(name)).url}/git"

        def create(g: Github) -> None:
            annotation = {"tag": tag, "message": tag, "object": commit, "type": "commit"}
            sha = send(g, "POST", f"{url}/tags", annotation)["sha"]
            send(g, "POST", f"{url}/refs", {"ref": f"refs/tags/{tag}", "sha": sha})

        await self.client.write("create tag", create)

    async def delete_ref(self, name: str, ref: str) -> bool:
        """Returns whether `ref`, a full name, existed. Also raises Unsure, and is safe to repeat."""
        url = f"{(await self.readable(name)).url}/git/{quote(ref)}"

        def delete(g: Github) -> bool:
            try:
                send(g, "DELETE", url)
            except GithubException as error:
                if says(error, 422, "does not exist"):
                    return False
                raise
            return True

        return await self.client.write("delete ref", delete)

    async def clock_ahead(self) -> float:
        """Seconds by which this machine's clock is ahead of GitHub's, to about a second."""
        before = self.clock.now()
        headers, _ = await self.client.read(ask_root)
        date = parsedate_to_datetime(headers["date"]).timestamp()
        return (before + self.clock.now()) / 2 - (date + 0.5)  # a date has whole seconds

    async def scopes(self) -> frozenset[str] | None:
        """The scopes of a classic token; None for the other kinds."""

        def read(g: Github) -> frozenset[str] | None:
            ask_root(g)
            scopes = g.requester.oauth_scopes
            return None if scopes is None else frozenset(scopes)

        return await self.client.read(read)


def ask_root(g: Github) -> tuple[dict[str, Any], Any]:
    return g.requester.requestJsonAndCheck("GET", "/")


class GitHubAccess:
    """`github` is None if there is no token. `login` is empty until GitHub was asked for it."""

    def __init__(self, settings: LiveSettings, clock: Clock) -> None:
        self.settings = settings
        self.github: GitHub | None = None
        self.token: GitHubToken | None = None
        self.token_trouble = ""  # why the token that was found cannot be used
        self.login = ""
        self.statistics = GitHubStatistics()
        self.troubles = Troubles()
        self.refusals = Refusals()
        self._clock = clock
        self._client: GitHubClient | None = None
        self._client_key: object = None  # token, address and pace of the present client
        self._reloading = trio.Lock()
        self._next_renewal = 0.0  # elapsed time

    @property
    def token_source(self) -> str:
        """Where the token came from; empty: there is none."""
        return self.token.source if self.token else ""

    async def find_token(self) -> bool:
        """Look for the token. Returns whether another one, or none, is used from now on. Makes no request."""
        config, self.token_trouble = self.settings.config, ""
        try:
            token = await find_token(self.settings.environment, _app(config), _host(config))
        except TokenError as error:
            log.error("cannot use the GitHub token", reason=str(error))
            token, self.token_trouble = None, str(error)
        return self._use_token(token)

    async def renew_token(self) -> bool:
        """After a 401, or a 403 or 404 for a whole repository, look for a new token. Returns whether one is used now.

        The refused token stays if there is no other, so that the node keeps looking while somebody replaces it.
        """
        if not self._needs_new_token() or self._clock.elapsed() < self._next_renewal:
            return False
        self._next_renewal = self._clock.elapsed() + RENEWAL_SECONDS
        async with self._reloading:
            config = self.settings.config
            try:
                token = await find_token(self.settings.environment, _app(config), _host(config))
            except TokenError as error:
                log.error("cannot use the GitHub token", reason=str(error))
                return False
            if token is None or not self._use_token(token):
                return False
            self.troubles.clear()
        log.info("found a new GitHub token", source=self.token_source)
        return True

    def _needs_new_token(self) -> bool:
        if self._client is None or self.github is None:
            return False
        if self._client.is_refused:
            return True
        # A token that may read a repository fails only when a run writes there.
        unwritable = {name for name, reason in self.troubles.known.items() if reason in _DENIALS}
        return not (self.github.denied | unwritable).isdisjoint(self.settings.repositories)

    def _use_token(self, token: GitHubToken | None) -> bool:
        """Returns whether the client was replaced."""
        config = self.settings.config
        client_key = (token, config.github.api_url, config.github.write_interval)
        if client_key == self._client_key:
            return False
        former = self._client
        if former:
            former.close()  # a run that is under way opens another connection
        self._client_key = client_key
        self.token = token
        self.login = ""
        self.refusals = Refusals()
        self.github = self._client = None
        if token:
            client = self._client = GitHubClient(
                token, self._clock, config.github.api_url, config.github.write_interval, self.statistics
            )
            if former:
                client.share_limits(former)
            self.github = GitHub(
                client,
                self._clock,
                lambda: self.settings.config.filing.public_repositories,
                with_lanes=True,
            )
        return True

    async def reload(self) -> tuple[list[str], bool]:
        """Take over settings and token as they are now. Returns the changed keys, and whether the token is another one.

        Raises `ConfigError`; then everything stays as it was.
        """
        async with self._reloading:  # so that the later of two reloads wins
            try:
                changed = self.settings.reload()
            except ConfigError as error:
                log.error(
                    "could not reload the settings; keeping the old ones", reason=str(error), asked=True
                )
                raise
            new_token = await self.find_token()
            self.troubles.clear()
        for warning in self.settings.loaded.warnings:
            log.warning("settings", reason=warning)
        log.info("reloaded the settings", changed=changed, source=self.token_source, exchanged=new_token)
        return changed, new_token

    async def check_token(self) -> Reason | None:
        """Why the token cannot be used; None: it can, and `login` is known."""
        failure = await self.look_up_login()
        return failure.reason if failure else None

    async def look_up_login(self) -> Failure | None:
        """Like `check_token`, but returns the whole failure."""
        while not self.login:
            github = self.github
            if github is None:
                return NotSent(Reason.NO_TOKEN)
            try:
                login = await github.login()
            except Failure as failure:
                log.warning("could not look up the token's account on GitHub", reason=str(failure))
                return failure
            if github is self.github:  # else there is another token by now
                self.login = login
        return None

    # The repositories in which this node can file.

    def why_not_filing(self) -> Reason | None:
        """Why this node files nowhere."""
        if not self.settings.config.filing.is_on:
            return Reason.FILING_OFF
        return None if self.token else Reason.NO_TOKEN

    def why_no_candidate(self, repository: str) -> Reason | None:
        """Why this node is not a candidate for a repository, whatever the other nodes do."""
        if repository.lower() not in self.settings.repositories:
            return Reason.NO_ROUTE
        return self.why_not_filing() or self.troubles.why_not(repository, self._clock.elapsed())

    def candidates(self) -> list[str]:
        """The repositories for which this node is a candidate."""
        return [
            name for name in sorted(self.settings.repositories) if self.why_no_candidate(name) is None
        ]

    def trouble(self) -> dict[str, str]:
        """By repository: the name of the reason why this node cannot file there although it is meant to."""
        reason = self.why_not_filing()
        if reason is Reason.FILING_OFF:
            return {}
        if reason:
            return dict.fromkeys(sorted(self.settings.repositories), reason.name)
        wanted = self.settings.repositories  # the fleet may have replaced a misspelled one
        return {name: why.name for name, why in self.troubles.known.items() if name in wanted}

    def learn(self, outcomes: Iterable[Outcome]) -> None:
        """Stand back from repositories in which a run of filing has failed."""
        interval = self.settings.config.bundle.interval
        for repository, reason in self.troubles.learn(outcomes, interval, self._clock.elapsed()).items():
            log.warning("cannot create issues", repository=repository, reason=reason.value)


def _host(config: Config) -> str:
    """The host whose token is looked for."""
    return urlsplit(config.github.site).hostname or "github.com"


def _app(config: Config) -> App | None:
    """The GitHub App that files instead of a token, if one is configured."""
    github = config.github
    key = Path(github.app_key_file) if github.app_key_file else None
    return App(github.app_id, github.installation_id, key) if github.app_id else None

"""One PyGithub object. Every request to GitHub passes through `GitHubClient`.

PyGithub blocks, and shares one connection between its calls without a lock. So each call runs in a thread, and a
limiter allows one at a time. If its task is cancelled, a *read* is abandoned: its thread ends by itself, and no other
call starts until then. A *write* is waited for, at most `TIMEOUT` twice, because its result is worth more than a quick
exit. A write that does not get its turn in time is not sent, because the reason for it may not be true any more.

**Only reads are repeated.** PyGithub's own retry would repeat a POST whose answer was lost, which makes a second issue.
Naming the allowed methods is not enough. urllib3 checks the method only after a *read* error or a status, so it repeats
a POST if a connection breaks or cannot be made. `ReadsOnly` refuses before that. It differs in two more points:

- It does not sleep on rate limits. The caller learns how long to wait.
- A redirect is the error `Moved`. PyGithub follows a 301 but drops the query, so a list of all issues with our label
  would become the first thirty open ones. It takes a 307 for an answer.

A `Lane` is a further connection with its own queue, for reads that filing must not wait for.
"""

from collections import Counter, defaultdict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from types import TracebackType
from typing import Any

import anyio
import anyio.to_thread
import jwt
from github import Auth, Github, GithubRetry
from github.Repository import Repository
from requests import RequestException
from urllib3 import HTTPResponse, Retry
from urllib3.connectionpool import ConnectionPool

from aggregator import __version__
from aggregator.base.reason import Reason
from aggregator.github.failures import Failure, GraphQLLimited, NotSent
from node.clock import Clock
from node.github.errors import LONGEST_WAIT, Moved, failure_of
from node.github.token import GitHubToken
from node.github.transcript import Transcript

API_VERSION = "2022-11-28"
TIMEOUT = 15  # seconds to connect, and again for each silence; GitHub cuts requests at about 10
PER_PAGE = 100  # the most that GitHub gives
REQUEST_INTERVAL = 0.25  # seconds
RETRIES = 3  # of a read
BACKOFF = 1.0  # seconds before a read is repeated for the first time
READS = frozenset({"GET", "HEAD"})
AWAY = frozenset({500, 502, 503, 504})
REDIRECTS = frozenset({301, 307, 308})
DOUBLINGS = 4  # after several rate limits in a row, wait at most 16 times as long as GitHub asked
# seconds in which a write must have its turn; with `TIMEOUT` far below the takeover age of a claim
START = 10.0


@dataclass
class GitHubStatistics:
    """Counted since the node started. Repeated tries of one read count once."""

    calls: int = 0
    limited_until: float = 0.0  # elapsed time at which the last rate limit ends
    # by action and result
    writes: Counter[tuple[str, str]] = field(default_factory=Counter[tuple[str, str]])
    failures: Counter[str] = field(default_factory=Counter[str])  # by kind: not_sent, unsure, rejected
    # remaining calls, and limit
    limits: dict[str, tuple[int, int]] = field(default_factory=dict[str, tuple[int, int]])


@dataclass
class _RateLimit:
    until: float = 0.0  # elapsed time at which it ends
    in_a_row: int = 0  # limits since the last successful call
    text: str = ""  # GitHub's own words


class ReadsOnly(GithubRetry):
    """Three more tries for reads that fail on the way or with a 5xx."""

    def is_retry(self, method: str, status_code: int, has_retry_after: bool = False) -> bool:
        """Whether urllib3 passes this answer to `increment`."""
        return status_code in REDIRECTS or (status_code in AWAY and method in READS)

    def increment(
        self,
        method: str | None = None,
        url: str | None = None,
        response: HTTPResponse | None = None,
        error: Exception | None = None,
        _pool: ConnectionPool | None = None,
        _stacktrace: TracebackType | None = None,
    ) -> Retry:
        if response is not None and response.status in REDIRECTS:
            response.drain_conn()
            raise Moved(response.headers.get("Location", ""))
        if error is not None and method not in READS:
            raise error
        return super().increment(method, url, response, error, _pool, _stacktrace)


class GitHubClient:
    """`write_interval`: seconds between two writes. If it is below a second, reads follow each other faster, too."""

    def __init__(
        self,
        token: GitHubToken,
        clock: Clock,
        base_url: str,
        write_interval: float,
        statistics: GitHubStatistics | None = None,
    ) -> None:
        self.token = token
        self.statistics = statistics or GitHubStatistics()
        self.is_refused = False  # GitHub refused the token, and no call has succeeded since
        self._main: GitHubClient = self
        self._retry = ReadsOnly(
            total=RETRIES,
            backoff_factor=min(BACKOFF, write_interval),
            allowed_methods=READS,
            status_forcelist=sorted(AWAY),
            respect_retry_after_header=False,  # its wait has no bound
        )
        self._github = Github(
            base_url=base_url,
            auth=_auth(token),
            retry=self._retry,
            timeout=TIMEOUT,
            per_page=PER_PAGE,
            seconds_between_requests=min(REQUEST_INTERVAL, write_interval),
            seconds_between_writes=write_interval,
            user_agent=f"error-aggregator/{__version__}",
            api_version=API_VERSION,
            lazy=False,
        )
        self._clock, self._base_url, self._write_interval = clock, base_url, write_interval
        self._lanes: list[Lane] = []
        self._turn = anyio.Lock()  # first come, first served
        self._limiter = anyio.CapacityLimiter(1)
        self._limits = defaultdict[str, _RateLimit](_RateLimit)  # by resource

    def share_limits(self, other: GitHubClient) -> None:
        """Obey the same rate limits as `other`, if it has the same token and server."""
        if (self.token, self._base_url) == (other.token, other._base_url):
            self._limits = other._limits

    async def read[T](self, ask: Callable[[Github], T], *, resource: str = "core") -> T:
        """Carry out one request that is safe to repeat. Raises NotSent and Rejected."""
        return await self._call(ask, resource, write=False)

    async def write[T](self, action: str, act: Callable[[Github], T], *, resource: str = "core") -> T:
        """Carry out one write, once. Raises NotSent, Unsure and Rejected. `action`: for the statistics."""
        if self.token.app is not None:
            # if this fails, the write was surely not sent
            await self._call(_renew_token, "core", write=False)
        try:
            # cancels only the wait for a turn: a write under way is waited for
            with anyio.move_on_after(START):
                answer = await self._call(act, resource, write=True)
                won = answer is not False  # a claim that another process has made
                self.statistics.writes[action, "done" if won else Reason.CLAIMED_BY_OTHER.name] += 1
                return answer
            raise NotSent(
                Reason.GITHUB_AWAY, f"other calls to GitHub took longer than {START:.0f} seconds"
            )
        except Failure as failure:
            self.statistics.writes[action, failure.reason.name] += 1
            raise

    def start_transcript(self) -> Transcript:
        """Record the requests from now on."""
        self._retry.raise_on_status = False  # else urllib3 drops the answer to a read's last try
        return Transcript(self._github.requester, self.token)

    def adopt(self, repository: Repository) -> Repository:
        """The same repository on this connection. PyGithub's objects use the one that has read them."""
        if repository.requester is self._github.requester:
            return repository
        return self._github.create_from_raw_data(Repository, repository.raw_data, repository.raw_headers)

    def close(self) -> None:
        """Close the connection, and those of its lanes. A call that is under way is not disturbed."""
        self._github.close()
        for lane in self._lanes:
            lane.close()

    async def _call[T](self, work: Callable[[Github], T], resource: str, *, write: bool) -> T:
        self._check_limit(resource)
        self.statistics.calls += 1
        try:
            answer = await self._send(work, resource, write=write)
        except Exception as error:  # PyGithub and what lies below it may raise anything
            failure = failure_of(error, write=write, now=self._clock.now())
            self.statistics.failures[failure.kind] += 1
            if failure.reason is Reason.BAD_CREDENTIALS:
                self._main.is_refused = True
            if failure.reason is Reason.RATE_LIMITED and failure is not error:
                failure = _limited(resource, failure.text, self._begin_limit(resource, failure))
            raise failure from None  # the original holds the request with its headers
        finally:
            remaining, limit = self._github.requester.rate_limiting
            if limit >= 0:
                self.statistics.limits[resource] = remaining, limit
        self._limits[resource].in_a_row = 0
        self._main.is_refused = False
        return answer

    async def _send[T](self, work: Callable[[Github], T], resource: str, *, write: bool) -> T:
        async with self._turn:
            self._check_limit(resource)  # a call before this one may have met it
            return await anyio.to_thread.run_sync(
                work, self._github, abandon_on_cancel=not write, limiter=self._limiter
            )

    def _check_limit(self, resource: str) -> None:
        limit = self._limits[resource]
        wait = limit.until - self._clock.elapsed()
        if wait > 0:
            raise _limited(resource, limit.text, wait)

    def _begin_limit(self, resource: str, failure: Failure) -> float:
        """Returns the seconds to wait. A limit that several lanes meet at once counts once."""
        limit, now = self._limits[resource], self._clock.elapsed()
        asked, left = failure.retry_after, limit.until - now
        if left <= 0:
            asked *= 2 ** min(limit.in_a_row, DOUBLINGS)
            limit.in_a_row += 1
        wait = min(max(asked, left), LONGEST_WAIT)
        limit.until, limit.text = now + wait, failure.text
        self.statistics.limited_until = max(each.until for each in self._limits.values())
        return wait


class Lane(GitHubClient):
    """Shares the token, the statistics and the rate limits of `main`, which also closes it.

    A read queues again for each try, so a repository that fails gets no more turns than the others.
    """

    def __init__(self, main: GitHubClient) -> None:
        super().__init__(main.token, main._clock, main._base_url, main._write_interval, main.statistics)
        self.share_limits(main)
        self._retry.total = 0
        self._main = main
        main._lanes.append(self)

    async def _send[T](self, work: Callable[[Github], T], resource: str, *, write: bool) -> T:
        for number in range(0 if write else RETRIES):
            with suppress(RequestException):
                return await super()._send(work, resource, write=write)
            await anyio.sleep(2 * number * self._retry.backoff_factor)
        return await super()._send(work, resource, write=write)


def get(g: Github, url: str, query: dict[str, Any] | None = None) -> Any:
    return g.requester.requestJsonAndCheck("GET", url, query)[1]


def send(g: Github, method: str, url: str, content: object = None) -> Any:
    return g.requester.requestJsonAndCheck(method, url, input=content)[1]


def _limited(resource: str, text: str, wait: float) -> NotSent:
    return (GraphQLLimited if resource == "graphql" else NotSent)(Reason.RATE_LIMITED, text, wait)


def _auth(token: GitHubToken) -> Auth.Auth:
    if token.app is None:
        return Auth.Token(token.secret.reveal())

    def sign(claims: dict[str, Any]) -> str:
        """PyGithub's own function passes the key as text, which PyJWT has deprecated."""
        return jwt.encode(claims, jwt.Key.load(token.secret.reveal(), "RS256"))

    app = Auth.AppAuth(token.app.app_id, sign_func=sign)
    return app.get_installation_auth(token.app.installation_id)


def _renew_token(g: Github) -> None:
    """Have PyGithub fetch a new installation token if the old one ends soon."""
    auth = g.requester.auth
    if auth is not None:
        _ = auth.token

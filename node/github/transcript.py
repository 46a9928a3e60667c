"""The latest requests of a client with their answers, in a form that fits into a public bug report.

PyGithub has no hook for this, and its debug log omits a request that got no answer. But all our requests pass through
`Requester.requestJson`, so `Transcript` wraps that method. PyGithub adds the Authorization header later.
"""

import json
from collections import deque
from collections.abc import Mapping
from typing import Any
from urllib.parse import urlencode, urlsplit

import msgspec
from github.Requester import Requester

from aggregator.base.text import truncate
from aggregator.redact import REDACTED, hide_queries, redact_public
from node.github.errors import failure_of
from node.github.token import GitHubToken

KEPT = 50  # exchanges; older ones are dropped
SHOWN_BYTES = 800  # of a body
READ_CHARS = 20_000  # of a body that are redacted; the cut must not split a secret that is shown
# Not `location`: the address of a download is a secret.
HEADERS = (
    "date",
    "etag",
    "if-none-match",
    "retry-after",
    "x-accepted-github-permissions",
    "x-github-enterprise-version",
    "x-github-request-id",
    "x-oauth-scopes",
    "x-ratelimit-remaining",
)


class Exchange(msgspec.Struct, frozen=True):
    """One request and its answer, redacted."""

    method: str
    path: str  # with its query
    request_headers: dict[str, str]
    request: str
    status: int  # 0: no answer arrived, and `answer` says why
    answer_headers: dict[str, str]
    answer: str


class Transcript:
    def __init__(self, requester: Requester, token: GitHubToken) -> None:
        self.exchanges = deque[Exchange](maxlen=KEPT)
        self._secret = token.secret
        self._send = requester.requestJson
        requester.requestJson = self._record

    @property
    def status(self) -> int:
        """Of the latest answer; 0 if there is none."""
        return self.exchanges[-1].status if self.exchanges else 0

    def find_evidence(self) -> list[Exchange]:
        """The latest exchange, after the latest write or error that led to it."""
        kept = list(self.exchanges)
        causes = [each for each in kept if each.method != "GET" or not 0 < each.status < 400]
        return [each for each in causes[-1:] if each is not kept[-1]] + kept[-1:]

    def redact(self, text: str) -> str:
        """A proxy's error page may repeat the token, and not every token has a known form."""
        text = text.replace(self._secret.reveal(), REDACTED)[:READ_CHARS]
        return truncate(" ".join(redact_public(hide_queries(text)).split()), SHOWN_BYTES)

    def _record(
        self,
        verb: str,
        url: str,
        parameters: dict[str, Any] | None = None,
        headers: dict[str, Any] | None = None,
        input: Any = None,
        cnx: Any = None,
        follow_302_redirect: bool = False,
    ) -> tuple[int, dict[str, Any], str]:
        address = urlsplit(url)
        path = f"{address.path}?{urlencode(parameters or {}) or address.query}".rstrip("?")
        body = "" if input is None else json.dumps(input, ensure_ascii=False)
        request = verb, path, self._select(headers or {}), self.redact(body)
        try:
            answer = self._send(verb, url, parameters, headers, input, cnx, follow_302_redirect)
        except Exception as error:
            reason = failure_of(error, write=False, now=0.0).text
            self.exchanges.append(Exchange(*request, 0, {}, self.redact(reason)))
            raise
        status, answer_headers, text = answer
        self.exchanges.append(
            Exchange(*request, status, self._select(answer_headers), self.redact(text))
        )
        return answer

    def _select(self, headers: Mapping[str, Any]) -> dict[str, str]:
        lowered = {name.lower(): str(value) for name, value in headers.items()}
        return {name: self.redact(lowered[name]) for name in HEADERS if name in lowered}

"""The meaning of an error: surely not done, perhaps done, or refused.

One table for everything that PyGithub, requests and urllib3 raise. Four facts decide: whether it was a write, whether
it can have left this machine, the status, and GitHub's message. If a write is in doubt, the answer is `Unsure`, because
the other mistake makes a second issue.

    never left the machine              NotSent
    lost on the way, 5xx, unreadable    read: NotSent      write: Unsure
    rate limit, 401, redirect           NotSent
    any other 4xx                       Rejected, with the reason that fits

GraphQL reports its errors with status 200, even a rate limit. PyGithub raises them with status 400.
"""

import ssl
from collections.abc import Generator, Iterator, Mapping
from contextlib import contextmanager, suppress
from email.utils import parsedate_to_datetime
from typing import Any, cast

import requests
import urllib3.exceptions
from github import GithubException

from aggregator.base.reason import Reason
from aggregator.github.failures import (
    Failure,
    LabelRejected,
    NotSent,
    Rejected,
    Unsure,
    find_policy_remedy,
)
from aggregator.redact import redact_text

LONGEST_TEXT = 400  # characters of GitHub's message that are kept
LIMIT_WAIT = 60.0  # seconds to wait if a rate limit does not say how long; GitHub asks for at least this
LONGEST_WAIT = 3700.0  # seconds; the primary limit is reset every hour
EMPTY = "git repository is empty"
GRAPHQL_ERROR = 400  # PyGithub's status for a GraphQL answer with errors

NEVER_LEFT = (
    urllib3.exceptions.ConnectTimeoutError,  # also a refused connection and an unknown host
    urllib3.exceptions.ProxyError,  # only raised before the proxy was reached
    urllib3.exceptions.LocationValueError,
    ssl.SSLCertVerificationError,
    requests.exceptions.ConnectTimeout,
    requests.exceptions.ProxyError,
    requests.exceptions.InvalidURL,
    requests.exceptions.InvalidHeader,
    requests.exceptions.InvalidSchema,
)
# in a 403 that is not about one issue
ABOUT_TOKEN = ("resource not accessible", "must have", "archived")
LIMITS = (
    "rate limit",
    "please retry your request again later",
    "please wait a few minutes",
    "submitted too quickly",
)


class Moved(Exception):
    """GitHub redirects to another address. Nothing was done."""

    def __init__(self, location: str) -> None:
        super().__init__("redirected")
        self.location = location


class Elsewhere(NotSent):
    """The repository has another name now."""


def failure_of(error: Exception, *, write: bool, now: float) -> Failure:
    """`write`: repeating it may do it twice. `now`: Unix seconds, used if GitHub's answer has no date."""
    if isinstance(error, Failure):
        return error
    if isinstance(error, Moved):
        return Elsewhere(
            Reason.GITHUB_AWAY, "the repository was renamed; the next attempt looks up its new name"
        )
    if isinstance(error, GithubException):
        return _read_answer(error, write, now)
    for cause in _causes(error):
        if isinstance(cause, NEVER_LEFT):
            return NotSent(Reason.GITHUB_AWAY, _describe(cause))
    return _unknown(write, _describe(error))


def says(error: GithubException, status: int, text: str) -> bool:
    """Whether GitHub answered with this status and with `text` (lower case) somewhere in its message."""
    return error.status == status and text in _message(error).lower()


@contextmanager
def about_issue(number: int) -> Generator[None]:
    """In here, a 404 or 403 is about the issue, because the repository was seen before.

    A 403 that names the token or the repository is not. A stranger can cause one for an issue, for example with 2,500
    comments, so it must not stop the filing of other errors.
    """
    try:
        yield
    except GithubException as error:
        text = f"issue #{number}: {text_of(error)}"
        if error.status == 404:
            raise Rejected(Reason.REJECTED, text) from None
        forbidden = _read_answer(error, True, 0.0).reason is Reason.FORBIDDEN
        message = _message(error).lower()
        is_about_token = find_policy_remedy(message) or any(words in message for words in ABOUT_TOKEN)
        if forbidden and not is_about_token:
            raise Rejected(Reason.LOCKED, text) from None
        raise


@contextmanager
def about_moved_issue(number: int) -> Generator[None]:
    """In here, a refusal is about the place that an issue was moved to, not about the repository that it left."""
    try:
        yield
    except Moved:
        raise Rejected(Reason.TRANSFERRED, f"issue #{number}: was moved more than once") from None
    except GithubException as error:
        failure = _read_answer(error, False, 0.0)
        if isinstance(failure, Rejected) and failure.reason is not Reason.GONE:
            raise Rejected(
                Reason.TRANSFERRED, f"issue #{number}: its new location returned {text_of(error)}"
            ) from None
        raise


@contextmanager
def about_new_issue() -> Generator[None]:
    """In here, a failed validation that mentions a label raises `LabelRejected`."""
    try:
        yield
    except GithubException as error:
        failure = _read_answer(error, True, 0.0)
        # The word may be in the message, or only in the `resource` or `field` of a detail.
        mentions_label = "label" in f"{_message(error)} {_list_details(error)}".lower()
        if error.status == 422 and isinstance(failure, Rejected) and mentions_label:
            raise LabelRejected(failure.reason, failure.text) from None
        raise


def read_graphql_refusal(error: GithubException) -> Failure | None:
    """The meaning of an error in the answer to a mutation. None for a rate limit, and for an error of HTTP.

    An error without a known type does not tell whether the mutation was carried out.
    """
    if error.status != GRAPHQL_ERROR or _is_graphql_limit(error, _message(error).lower()):
        return None
    types, text = _list_types(error), _graphql_text(error)
    if "FORBIDDEN" in types or "INSUFFICIENT_SCOPES" in types:
        return Rejected(Reason.FORBIDDEN, text)
    if "UNPROCESSABLE" in types:
        return Rejected(Reason.REJECTED, text)
    return Unsure(Reason.OUTCOME_UNKNOWN, text)


def text_of(error: GithubException) -> str:
    """GitHub's own words, short and redacted, after the status."""
    return _clean(f"{error.status} {_message(error)}")


def _read_answer(error: GithubException, write: bool, now: float) -> Failure:
    status = error.status
    message = _message(error).lower()
    text = text_of(error)
    headers = {name.lower(): str(value) for name, value in (error.headers or {}).items()}
    if status in (403, 422, 429) and _is_rate_limit(status, message, headers):
        return NotSent(Reason.RATE_LIMITED, text, _wait(headers, now))
    if status == GRAPHQL_ERROR and _is_graphql_limit(error, message):
        return NotSent(Reason.RATE_LIMITED, _graphql_text(error), _wait(headers, now))
    if status == 401:
        return NotSent(Reason.BAD_CREDENTIALS, text)
    if status >= 500 or status in (0, 408) or (status == 409 and EMPTY not in message):
        return _unknown(write, text)
    return Rejected(_refusal(status, message), text)


def _refusal(status: int, message: str) -> Reason:
    if status == 403:
        return Reason.LOCKED if "issue is locked" in message else Reason.FORBIDDEN
    if status == 404:
        return Reason.REPOSITORY_MISSING
    if status == 409:
        return Reason.CLAIM_REFUSED  # without a commit there are no refs
    if status == 410:
        return Reason.ISSUES_OFF if "disabled" in message else Reason.GONE
    return Reason.REJECTED


def _unknown(write: bool, text: str) -> Failure:
    return Unsure(Reason.GITHUB_AWAY, text) if write else NotSent(Reason.GITHUB_AWAY, text)


def _is_rate_limit(status: int, message: str, headers: Mapping[str, str]) -> bool:
    if status == 429 or any(words in message for words in LIMITS):
        return True
    return status == 403 and ("retry-after" in headers or headers.get("x-ratelimit-remaining") == "0")


def _is_graphql_limit(error: GithubException, message: str) -> bool:
    """GitHub uses both `RATE_LIMIT` and `RATE_LIMITED`, and documents no type for a secondary limit."""
    types = _list_types(error)
    return any(each.startswith("RATE_LIMIT") for each in types) or "secondary rate limit" in message


def _graphql_text(error: GithubException) -> str:
    return _clean(f"GraphQL: {_message(error)}")


def _list_types(error: GithubException) -> list[str]:
    return [str(each.get("type")) for each in _list_details(error) if isinstance(each, dict)]


def date_of(headers: Mapping[str, Any], default: float = 0.0) -> float:
    """The time of an answer on GitHub's clock, in Unix seconds."""
    try:
        return parsedate_to_datetime(str(headers.get("date", ""))).timestamp()
    except ValueError:
        return default


def _wait(headers: Mapping[str, str], now: float) -> float:
    """Seconds to wait: `Retry-After`, else until the reset of a limit that is used up, else 60."""
    with suppress(urllib3.exceptions.InvalidHeader, ValueError, OverflowError):
        asked = urllib3.Retry().parse_retry_after(headers.get("retry-after", ""))
        return min(max(float(asked), 1.0), LONGEST_WAIT)
    reset = headers.get("x-ratelimit-reset", "")
    if headers.get("x-ratelimit-remaining") != "0" or not reset.isdigit():
        return LIMIT_WAIT
    # by GitHub's own clock, because this machine's may be wrong by more than the wait
    now = date_of(headers, now)
    return min(max(float(reset) - now + 1.0, 1.0), LONGEST_WAIT)


def _message(error: GithubException) -> str:
    """The message with its details. An answer that is not a JSON object is given as it is."""
    answer: Any = error.data
    if not isinstance(answer, dict):
        return str(answer or error.message or "")
    data = cast("dict[str, Any]", answer)
    parts = [str(data.get("message") or error.message or ""), *map(_detail, _list_details(error))]
    return "; ".join(filter(None, parts))


def _list_details(error: GithubException) -> list[dict[str, Any] | str]:
    answer: Any = error.data
    details = cast("dict[str, Any]", answer).get("errors") if isinstance(answer, dict) else None
    return cast("list[Any]", details) if isinstance(details, list) else []


def _detail(detail: dict[str, Any] | str) -> str:
    if not isinstance(detail, dict):
        return str(detail)
    words = " ".join(str(detail.get(name, "")) for name in ("resource", "field", "code"))
    if detail.get("resource") == "Label" and detail.get("value"):
        words += f": {detail['value']}"
    return str(detail.get("message") or words)


def _causes(error: BaseException, depth: int = 6) -> Iterator[BaseException]:
    """The error and what it wraps. Not `__context__`: an earlier error says nothing about this one."""
    yield error
    if depth == 0:
        return
    for inner in (getattr(error, "reason", None), *error.args):
        if isinstance(inner, BaseException):
            yield from _causes(inner, depth - 1)


def _describe(error: BaseException) -> str:
    if isinstance(error, requests.exceptions.InvalidURL | urllib3.exceptions.LocationParseError):
        # Its text may quote the beginning of a password.
        return "the address of GitHub or of the proxy is invalid; in a password, write / as %2F"
    if isinstance(error, requests.exceptions.RetryError):
        return _clean(str(list(_causes(error))[-1]))  # such as "too many 502 error responses"
    return _clean(f"{type(error).__name__}: {error}")


def _clean(text: str) -> str:
    """One line, short, without secrets."""
    return redact_text(" ".join(text[: 4 * LONGEST_TEXT].split()))[:LONGEST_TEXT]

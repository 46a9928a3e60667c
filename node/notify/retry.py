"""Repeats an HTTP request of Apprise that a chat refused with 429 or 503, and records the answers of servers.

Apprise tells neither the status nor `Retry-After`, and its own retries also repeat a message that may have arrived. Its
services use `requests` or `smtplib`, which have no global hooks. So this file wraps their methods. The wrappers act
only within `retrying`. They repeat one request, so the parts and recipients that were accepted get nothing twice.
"""

import smtplib
from collections.abc import Callable, Generator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

import requests

BUSY = (429, 503)
# These statuses of HTTP also stand for a failed connection, and for the replies of a mail server.
ACCEPTED, REFUSED, UNAVAILABLE = 200, 400, 503

# Gets the status and `Retry-After`, waits, and returns whether to try again.
Wait = Callable[[int, str], bool]

_current = ContextVar[tuple[Wait | None, list[int]]]("current")
_send_once = requests.Session.send
_read_reply, _send_mail = smtplib.SMTP.getreply, smtplib.SMTP.data


@contextmanager
def retrying(wait: Wait, statuses: list[int]) -> Generator[None]:
    """`statuses` gets one item for each request, even while that request still waits for its answer."""
    token = _current.set((wait, statuses))
    try:
        yield
    finally:
        _current.reset(token)


def _send(self: requests.Session, request: requests.PreparedRequest, **kwargs: Any) -> requests.Response:
    wait, statuses = _current.get((None, list[int]()))
    statuses.append(UNAVAILABLE)
    while True:
        response = _send_once(self, request, **kwargs)
        statuses[-1] = response.status_code
        if wait is None or response.status_code not in BUSY:
            return response
        response.close()
        if not wait(response.status_code, response.headers.get("retry-after", "")):
            # With the response, some services would sleep for as long as it demands.
            raise requests.RequestException(f"status {response.status_code}")


def _record_refusal(self: smtplib.SMTP) -> tuple[int, bytes]:
    """In SMTP, 4xx is a temporary failure and 5xx is a permanent failure."""
    code, text = _read_reply(self)
    if code >= 400 and (current := _current.get(None)):
        current[1].append(REFUSED if code >= 500 else UNAVAILABLE)
    return code, text


def _record_mail(self: smtplib.SMTP, msg: Any) -> tuple[int, bytes]:
    code, text = _send_mail(self, msg)
    if code < 400 and (current := _current.get(None)):
        current[1].append(ACCEPTED)
    return code, text


requests.Session.send = _send
smtplib.SMTP.getreply, smtplib.SMTP.data = _record_refusal, _record_mail

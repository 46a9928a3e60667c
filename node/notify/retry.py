"""Repeats an HTTP request of Apprise that a chat refused with 429 or 503.

Apprise tells neither the status nor `Retry-After`, and its own retries also repeat a message that may have arrived. Its
services all use `requests`, which has no global hook. So this file wraps `Session.send`. The wrapper acts only within
`retrying`, and repeats one request, so the parts and recipients that were accepted get nothing twice.
"""

from collections.abc import Callable, Generator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

import requests

BUSY = (429, 503)

# Gets the status and `Retry-After`, waits, and returns whether to try again.
Wait = Callable[[int, str], bool]

_wait = ContextVar[Wait | None]("wait", default=None)
_send_once = requests.Session.send


@contextmanager
def retrying(wait: Wait) -> Generator[None]:
    token = _wait.set(wait)
    try:
        yield
    finally:
        _wait.reset(token)


def _send(self: requests.Session, request: requests.PreparedRequest, **kwargs: Any) -> requests.Response:
    wait = _wait.get()
    while True:
        response = _send_once(self, request, **kwargs)
        if wait is None or response.status_code not in BUSY:
            return response
        response.close()
        if not wait(response.status_code, response.headers.get("retry-after", "")):
            # With the response, some services would sleep for as long as it demands.
            raise requests.RequestException(f"status {response.status_code}")


requests.Session.send = _send

"""The message that `install()` sends to `exec`. The two may belong to different releases, so only append fields.

Its fields are separated by NUL: the token, the ids of the process and its ancestors, and then `NAMES`.
"""

from __future__ import annotations

import _socket  # The module `socket` is slow to import, and programs may replace its class.
import contextlib
import os

from aggregator.base import limits

TYPE_CHECKING = False
if TYPE_CHECKING:
    from aggregator.client.settings import Settings

EXEC_VARIABLE = (
    "AGGREGATOR_EXEC_TOKEN"  # Records omit this variable, because its name looks like a secret.
)
NAMES: tuple[str, ...] = ("service", "release", "environment")
MAX_ANCESTORS = 16

_is_suppressed = False


def name_socket(token: str) -> str:
    """Every account can see this address, so it contains only the first half of the token."""
    return f"\0error-aggregator-exec-{token[:16]}"


def announce_deployment(settings: Settings) -> None:
    """If this program runs under `exec`, tell it the names in `settings`. This never waits or raises."""
    token = os.environ.get(EXEC_VARIABLE)
    if not token:
        return
    with contextlib.suppress(Exception):  # `exec` may have ended, and a setting may be any object.
        # A release is checked for its service, so the two stay together even if the service is only the default.
        service = settings.service if settings.is_service_named or settings.release else ""
        names = map(_as_field, (service, settings.release, settings.environment))
        message = "\0".join((token, " ".join(_list_lineage()), *names)).encode(errors="replace")
        with contextlib.closing(_socket.socket(_socket.AF_UNIX, _socket.SOCK_DGRAM)) as sender:
            sender.setblocking(False)
            sender.sendto(message, name_socket(token))


def suppress_announcements() -> None:
    """Our own commands call this before `install()`, so that no node or outer `exec` takes them for the program."""
    global _is_suppressed
    _is_suppressed = True
    os.environ.pop(EXEC_VARIABLE, None)


def may_announce() -> bool:
    return not _is_suppressed


def as_text(given: object) -> str:
    return given.decode(errors="replace") if isinstance(given, (bytes, bytearray)) else str(given)


def _as_field(given: object) -> str:
    return as_text(given).replace("\0", "")[: limits.NAME_CHARS]


def _list_lineage() -> list[str]:
    """Return the id of this process, and then the ids of the ancestors that it can see."""
    lineage = [str(os.getpid()), str(os.getppid())]
    with contextlib.suppress(OSError):
        while len(lineage) <= MAX_ANCESTORS:
            with open(f"/proc/{lineage[-1]}/stat", "rb") as file:
                _state, parent, *_ = file.read().rpartition(b")")[2].split()
            lineage.append(parent.decode())
    return lineage

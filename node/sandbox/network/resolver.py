"""Resolve host names for the sandbox, and remember the answers.

Yarn opens a connection for each package. A lookup for each connection can overload the DNS server.
"""

import math
import socket
from dataclasses import dataclass, field
from functools import lru_cache, partial

import trio

_THREADS = 8  # The lookups have their own threads, so that they cannot block the node's threads.
_HOSTS = 256  # The resolver forgets the host that was used least recently.
_ANSWER_SECONDS, _FAILURE_SECONDS = 60, 5


@dataclass
class _Entry:
    addresses: list[str] = field(default_factory=list[str])
    expires: float = -math.inf
    # Connections that open together share one lookup.
    lock: trio.Lock = field(default_factory=trio.Lock)


class Resolver:
    def __init__(self) -> None:
        def create_entry(_host: str) -> _Entry:
            return _Entry()

        self._find_entry = lru_cache(_HOSTS)(create_entry)
        self._threads = trio.CapacityLimiter(_THREADS)

    async def resolve(self, host: str) -> list[str]:
        """The host's IP addresses, or none if its name is unknown. If a lookup fails, the last answer stays."""
        entry = self._find_entry(host)
        async with entry.lock:
            if trio.current_time() >= entry.expires:
                found = await self._look_up(host)
                entry.addresses = found or entry.addresses
                entry.expires = trio.current_time() + (_ANSWER_SECONDS if found else _FAILURE_SECONDS)
        return entry.addresses

    async def _look_up(self, host: str) -> list[str]:
        look_up = partial(socket.getaddrinfo, host, None, type=socket.SOCK_STREAM)
        try:
            found = await trio.to_thread.run_sync(look_up, abandon_on_cancel=True, limiter=self._threads)
        except OSError, UnicodeError:
            return []
        return [str(address[0]) for *_, address in found]

"""Requests to one certain member, such as the filer. Nothing is stored, and nothing is delivered twice.

In a large fleet, that member is often no neighbour. Then up to two other members pass the request on.

The topics are `view` (`api/issues/filers.py`), `run` (file now), `token` (check your token), and those of
`notify/courier.py`.
"""

from collections.abc import Awaitable, Callable
from typing import Annotated, Any

import msgspec
import trio
from msgspec.msgpack import decode, encode
from msgspec.structs import replace

from node.cluster import NetworkError
from node.cluster.network import Network

PROTOCOL = "/error-aggregator/direct/1"
RELAYS = 2
LONGEST = 25.0  # seconds for an answer; the network cuts a request after 30
NO_ROUTE = b""  # as an answer: the request was not delivered


class DirectRequest(msgspec.Struct, frozen=True):
    to: str  # peer id
    topic: str
    body: bytes
    relays: Annotated[int, msgspec.Meta(ge=0, le=RELAYS)]  # further members that may pass it on


class Direct:
    """`find_neighbours` returns the connected members that know this protocol."""

    def __init__(self, peer: str, network: Network, find_neighbours: Callable[[], list[str]]) -> None:
        self._peer, self._network, self._find_neighbours = peer, network, find_neighbours
        self._handlers: dict[str, Callable[[bytes], Awaitable[Any]]] = {}
        self._last_way: dict[str, str] = {}  # by member: the neighbour that reached it

    def serve[T](self, topic: str, question: type[T], handler: Callable[[T], Awaitable[Any]]) -> None:
        self._handlers[topic] = lambda body: handler(decode(body, type=question))

    async def ask[T](
        self, peer: str, topic: str, question: object, answer: type[T], seconds: float
    ) -> T:
        """Raises `NetworkError`; the member may have got the request all the same."""
        received = NO_ROUTE
        with trio.move_on_after(seconds):
            received = await self._send(DirectRequest(peer, topic, encode(question), RELAYS))
        try:
            return decode(received, type=answer)
        except msgspec.DecodeError:
            raise NetworkError(f"{topic}: no {'readable ' if received else ''}answer") from None

    async def handle(self, peer: str, data: bytes) -> bytes:
        request = decode(data, type=DirectRequest)
        if request.to == self._peer:
            return encode(await self._handlers[request.topic](request.body))
        return await self._send(request, came_from=peer)

    async def _send(self, request: DirectRequest, came_from: str = "") -> bytes:
        neighbours = [each for each in self._find_neighbours() if each != came_from]
        if request.to in neighbours:
            return await self._network.request(request.to, PROTOCOL, encode(request), LONGEST)
        last = self._last_way.pop(request.to, "")
        for relays in range(request.relays):  # the shortest ways first
            passed_on = encode(replace(request, relays=relays))
            for neighbour in sorted(neighbours, key=lambda each: each != last):
                if answer := await self._network.request(neighbour, PROTOCOL, passed_on, LONGEST):
                    self._last_way[request.to] = neighbour
                    return answer
        return NO_ROUTE

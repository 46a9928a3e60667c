"""Pass bytes and HTTP messages between the sandbox and a server. Each direction holds one chunk at a time.

A connection carries only one request, so that the gateway judges every request.
"""

from collections.abc import Awaitable, Callable, Collection, Iterable
from contextlib import suppress

import h11
import msgspec
import trio

_CHUNK = 256 * 1024  # bytes
_HOP_HEADERS = (b"connection", b"keep-alive", b"proxy-connection", b"proxy-authorization", b"upgrade")
_CLOSE = (b"Connection", b"close")

type Header = tuple[bytes, bytes]


class Refusal(Exception):
    """The gateway answers a request itself, with this HTTP status and reason."""

    def __init__(self, status: int, reason: str) -> None:
        super().__init__(reason)
        self.status = status


class HttpStream:
    """One end of an HTTP exchange. The methods raise `h11.ProtocolError` and `trio.BrokenResourceError`."""

    def __init__(self, stream: trio.abc.Stream, role: type[h11.CLIENT | h11.SERVER]) -> None:
        self.stream, self.parser = stream, h11.Connection(role)

    async def send(self, *events: h11.Event) -> None:
        await self.stream.send_all(b"".join(self.parser.send(each) or b"" for each in events))

    async def receive(self) -> object:
        """The next event of h11, except for an interim response."""
        while True:
            event = self.parser.next_event()
            if event is h11.NEED_DATA:
                self.parser.receive_data(bytes(await self.stream.receive_some(_CHUNK)))
            elif not isinstance(event, h11.InformationalResponse):
                return event

    async def receive_response(self) -> h11.Response:
        response = await self.receive()
        if not isinstance(response, h11.Response):
            raise trio.BrokenResourceError("the server sent no response")
        return response

    async def pass_body(self, sink: HttpStream) -> None:
        while isinstance(event := await self.receive(), h11.Data):
            await sink.send(event)
        await sink.send(h11.EndOfMessage())

    async def pass_response(self, response: h11.Response, sink: HttpStream) -> None:
        headers = [*copy_headers(response), _CLOSE]
        await sink.send(
            h11.Response(status_code=response.status_code, reason=response.reason, headers=headers)
        )
        await self.pass_body(sink)

    async def send_response(
        self, status: int, reason: bytes, headers: Iterable[Header], body: bytes
    ) -> None:
        headers = [*headers, (b"Content-Length", b"%d" % len(body)), _CLOSE]
        await self.send(h11.Response(status_code=status, reason=reason, headers=headers))
        with suppress(h11.LocalProtocolError):  # The response to a HEAD request has no body.
            await self.send(h11.Data(body), h11.EndOfMessage())

    async def send_refusal(self, refusal: Refusal) -> None:
        """The reason is sent twice, because pip shows only the status line, and a model's client only the body."""
        reason, body = str(refusal).encode(), msgspec.json.encode({"error": {"message": str(refusal)}})
        await self.send_response(refusal.status, reason, [(b"Content-Type", b"application/json")], body)

    async def wait_closed(self) -> None:
        """Discard whatever else arrives."""
        with suppress(trio.BrokenResourceError):
            while await self.stream.receive_some(_CHUNK):
                pass


def copy_headers(message: h11.Request | h11.Response, without: Collection[bytes] = ()) -> list[Header]:
    """The headers for the next hop. `without` has further names to leave out, in lower case."""
    skipped = {*_HOP_HEADERS, *without}
    # With two lengths, the next server might read a part of the body as another request.
    if any(name == b"transfer-encoding" for name, _ in message.headers):
        skipped.add(b"content-length")
    return [each for each in message.headers.raw_items() if each[0].lower() not in skipped]


async def exchange(
    client: HttpStream, server: HttpStream, request: h11.Request, respond: Callable[[], Awaitable[None]]
) -> None:
    """Send `request` with the client's body, while `respond` answers the client. Closes the server's stream.

    It ends early if the client disconnects, so that a model stops writing an answer that nobody reads.
    """

    async def upload() -> None:
        # A server may refuse a request without reading its body.
        with suppress(trio.BrokenResourceError):
            await server.send(request)
            await client.pass_body(server)
        await client.wait_closed()
        nursery.cancel_scope.cancel()

    async with server.stream, trio.open_nursery() as nursery:
        nursery.start_soon(upload)
        await respond()
        nursery.cancel_scope.cancel()


async def splice(client: trio.abc.Stream, server: trio.abc.Stream, first: bytes = b"") -> None:
    """Copy in both directions until both sides have finished. The client has already sent `first`."""
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_copy, client, server, first)
        await _copy(server, client, b"")


async def _copy(source: trio.abc.Stream, sink: trio.abc.Stream, first: bytes) -> None:
    await sink.send_all(first)
    while part := await source.receive_some(_CHUNK):
        await sink.send_all(part)
    # TLS cannot close only one direction.
    await (sink.send_eof() if isinstance(sink, trio.SocketStream) else sink.aclose())

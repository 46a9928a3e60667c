"""A small HTTP/1.1 server for the stand-in's ASGI application.

A general server needs several tasks and writes for each request, which costs more than the stand-in's own work. This
server reads a whole request, runs the application, and sends the whole answer at once.
"""

import logging
from contextlib import suppress
from http.client import responses
from typing import Any
from urllib.parse import unquote

import h11
import trio
from starlette.types import ASGIApp, Message

IDLE = 5.0  # seconds after which a connection without a request is closed
BAD_REQUEST = b"HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\nconnection: close\r\n\r\n"

log = logging.getLogger(__name__)


async def serve_connection(app: ASGIApp, stream: trio.SocketStream) -> None:
    with suppress(OSError, trio.BrokenResourceError):
        addresses = {"client": stream.socket.getpeername(), "server": stream.socket.getsockname()}
        unread = b""
        while received := await _receive(stream, unread):
            request, body, unread = received
            messages = await _call(app, _make_scope(request) | addresses, body)
            if not messages:  # The stand-in has lost the answer on purpose.
                return
            await stream.send_all(_encode(messages, has_body=request.method != b"HEAD"))
            headers = (*request.headers, *messages[0]["headers"])
            if request.http_version != b"1.1" or (b"connection", b"close") in headers:
                return


async def _receive(stream: trio.SocketStream, unread: bytes) -> tuple[h11.Request, bytes, bytes] | None:
    """Returns the next request, its body and the bytes after it. None means that the connection is over."""
    parser, request, body = h11.Connection(h11.SERVER), None, bytearray()
    if unread:
        parser.receive_data(unread)
    with trio.move_on_after(IDLE) as idle:
        while True:
            try:
                event = parser.next_event()
            except h11.RemoteProtocolError:
                await stream.send_all(BAD_REQUEST)
                return None
            if event is h11.NEED_DATA:
                parser.receive_data(await stream.receive_some())
            elif isinstance(event, h11.Request):
                request, idle.deadline = event, float("inf")
            elif isinstance(event, h11.Data):
                body += event.data
            else:
                return request and (request, bytes(body), parser.trailing_data[0])
    return None


def _make_scope(request: h11.Request) -> dict[str, Any]:
    path, _, query = request.target.partition(b"?")
    return {
        "type": "http",
        "scheme": "http",
        "method": request.method.decode(),
        "path": unquote(path.decode()),
        "query_string": query,
        "headers": list(request.headers),
    }


async def _call(app: ASGIApp, scope: dict[str, Any], body: bytes) -> list[Message]:
    messages = list[Message]()

    async def receive() -> Message:
        return {"type": "http.request", "body": body}

    async def send(message: Message) -> None:
        messages.append(message)

    try:
        await app(scope, receive, send)
    except Exception:
        log.exception("%s %s failed", scope["method"], scope["path"])
    return messages


def _encode(messages: list[Message], *, has_body: bool) -> bytes:
    start, *parts = messages
    lines = [f"HTTP/1.1 {start['status']} {responses.get(start['status'], '')}".encode()]
    lines += [b"%s: %s" % header for header in start["headers"]]
    return b"\r\n".join([*lines, b"", b"".join(part["body"] for part in parts if has_body)])

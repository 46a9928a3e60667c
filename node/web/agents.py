"""`/mcp`: the tools of `aggregator mcp` over HTTP, without sessions, for a coding agent on another computer.

Only an agent's bearer token is accepted. The page's cookie is not, so a browser cannot be made to call a tool.
"""

import math
from collections.abc import Callable
from typing import TYPE_CHECKING

import trio
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.types import Message, Receive, Scope, Send

from node.api.rate_limit import SlidingLimit
from node.web.access import Access, Role

if TYPE_CHECKING:
    from mcp.server.mcpserver import MCPServer

_BODY_BYTES = 512 * 1024  # A search may have 32,768 characters, and JSON may use 12 bytes for each.
_REQUESTS = 300  # in a minute, for each token
_SERVER_ERROR = -32000  # JSON-RPC reserves this code for errors that a server defines.


class Agents:
    """`make_server(may_change)` returns an MCP server, or raises `ImportError` if the MCP library is missing."""

    def __init__(self, access: Access, make_server: Callable[[bool], MCPServer]) -> None:
        self._access, self._make_server = access, make_server
        self._servers: dict[Role, MCPServer] = {}
        self._limits = {role: SlidingLimit(_REQUESTS, 60) for role in ("write", "read")}
        self._loading = trio.Lock()

    async def answer(self, request: Request) -> Response:
        scheme, _, token = request.headers.get("authorization", "").partition(" ")
        role = self._access.agent_role_of(token) if scheme.lower() == "bearer" else None
        if role is None:
            text = (
                "Send the header `Authorization: Bearer TOKEN`, with one of the agents' tokens "
                "that `aggregator web --show-address` prints."
            )
            return _refuse(401, text, {"www-authenticate": "Bearer"})
        if request.method != "POST":
            return _refuse(405, "This server has no sessions: use POST.", {"allow": "POST"})
        if seconds := math.ceil(self._limits[role].seconds_to_wait(trio.current_time())):
            text = f"A token may send {_REQUESTS} requests a minute. Try again in {seconds} s."
            return _refuse(429, text, {"retry-after": str(seconds)})
        self._limits[role].record(trio.current_time())
        try:
            return _Exchange(await self._load_server(role))
        except ImportError:
            text = (
                "The web page needs the extra [mcp] to serve agents. On its machine, run "
                "`pip install '.[node,mcp]'` in a clone of error-aggregator, and restart the page."
            )
            return _refuse(501, text)

    async def _load_server(self, role: Role) -> MCPServer:
        """The library is large and slow to import, so a page that no agent uses never loads it."""
        async with self._loading:
            if role not in self._servers:
                self._servers[role] = await trio.to_thread.run_sync(self._make_server, role == "write")
        return self._servers[role]


class _Exchange(Response):
    """Lets the library read one request and answer it. Its answer also gets the headers of this response."""

    def __init__(self, server: MCPServer) -> None:
        super().__init__()
        del self.headers["content-length"]
        self._server = server

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        from mcp.server.transport_security import TransportSecuritySettings

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                message = {**message, "headers": [*message.get("headers", ()), *self.raw_headers]}
            await send(message)

        # This call makes a new manager, which can run only once. With one for each request, nothing outlives it.
        self._server.streamable_http_app(
            stateless_http=True,
            json_response=True,
            max_request_body_size=_BODY_BYTES,
            # The page has checked Host and Origin. The library's own check would refuse the name of a proxy.
            transport_security=TransportSecuritySettings(enable_dns_rebinding_protection=False),
        )
        manager = self._server.session_manager
        async with manager.run():
            await manager.handle_request(scope, receive, send_with_headers)


def _refuse(status: int, text: str, headers: dict[str, str] | None = None) -> Response:
    """Clients show the message of an error in JSON-RPC's form, but may hide any other text."""
    body = {"jsonrpc": "2.0", "id": None, "error": {"code": _SERVER_ERROR, "message": text}}
    return JSONResponse(body, status, headers)


async def refuse_discovery(_request: Request) -> Response:
    """Clients look for OAuth under `/.well-known`, and some give up on their token unless the answer is 404."""
    return JSONResponse({"error": "not_found"}, 404)

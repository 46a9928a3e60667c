"""Connect to a server for the sandbox, either directly or through the operator's outgoing proxy."""

import base64
import os
import ssl
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack
from typing import cast
from urllib.parse import unquote, urlsplit

import h11
import trio

from aggregator.base.servers import WEB_PORTS, Server, read_server
from aggregator.pulls.network.proxies import find_outgoing_proxy
from node.sandbox.inside.workplace import TRUSTED
from node.sandbox.network.relay import Header, HttpStream
from node.sandbox.network.resolver import Resolver

_CONNECT_SECONDS = 20  # A firewall may silently drop the connections to a server that is off.


class Unreachable(Exception):
    """The text says why. It has no secret, so the sandbox may read it."""


class Upstream:
    """The methods raise `Unreachable`. If they get no `addresses`, they resolve the server's name themselves.

    `variables` are those in `pulls.environment`, which may name an outgoing proxy and a certificate authority.
    """

    def __init__(self, variables: Mapping[str, str]) -> None:
        self._variables = variables
        self.resolver = Resolver()
        self._tls: ssl.SSLContext | None = None

    def find_proxy(self, scheme: str, server: Server) -> str:
        return find_outgoing_proxy(self._variables, scheme, server)

    async def open_tunnel(self, server: Server, addresses: Sequence[str] = ()) -> trio.abc.Stream:
        """A stream that leads to the server itself."""
        proxy = self.find_proxy("https", server)
        if not proxy:
            return await self._dial(server, addresses)
        async with AsyncExitStack() as on_failure:
            tunnel = HttpStream(
                await on_failure.enter_async_context(await self._dial_proxy(proxy)), h11.CLIENT
            )
            await _ask_for_tunnel(tunnel, server, write_login(b"Proxy-Authorization", proxy))
            on_failure.pop_all()
        return tunnel.stream

    async def open_request(
        self, method: bytes, url: str, headers: Sequence[Header], addresses: Sequence[str] = ()
    ) -> tuple[HttpStream, h11.Request]:
        """A connection, and the request in the form in which the caller must send it there."""
        parts, server = urlsplit(url), read_server(url)
        authority = str(server).removesuffix(f":{WEB_PORTS[parts.scheme]}")
        target = (parts.path or "/") + (parts.query and f"?{parts.query}")
        headers = [(b"Host", authority.encode()), *headers, (b"Connection", b"close")]
        proxy = self.find_proxy("http", server) if parts.scheme == "http" else ""
        if proxy:
            target, headers = (
                f"http://{authority}{target}",
                headers + write_login(b"Proxy-Authorization", proxy),
            )
        request = h11.Request(method=method, target=target, headers=headers)
        if parts.scheme == "https":
            stream = await self._start_tls(await self.open_tunnel(server, addresses), server)
        else:
            stream = await (self._dial_proxy(proxy) if proxy else self._dial(server, addresses))
        return HttpStream(stream, h11.CLIENT), request

    async def _dial(self, server: Server, addresses: Sequence[str] = ()) -> trio.SocketStream:
        """It connects to the addresses that were judged, because a second lookup might give other ones."""
        addresses, reason = addresses or await self.resolver.resolve(server.host), "its name is unknown"
        for address in addresses:
            reason = "timed out"
            with trio.move_on_after(_CONNECT_SECONDS / min(len(addresses), 4)):
                try:
                    return await trio.open_tcp_stream(address, server.port)
                except OSError as error:
                    reason = _describe(error)
        raise Unreachable(reason)

    async def _dial_proxy(self, proxy: str) -> trio.abc.Stream:
        try:
            server = read_server(proxy)
            stream = await self._dial(server)
            return await self._start_tls(stream, server) if proxy.startswith("https:") else stream
        except ValueError:
            raise Unreachable("the outgoing proxy needs an address such as http://HOST:PORT") from None
        except Unreachable as error:
            raise Unreachable(f"outgoing proxy: {error}") from None

    async def _start_tls(self, stream: trio.abc.Stream, server: Server) -> trio.abc.Stream:
        async with AsyncExitStack() as on_failure:
            await on_failure.enter_async_context(stream)
            try:
                self._tls = self._tls or await trio.to_thread.run_sync(self._load_authorities)
                secure = trio.SSLStream(
                    stream, self._tls, server_hostname=server.host, https_compatible=True
                )
                with trio.fail_after(_CONNECT_SECONDS):
                    await secure.do_handshake()
            except (OSError, trio.BrokenResourceError, trio.TooSlowError) as error:
                raise Unreachable(f"TLS failed: {_describe(error)}") from None
            on_failure.pop_all()
        return secure

    def _load_authorities(self) -> ssl.SSLContext:
        """The node trusts the same authorities as a program in the sandbox."""
        bundle = self._variables.get("SSL_CERT_FILE") or next(filter(os.path.exists, TRUSTED), None)
        return ssl.create_default_context(cafile=bundle)


async def _ask_for_tunnel(proxy: HttpStream, server: Server, login: list[Header]) -> None:
    headers = [(b"Host", str(server).encode()), *login]
    try:
        with trio.fail_after(_CONNECT_SECONDS):
            await proxy.send(
                h11.Request(method="CONNECT", target=str(server), headers=headers), h11.EndOfMessage()
            )
            status = (await proxy.receive_response()).status_code
    except h11.ProtocolError, trio.BrokenResourceError, trio.TooSlowError:
        raise Unreachable("the outgoing proxy does not answer") from None
    if status >= 300:
        raise Unreachable(f"the outgoing proxy answers {status}")


def write_login(header: bytes, url: str) -> list[Header]:
    """The header with the user and the password in `url`. The list is empty if the URL has no login."""
    parts = urlsplit(url)
    login = unquote(f"{parts.username}:{parts.password or ''}").encode()
    return [(header, b"Basic " + base64.b64encode(login))] if parts.username else []


def _describe(error: BaseException) -> str:
    """trio wraps the system's error, which has the words that people know, such as "Connection refused"."""
    if isinstance(error, ExceptionGroup):
        return _describe(cast("ExceptionGroup[Exception]", error).exceptions[0])
    if error.__cause__:
        return _describe(error.__cause__)
    if isinstance(error, ssl.SSLError):
        return getattr(error, "verify_message", "") or str(error.reason)
    return os.strerror(error.errno) if isinstance(error, OSError) and error.errno else "timed out"

"""Accept the sandbox's connections, and decide where they may lead.

Before any program of the repository starts, the runner opens listening sockets on the sandbox's loopback, and passes
them to the node. The node accepts their connections itself, so the sandbox needs no relay. The first socket is an HTTP
proxy, which also stands in for the models' servers. Each further socket leads to a port on the machine's loopback.
"""

from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import asynccontextmanager
from types import MappingProxyType
from typing import NamedTuple

import h11
import ifaddr
import structlog
import trio

from aggregator.base.servers import WEB_PORTS, Server, read_server
from aggregator.pulls.network.addresses import Zone, find_zone
from aggregator.pulls.network.advice import ENGINE_HAS_IGNORED_NODE, describe_refusal
from aggregator.pulls.network.destinations import Destinations, list_named
from aggregator.pulls.network.proxies import GATEWAY, remove_proxies
from node.sandbox.network.models import ModelServer, ask_model
from node.sandbox.network.relay import HttpStream, Refusal, copy_headers, exchange, splice
from node.sandbox.network.upstream import Unreachable, Upstream

CONNECTIONS = 128  # Further connections wait in the kernel's queue. uv opens 50 at a time.
_OBSTACLES = 10

log = structlog.get_logger("pulls")


class Network(NamedTuple):
    """The sandbox may reach these servers, in addition to public web servers and the URLs in its variables."""

    hosts: Sequence[str] = ()
    models: Mapping[str, ModelServer] = MappingProxyType({})  # by the name in `name_route`
    engine_variables: Mapping[str, str] = MappingProxyType({})  # They lead `pulls.engine` to the models.


class Gateway:
    """It serves all sandboxes of one attempt. `obstacles` has the reasons for their first failed connections."""

    def __init__(self, network: Network, variables: Mapping[str, str]) -> None:
        # Our agent's own variables name the model's server, which it must reach only through `ask_model`.
        listed = {
            name: value
            for name, value in remove_proxies(variables).items()
            if not name.startswith(("AGENT_MODEL_", "AGENT_FALLBACK_"))
        }
        self.network, self.obstacles = network, list[str]()
        self._destinations = Destinations(list_named(network.hosts, listed) - {GATEWAY})
        self._upstream = Upstream(variables)
        self._has_asked_model, self._obstacles_before_engine = False, 0

    def on_engine_start(self, is_trusted: bool) -> None:
        """A trusted engine keeps the private network until it first asks its model."""
        self._has_asked_model, self._obstacles_before_engine = False, len(self.obstacles)
        if not is_trusted:
            self._destinations.on_agent_start()

    def on_engine_end(self, has_failed: bool) -> None:
        """Forget what a working engine could not reach.

        These are the hosts of its telemetry, or hosts to which it was steered, so nobody should be told to allow them.
        """
        if self._has_asked_model:
            del self.obstacles[self._obstacles_before_engine :]
        elif has_failed and self.network.engine_variables:
            self.obstacles[self._obstacles_before_engine :] = [ENGINE_HAS_IGNORED_NODE]

    async def list_ports(self) -> dict[Server, Server | None]:
        """Where the runner must listen, each with the server on this machine that it stands for, except the proxy.

        A port that is not in use is left out, because a variable may name a server that the tests start themselves.
        """
        ports: dict[Server, Server | None] = {GATEWAY: None}
        for server in sorted(each for each in self._destinations.named if each.is_loopback):
            try:
                await (await self._upstream.open_tunnel(server)).aclose()
            except Unreachable:
                continue
            if server.is_privileged:
                self._note(describe_refusal(server))
            else:
                ports.setdefault(
                    server._replace(host=GATEWAY.host) if server.has_name else server, server
                )
        return ports

    @asynccontextmanager
    async def serve(
        self, listeners: Mapping[trio.SocketListener, Server | None]
    ) -> AsyncGenerator[None]:
        """The values are those of `list_ports`. The caller closes the listeners."""
        slots = trio.Semaphore(CONNECTIONS)
        try:
            async with trio.open_nursery() as nursery:
                for listener, target in listeners.items():
                    nursery.start_soon(self._accept, listener, target, nursery, slots)
                yield
                nursery.cancel_scope.cancel()
        except ExceptionGroup as group:
            # Our tasks raise nothing, so this is the caller's own exception.
            raise group.exceptions[0] from None

    async def _accept(
        self,
        listener: trio.SocketListener,
        target: Server | None,
        nursery: trio.Nursery,
        slots: trio.Semaphore,
    ) -> None:
        while True:
            await trio.lowlevel.wait_readable(listener.socket)  # An idle listener takes no slot.
            await slots.acquire()
            try:
                nursery.start_soon(self._handle, await listener.accept(), target, slots)
            except OSError:  # The node may have run out of descriptors.
                slots.release()
                await trio.sleep(1)

    async def _handle(
        self, client: trio.SocketStream, target: Server | None, slots: trio.Semaphore
    ) -> None:
        """An error ends only this connection, so neither the sandbox nor a server can crash the node."""
        try:
            with client.socket:
                if target is None:
                    await self._answer(HttpStream(client, h11.SERVER))
                    return
                async with await self._upstream.open_tunnel(target) as server:
                    await splice(client, server)
        except Exception as error:
            # The error's text may quote a header with a key, so only its type is logged.
            log.debug("a connection from the sandbox has broken", error=type(error).__name__)
        finally:
            slots.release()

    async def _answer(self, client: HttpStream) -> None:
        request = await client.receive()
        if not isinstance(request, h11.Request):
            return
        try:
            if request.target.startswith(b"/"):
                self._destinations.on_agent_start()  # The model's first answer may already be steered.
                self._has_asked_model = True
                await ask_model(client, request, self.network.models, self._upstream)
            else:
                await self._forward(client, request)
        except Refusal as refusal:
            await client.send_refusal(refusal)
        # Closing a socket with unread data resets the connection, and the client would lose the response.
        await client.wait_closed()

    async def _forward(self, client: HttpStream, request: h11.Request) -> None:
        url, is_tunnel = request.target.decode(), request.method == b"CONNECT"
        try:
            server = read_server(url)
        except ValueError:
            raise Refusal(400, "the request names no valid server") from None
        scheme = "https" if is_tunnel else url.partition("://")[0].lower()
        try:
            addresses, zones = await self._judge(server, scheme)
            if is_tunnel:
                async with await self._upstream.open_tunnel(server, addresses) as tunnel:
                    self._destinations.on_reached(server, zones)
                    await client.stream.send_all(b"HTTP/1.1 200 OK\r\n\r\n")
                    await splice(client.stream, tunnel, client.parser.trailing_data[0])
                return
            headers = copy_headers(request, (b"host",))
            upstream, sent = await self._upstream.open_request(request.method, url, headers, addresses)
        except Unreachable as error:
            reason = f"{server} cannot be reached ({error})"
            # Few programs show that the outgoing proxy is off, or has refused its password.
            if self._upstream.find_proxy(scheme, server):
                self._note(reason)
            raise Refusal(502, reason) from None

        async def respond() -> None:
            await upstream.pass_response(await upstream.receive_response(), client)

        self._destinations.on_reached(server, zones)
        await exchange(client, upstream, sent, respond)

    async def _judge(self, server: Server, scheme: str) -> tuple[list[str], set[Zone]]:
        """The addresses to which the node may connect, and their zones. Raises `Refusal` and `Unreachable`."""
        if server in self._destinations.named:
            return [], set()
        addresses = list[str]()
        if server.port in WEB_PORTS.values():
            addresses = await self._upstream.resolver.resolve(server.host)
            if not addresses and not self._upstream.find_proxy(scheme, server):
                raise Unreachable("its name is unknown")
        interfaces = _list_interfaces()
        zones = {find_zone(each, interfaces) for each in addresses}
        if self._destinations.allows(server, zones):
            return addresses, zones
        self._note(describe_refusal(server))
        raise Refusal(403, describe_refusal(server))

    def _note(self, obstacle: str) -> None:
        if obstacle not in self.obstacles and len(self.obstacles) < _OBSTACLES:
            self.obstacles.append(obstacle)
            log.info("a connection from the sandbox has failed", reason=obstacle)


def _list_interfaces() -> list[str]:
    found = (each for adapter in ifaddr.get_adapters() for each in adapter.ips)
    return [
        f"{each.ip if isinstance(each.ip, str) else each.ip[0]}/{each.network_prefix}" for each in found
    ]

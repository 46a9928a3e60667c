"""`aggregator web`: checks where the page may listen, prints its address, and serves it."""

import ipaddress
import signal
import socket
import ssl
from functools import partial
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

import trio
from starlette.applications import Starlette

from node.api.server import serve
from node.cli.command import DONE, Answer, Cli, Problem, Usage, become_owner, print_answer
from node.cli.fleet.role import require_full_node
from node.web.access import Access, load_or_make_key
from node.web.agents import Agents
from node.web.app import web_application

if TYPE_CHECKING:
    from mcp.server.mcpserver import MCPServer

HOST, PORT = "127.0.0.1", 7780
ORIGIN_FILE = "web.address"  # where the page was last served; it has no secret


def web(
    cli: Cli,
    listen: str = "",
    tls_cert: str = "",
    tls_key: str = "",
    name: str = "",
    proxy: str = "",
    quiet: bool = False,
    show_address: bool = False,
) -> int | Answer:
    host, port = parse_listen(listen)
    proxy = proxy and parse_proxy(proxy)
    if not (is_loopback(host) or tls_cert or proxy):
        raise Usage(
            f"{host} would send the secret over the network unencrypted: add --tls-cert and --tls-key, "
            "or name your reverse proxy with --proxy https://NAME"
        )
    require_full_node(cli)
    directory = cli.places.directory
    become_owner(directory)
    if show_address:
        if not (directory / ORIGIN_FILE).exists():
            raise Problem("the page was never served on this machine: run `aggregator web`")
        return addresses(Access(load_or_make_key(directory), (directory / ORIGIN_FILE).read_text()))
    tls = check_certificate(tls_cert, tls_key)
    with open_port(host, port) as listening:
        access = Access(
            load_or_make_key(directory), proxy or origin_of(listening, name or host, bool(tls))
        )
        (directory / ORIGIN_FILE).write_text(access.origin)
        hint = Answer(
            {"origin": access.origin},
            f"Serving {access.origin}. To sign in: aggregator web --show-address",
        )
        print_answer(hint if quiet else addresses(access), cli.as_json)
        agents = Agents(access, partial(_make_agent_server, cli))
        trio.run(serve_until_signal, listening, web_application(cli.node, access, agents), tls)
    return DONE


def _make_agent_server(cli: Cli, may_change: bool) -> MCPServer:
    from node.cli.errors.mcp import make_server  # A page without agents does not pay for this import.

    return make_server(cli, may_change)


def addresses(access: Access) -> Answer:
    full, reading = access.address("write"), access.address("read")
    changing_token, reading_token = access.agent_token("write"), access.agent_token("read")
    lines = [
        "Open this address, and keep it secret:",
        f"  {full}",
        "This one may only read, for your team:",
        f"  {reading}",
        f"Coding agents connect to {access.origin}/mcp with a bearer token:",
        f"  {reading_token}  may only read",
        f"  {changing_token}  may also resolve and mute errors",
    ]
    tokens = {"agent_token": changing_token, "agent_read_only_token": reading_token}
    return Answer({"address": full, "read_only": reading, **tokens}, "\n".join(lines))


def parse_listen(given: str) -> tuple[str, int]:
    given = given.strip()
    try:
        parts = urlsplit(f"//:{given}" if given.isdecimal() else f"//{given}")
        if parts.path:
            raise ValueError(given)
        return parts.hostname or HOST, PORT if parts.port is None else parts.port
    except ValueError:
        raise Usage(
            f"--listen {given}: expected a port or an address, such as 8080 or [::1]:8080"
        ) from None


def parse_proxy(given: str) -> str:
    """The origin, as browsers write it."""
    try:
        parts = urlsplit(given.strip().lower())
        if parts.scheme != "https" or not parts.hostname or parts.port == 0 or parts.path.strip("/"):
            raise ValueError(given)
    except ValueError:
        raise Usage(
            f"--proxy {given}: expected an address without a path, such as https://errors.example.org"
        ) from None
    return f"https://{parts.netloc.removesuffix(':443')}"


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def check_certificate(certificate: str, key: str) -> tuple[str, str] | None:
    if not certificate and not key:
        return None
    if not certificate or not key:
        raise Usage("give both --tls-cert and --tls-key")
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(certificate, key, "")
    except OSError as error:
        raise Problem(
            f"cannot use {certificate} with {key} ({error.strerror}): "
            "expected matching PEM files without a password, which the node's account may read"
        ) from None
    return certificate, key


def open_port(host: str, port: int) -> socket.socket:
    try:
        return socket.create_server(
            (host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET
        )
    except OSError as error:
        reason = str(error.strerror).partition(" (")[0]
        raise Problem(
            f"cannot listen on port {port} of {host} ({reason}): choose another with --listen. "
            "If the page already runs: aggregator web --show-address"
        ) from None


def origin_of(listening: socket.socket, name: str, has_tls: bool) -> str:
    if not name.strip("0.:"):  # all addresses
        name = socket.gethostname()
    host = f"[{name}]" if ":" in name else name.lower()
    return f"{'https' if has_tls else 'http'}://{host}:{listening.getsockname()[1]}"


async def serve_until_signal(
    listening: socket.socket, application: Starlette, tls: tuple[str, str] | None
) -> None:
    with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(lambda: serve(listening, application, tls=tls))
            await anext(signals)
            nursery.cancel_scope.cancel()

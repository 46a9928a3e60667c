"""The servers that the sandbox may reach: public web servers, and the servers that the operator has named.

A company's DNS may lead a package registry to a private mirror, and a repository may name a private index. So a host
name on port 443 may also lead into the private network, but only until a coding agent starts, because the text of an
error can steer the agent. From then on, only the private hosts that the attempt has already reached stay open.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address
from typing import NamedTuple
from urllib.parse import urlsplit

from aggregator.pulls.network.addresses import Zone

WEB_PORTS = {"http": 80, "https": 443}
# A resolver reads a name whose last label is a number, such as `0x7f.1`, as an IP address.
_HOST_NAME = re.compile(r"(?=.{1,253}\Z)(?:[a-z0-9_-]+\.)*(?!\d+\Z|0x[0-9a-f]*\Z)[a-z0-9_-]+")
_URL = re.compile(r"""https?://[^\s,|"']+""")


class Server(NamedTuple):
    host: str  # a name or an IP address, in lower case
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def has_name(self) -> bool:
        return _HOST_NAME.fullmatch(self.host) is not None

    @property
    def is_loopback(self) -> bool:
        return self.host == "localhost" if self.has_name else ip_address(self.host).is_loopback

    @property
    def is_privileged(self) -> bool:
        """Whether the sandbox would need privileges to offer this port on its own loopback."""
        return self.is_loopback and self.port < 1024


def read_server(text: str) -> Server:
    """The server of an HTTP URL or of `HOST:PORT`. A host alone has the port 443. Raises `ValueError`."""
    parts = urlsplit(text if "://" in text else f"https://{text}")
    host = (parts.hostname or "").removesuffix(".")
    if parts.scheme not in WEB_PORTS or "%" in host:
        raise ValueError("expected an HTTP address")
    if not _HOST_NAME.fullmatch(host):
        host = str(ip_address(host))
    return Server(host, parts.port or WEB_PORTS[parts.scheme])


def list_named(hosts: Iterable[str], variables: Mapping[str, str]) -> set[Server]:
    """The servers in `pulls.hosts`, and the servers in variables such as `PIP_INDEX_URL`."""
    named = set[Server]()
    for text in (*hosts, *_URL.findall(" ".join(variables.values()))):
        with suppress(ValueError):
            named.add(read_server(text))
    return named


def describe_refusal(servers: Sequence[Server]) -> str:
    """It names at most three servers, and says how to allow them."""
    names = ", ".join(map(str, servers[:3]))
    if servers[0].is_privileged:
        return (
            f"the sandbox may not reach {names}: use this machine's host name, and add it to pulls.hosts"
        )
    return f"the sandbox may not reach {names}: add {'them' if servers[1:] else 'it'} to pulls.hosts"


class Destinations:
    """The rule for one attempt, which may have several sandboxes.

    `zones` are those of the server's addresses. They are empty if only the outgoing proxy can resolve its name.
    """

    def __init__(self, named: Collection[Server]) -> None:
        self.named = named
        self._reached = set[Server]()
        self._has_agent_started = False

    def on_agent_start(self) -> None:
        self._has_agent_started = True

    def on_reached(self, server: Server, zones: Collection[Zone]) -> None:
        """A public host is not remembered, because its owner could later point its name at a private address."""
        if set(zones) != {Zone.PUBLIC}:
            self._reached.add(server)

    def allows(self, server: Server, zones: Collection[Zone]) -> bool:
        if server in self.named:
            return True
        if Zone.LOCAL in zones:
            return False
        if set(zones) == {Zone.PUBLIC}:
            return server.port in WEB_PORTS.values()
        if not server.has_name or server.port != WEB_PORTS["https"]:
            return False
        return server in self._reached or not self._has_agent_started

"""The servers that the sandbox may reach: public web servers, and the servers that the operator has named.

A company's DNS may lead a package registry to a private mirror, and a repository may name a private index. So a host
name on port 443 may also lead into the private network, but only until a coding agent starts, because the text of an
error can steer the agent. From then on, only the private hosts that the attempt has already reached stay open.
"""

import re
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress

from aggregator.base.servers import WEB_PORTS, Server, read_server
from aggregator.pulls.network.addresses import Zone

_URL = re.compile(r"""https?://[^\s,|"']+""")


def list_named(hosts: Iterable[str], variables: Mapping[str, str]) -> set[Server]:
    """The servers in `pulls.hosts`, and the servers in variables such as `PIP_INDEX_URL`."""
    named = set[Server]()
    for text in (*hosts, *_URL.findall(" ".join(variables.values()))):
        with suppress(ValueError):
            named.add(read_server(text))
    return named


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

"""The proxy variables on both sides of the sandbox.

Programs in the sandbox know only the node's proxy. They never see the operator's outgoing proxy, because it would
forward any request, and because its address may contain a password.
"""

import re
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_address, ip_network

from aggregator.base.servers import Server

# The sandbox has its own network, so this port is free. It is above the ports that the kernel picks for clients.
GATEWAY = Server("127.0.0.1", 61080)
# A test may start its own server at one of these addresses.
_OWN_SERVERS = "localhost,.localhost,127.0.0.1,127.0.0.0/8,0.0.0.0,::1"
# `GOPROXY` is not among them, because it names a package mirror.
_PROXY_VARIABLE = re.compile(r"(?i)(?:(?:\w+_)?(?:https?|ftp|all|no)|pip|npm_config|yarn)_proxy")


def remove_proxies(variables: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in variables.items() if not _PROXY_VARIABLE.fullmatch(name)}


def list_gateway_variables() -> dict[str, str]:
    url = f"http://{GATEWAY}"
    usual = {"http_proxy": url, "https_proxy": url, "no_proxy": _OWN_SERVERS}
    # Node.js reads the usual variables only with `NODE_USE_ENV_PROXY`. Yarn 2 and later have their own variables.
    special = {"NODE_USE_ENV_PROXY": "1", "YARN_HTTP_PROXY": url, "YARN_HTTPS_PROXY": url}
    return usual | {name.upper(): value for name, value in usual.items()} | special


def find_outgoing_proxy(variables: Mapping[str, str], scheme: str, server: Server) -> str:
    """The URL of the operator's proxy for this server. It is empty if the node connects directly."""
    # The lower-case name wins if both are set.
    given = {
        name.lower(): variables[name].strip()
        for name in sorted(variables)
        if _PROXY_VARIABLE.fullmatch(name)
    }
    exceptions = given.get("no_proxy", "").lower().replace(",", " ").split()
    if server.is_loopback or any(_is_exempt(server, each) for each in exceptions):
        return ""
    of_tools = (
        name for name in given if name not in ("http_proxy", "https_proxy") and "no_proxy" not in name
    )
    url = next(filter(None, map(given.get, (f"{scheme}_proxy", "all_proxy", *of_tools))), "")
    return f"http://{url}" if url and "://" not in url else url


def _is_exempt(server: Server, entry: str) -> bool:
    """An entry of `NO_PROXY` is `*`, a domain with or without a port, an IP address or a network."""
    with suppress(ValueError):
        return ip_address(server.host) in ip_network(entry, strict=False)
    domain = entry.lstrip("*.")
    return entry == "*" or any(f".{each}".endswith(f".{domain}") for each in (server.host, server))

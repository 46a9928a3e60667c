"""The host and the port of a server, as people write them in settings and URLs."""

import re
from ipaddress import ip_address
from typing import NamedTuple
from urllib.parse import urlsplit

WEB_PORTS = {"http": 80, "https": 443}
# A resolver reads a name whose last label is a number, such as `0x7f.1`, as an IP address.
_HOST_NAME = re.compile(r"(?=.{1,253}\Z)(?:[a-z0-9_-]+\.)*(?!\d+\Z|0x[0-9a-f]*\Z)[a-z0-9_-]+")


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
        """Whether this is a port on loopback on which only a privileged program may listen."""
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

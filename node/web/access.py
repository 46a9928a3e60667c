"""Who may read the page, and who may change something.

Every local user and every web site can reach a loopback port. So each request needs a secret, which the printed address
carries and a cookie keeps. The check of `Host` stops a site whose name resolves to this machine. A change also needs
our own `Origin`, and a token that only our own forms contain.

Coding agents have secrets of their own, because the page shows more than their tools, and has no limits on changes.
"""

import hmac
import re
import secrets
from dataclasses import dataclass
from pathlib import Path
from typing import Literal
from urllib.parse import urlsplit

from starlette.requests import Request

from node.identity import KEY_BYTES, read_key, write_key

KEY_FILE = "web.key"
LOOPBACK = ("localhost", "127.0.0.1", "::1")
_HOST = re.compile(r"(?:\[([0-9a-f:.]+)\]|([\w.-]+))(?::\d{1,5})?", re.ASCII)

Role = Literal["write", "read"]


def load_or_make_key(directory: Path) -> bytes:
    """The key from which all secrets derive, so that they survive a restart. Raises `IdentityError`."""
    path, what = directory / KEY_FILE, "web page's key"
    if not path.exists():
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        write_key(path, secrets.token_bytes(KEY_BYTES), what)
    return read_key(path, what, "remove it to get new secrets")


@dataclass(frozen=True, repr=False)
class Access:
    key: bytes
    origin: str  # where people open the page, such as http://127.0.0.1:7780

    def secret(self, purpose: Role | Literal["form", "cookie", "agent write", "agent read"]) -> str:
        return hmac.digest(self.key, purpose.encode(), "sha256")[:16].hex()

    def address(self, role: Role) -> str:
        return f"{self.origin}/?token={self.secret(role)}"

    @property
    def cookie(self) -> str:
        """Its name. Browsers share cookies between ports, and each port may lead to another node."""
        return f"aggregator-{self.secret('cookie')[:8]}"

    def role_of(self, given: str) -> Role | None:
        for role in ("write", "read"):
            if _equal(given.strip(), self.secret(role)):
                return role
        return None

    def agent_token(self, role: Role) -> str:
        return self.secret("agent write" if role == "write" else "agent read")

    def agent_role_of(self, given: str) -> Role | None:
        for role in ("write", "read"):
            if _equal(given.strip(), self.agent_token(role)):
                return role
        return None

    def is_own_host(self, request: Request) -> bool:
        """Any port will do, because an SSH tunnel may use another one."""
        host = _HOST.fullmatch(request.headers.get("host", "").lower())
        return host is not None and (host[1] or host[2]) in (*LOOPBACK, urlsplit(self.origin).hostname)

    def is_own_origin(self, request: Request) -> bool:
        own = f"{urlsplit(self.origin).scheme}://{request.headers.get('host')}"
        return request.headers.get("origin") in (None, self.origin, own)

    def is_own_form(self, token: str) -> bool:
        return _equal(token, self.secret("form"))


def _equal(given: str, secret: str) -> bool:
    return given.isascii() and hmac.compare_digest(given, secret)

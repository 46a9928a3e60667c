"""Import this before libp2p, to load only the parts of it that a node uses.

A node uses TCP, Noise, yamux, gossipsub and Ed25519 keys. But libp2p imports all its transports and ciphers at once.
They take memory, and some need a compiler or do not build on every Python. So placeholders take the place of those
modules, and our own installations leave out their dependencies (pyproject.toml lists the remaining ones).

A placeholder can be imported, caught and named in a type. Calling it raises `NotImplementedError`.
"""

import socket
import sys
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any, NoReturn

import trio

UNUSED = {
    "libp2p.crypto.rsa": "RSA keys are not accepted",  # a crafted one would keep the node busy for seconds
    "libp2p.crypto.secp256k1": "secp256k1 keys are not accepted",
    "libp2p.discovery": "nodes have their own discovery",
    "libp2p.peer.persistent": "nodes have their own address book",
    "libp2p.relay": "nodes use no relays",
    "libp2p.security.secio": "nodes use only Noise",
    "libp2p.security.tls": "nodes use only Noise",
    "libp2p.transport.quic": "nodes use only TCP",
    "libp2p.transport.websocket": "nodes use only TCP",
    "multiaddr.resolvers": "nodes use the resolver of the system",
}
FAMILIES = {"dns4": socket.AF_INET, "dns6": socket.AF_INET6}


class SystemResolver:
    """Resolves `/dns/HOST/tcp/PORT`. Unlike the library's resolver, it knows /etc/hosts and search domains."""

    async def resolve(self, address: Any) -> list[Any]:
        _, kind, host, rest = str(address).split("/", 3)
        family = FAMILIES.get(kind, socket.AF_UNSPEC)
        found = await trio.socket.getaddrinfo(host, None, family, socket.SOCK_STREAM)
        texts = [f"/ip{4 if each[0] == socket.AF_INET else 6}/{each[4][0]}/{rest}" for each in found]
        # IPv4 comes first, because nodes listen on it by default
        return [address.__class__(text) for text in sorted(set(texts))]


class _Placeholder(ModuleType):
    DNSResolver = SystemResolver

    def __getattr__(self, name: str) -> type:
        if name.startswith("_"):
            raise AttributeError(name)

        def refuse(*_arguments: object, **_options: object) -> NoReturn:
            raise NotImplementedError(
                f"{self.__name__}.{name} is not loaded: {_why_unused(self.__name__)}"
            )

        return type(name, (Exception,), {"__new__": refuse, "from_bytes": refuse})


class _Importer:
    def find_spec(self, name: str, _path: object, _target: object = None, /) -> ModuleSpec | None:
        loader: Any = self
        return ModuleSpec(name, loader, is_package=True) if _why_unused(name) else None

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return _Placeholder(spec.name)

    def exec_module(self, _module: ModuleType) -> None:
        """A placeholder has no code."""


def _why_unused(module: str) -> str:
    return next((why for name, why in UNUSED.items() if f"{module}.".startswith(f"{name}.")), "")


sys.meta_path.insert(0, _Importer())

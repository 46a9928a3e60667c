"""Peer to peer, behind a few methods. Nothing outside this folder imports libp2p.

The names below are loaded at their first use, because a light node needs only `call`, which works without libp2p.

Begin with `network`.
"""

from importlib import import_module
from typing import TYPE_CHECKING

import node.cluster.slim_libp2p  # noqa: F401  # pyright: ignore[reportUnusedImport]  # before libp2p
from node.cluster import NetworkError
from node.cluster.network.frames import Handler

if TYPE_CHECKING:
    from node.cluster.network.links import PeerLink
    from node.cluster.network.network import Network
    from node.cluster.network.probe import ask_address, test_address
    from node.cluster.network.settings import NetworkSettings

__all__ = [
    "Handler",
    "Network",
    "NetworkError",
    "NetworkSettings",
    "PeerLink",
    "ask_address",
    "test_address",
]

_MODULES = {
    "Network": "network",
    "NetworkSettings": "settings",
    "PeerLink": "links",
    "ask_address": "probe",
    "test_address": "probe",
}


def __getattr__(name: str) -> object:
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(f"{__name__}.{_MODULES[name]}"), name)

"""Peer to peer, behind a few methods. Nothing outside this folder imports libp2p."""

import node.cluster.slim_libp2p  # noqa: F401  # pyright: ignore[reportUnusedImport]  # before libp2p
from node.cluster import NetworkError
from node.cluster.network.links import PeerLink
from node.cluster.network.network import Network
from node.cluster.network.probe import ask_address, test_address
from node.cluster.network.requests import Handler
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

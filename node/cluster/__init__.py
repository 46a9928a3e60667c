"""The other nodes: handshake, gossip, sync and samples. Only `network` imports libp2p.

Begin with `service`. A machine becomes a member in `join`, or `unattended`.
"""


class NetworkError(OSError):
    """Raised by everything in `node.cluster.network`. The text tells a user what failed and why."""

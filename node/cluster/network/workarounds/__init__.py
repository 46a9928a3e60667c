"""Every use of what libp2p does not promise, each with its reason. For each there is a test that fails without it.

Begin with `patches`, which holds for the whole process. `tcp`, `pubsub` and `swarm` guard one stack.
"""

from aggregator.upgrade.names import serve_old_names
from node.cluster.network.workarounds import patches as patches  # every part relies on them

__getattr__ = serve_old_names(__name__)

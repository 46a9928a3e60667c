"""The answers for `aggregator releases`. Begin with `queries`.

`readiness` says whether this node knows enough for a verdict, and `returns` records where fixed errors came back.
"""

"""The answers for `aggregator releases`. Begin with `queries`.

`readiness` says whether this node knows enough for a verdict, and `doubts` whether the counts show enough.
`returns` records where fixed errors came back.
"""

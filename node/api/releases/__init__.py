"""The answers for `aggregator releases`. Begin with `queries`.

`readiness` says whether this node knows enough for a verdict, and `doubts` whether the counts show enough.
`running` checks that the release runs, and `waiting` serves `--wait`. `returns` records where fixed errors came back.
"""

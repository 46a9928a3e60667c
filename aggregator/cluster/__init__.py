"""Membership, messages and comparisons of the nodes of a fleet, without I/O.

Begin with `replica`. Machines join by `invitation`, `handshake` and `membership`, and show their `presence`. Gossip
waits in the `outbox`, and `sync2` repairs what it loses.
"""

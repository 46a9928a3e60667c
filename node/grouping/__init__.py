"""Grouping in a running node. `aggregator.grouping` has the rules. Begin with `patterns`.

Its service reads the samples, and passes them on to `renames`, which also drives `upgrades` and `callers`.
"""

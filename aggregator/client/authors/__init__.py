"""Tells who wrote a log line: the program or a dependency, and which of their functions.

The node publishes only the format string of a dependency's line. See `aggregator.records.dependency_logs`.
The module `wording` finds the parts of the program's own texts that are code, which the node may publish.
"""

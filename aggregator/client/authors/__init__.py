"""Tells who wrote a log line: the program or a dependency, and which of their functions.

The node publishes only the format string of a dependency's line. See `aggregator.records.dependency_logs`.
Of the program's own texts, it publishes the parts that `wording` finds in the code.
"""

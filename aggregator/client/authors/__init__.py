"""Tells whether the program or a dependency wrote a log line.

The node publishes only the format string of a dependency's line. See `aggregator.records.dependency_logs`.
"""

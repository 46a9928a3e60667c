"""Names that programs may import from here. The readers are in `aggregator.output`."""

from aggregator.output.traces import LATER_LINES
from aggregator.records.record import StackTrace, parse_traceback

__all__ = ["LATER_LINES", "StackTrace", "parse_traceback"]

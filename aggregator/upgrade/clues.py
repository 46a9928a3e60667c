"""Released names of what is in `aggregator.output`."""

from aggregator.output.clue import ROUTINE, Clue
from aggregator.output.clue import NumberedLine as Line
from aggregator.output.ranking import AROUND, BATCH, GAP, KEPT, STYLE_LINES, TESTS, Clues

__all__ = ["AROUND", "BATCH", "GAP", "KEPT", "ROUTINE", "STYLE_LINES", "TESTS", "Clue", "Clues", "Line"]

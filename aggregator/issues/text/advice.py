"""Tells the reader of a sample which switch of the program would give better reports."""

from aggregator.records.record import ErrorRecord
from aggregator.signature.frames import APP, place_of
from aggregator.signature.minified import is_minified

SOURCE_MAPS = (
    "This stack trace is minified, so each build may give the error a new name. "
    "Build with source maps, and run `node --enable-source-maps`."
)
DEDUPE = "The SDK drops equal errors in a row. For exact counts, turn off its `Dedupe` integration."
MANUAL = "See JavaScript in docs/sentry.md of error-aggregator."


def advise(record: ErrorRecord) -> str:
    """One paragraph without any text of the record, or nothing."""
    frames = (frame for exception in record.exceptions for frame in exception.frames)
    needs_map = any(is_minified(frame) and place_of(frame).rank == APP for frame in frames)
    sentences = [SOURCE_MAPS] * needs_map + [DEDUPE] * record.at_least
    return " ".join([*sentences, MANUAL]) if sentences else ""

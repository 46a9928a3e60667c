"""Tells the reader of a sample how to read a hang, or which switch of the program would give better reports."""

from aggregator.records.hangs import describe_hang, is_hang
from aggregator.records.record import ErrorRecord
from aggregator.signature.frames import APP, place_of
from aggregator.signature.minified import is_minified

SOURCE_MAPS = (
    "This stack trace is minified, so each build may give the error a new name. "
    "Build with source maps, and run `node --enable-source-maps`."
)
KEEP_NAMES = (
    "This stack trace is minified, so two bugs with the same message may count as one error. "
    "Let your bundler keep the names of functions."
)
DEDUPE = "The SDK drops equal errors in a row. For exact counts, turn off its `Dedupe` integration."
MANUAL = "See docs/reference/sdks.md#javascript in error-aggregator."


def advise(record: ErrorRecord) -> str:
    """One paragraph without any unchecked text of the record, or nothing."""
    if is_hang(record):
        return describe_hang(record)
    frames = (frame for exception in record.exceptions for frame in exception.frames)
    files = [frame.file for frame in frames if is_minified(frame) and place_of(frame).rank == APP]
    in_browser = "javascript.browser" in str(record.context.get("library")) or any(
        each.startswith(("http://", "https://")) for each in files
    )
    sentences = [KEEP_NAMES if in_browser else SOURCE_MAPS] * bool(files) + [DEDUPE] * record.at_least
    return " ".join([*sentences, MANUAL]) if sentences else ""

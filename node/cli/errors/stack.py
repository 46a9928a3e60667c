"""The stack trace of `show`. Its imports are slow, so other commands must not load this module."""

from aggregator.records.record import ErrorRecord
from aggregator.records.traceback_text import trace
from node.api.words.stack import fold_library_frames, format_source


def trace_lines(record: ErrorRecord, *, all_frames: bool) -> list[str]:
    text, folded = trace(record), trace(fold_library_frames(record))
    if folded != text and not all_frames:
        text = f"{folded}\n\nTo see the library frames, add --all-frames."
    if source := format_source(record):
        text = f"{text}\n\n{source}"
    return text.expandtabs().splitlines() or [f"{record.type_name}: {record.message}"]

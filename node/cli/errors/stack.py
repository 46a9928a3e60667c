"""The stack trace of `show`. Its imports are slow, so other commands must not load this module."""

from msgspec.structs import asdict, replace

from aggregator.records.record import ErrorRecord, ExceptionInfo
from aggregator.records.trace_forms import FoldedFrame
from aggregator.records.traceback_text import trace
from aggregator.signature.frames import APP, place_of

_INNERMOST = 3


def trace_lines(record: ErrorRecord, *, all_frames: bool) -> list[str]:
    text = trace(record)
    folded = trace(replace(record, exceptions=[_fold(each) for each in record.exceptions]))
    if folded != text and not all_frames:
        text = f"{folded}\n\nTo see the library frames, add --all-frames."
    return text.expandtabs().splitlines() or [f"{record.type_name}: {record.message}"]


def _fold(exception: ExceptionInfo) -> ExceptionInfo:
    """An exception without a frame of the program keeps its innermost frames."""
    frames = [
        each if place_of(each).rank == APP else FoldedFrame(**asdict(each)) for each in exception.frames
    ]
    if all(isinstance(each, FoldedFrame) for each in frames):
        frames[-_INNERMOST:] = exception.frames[-_INNERMOST:]
    return replace(exception, frames=frames)

"""The parts of a stack trace that the page, `show` and Markdown share: folded frames, and the lines around a failure.

Its imports are slow, so commands that show no stack trace must not load this module.
"""

from msgspec.structs import asdict, replace

from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.records.trace_forms import FoldedFrame
from aggregator.signature.frames import APP, place_of

_INNERMOST = 3  # An exception without a frame of the program keeps this many frames.
_CAUSES = 2  # Source lines are shown for the exception, and for this many of its causes.


def fold_library_frames(record: ErrorRecord) -> ErrorRecord:
    """The record whose `trace` only counts the frames of libraries."""
    return replace(record, exceptions=[_fold(record, each) for each in record.exceptions])


def _fold(record: ErrorRecord, exception: ExceptionInfo) -> ExceptionInfo:
    frames = [
        each if place_of(each, record).rank == APP else FoldedFrame(**asdict(each))
        for each in exception.frames
    ]
    if all(isinstance(each, FoldedFrame) for each in frames):
        frames[-_INNERMOST:] = exception.frames[-_INNERMOST:]
    return replace(exception, frames=frames)


def source_lines(frame: Frame) -> list[tuple[int, str]]:
    """The numbered lines of a snippet, without their common indentation and without empty ones at its ends."""
    lines = [line.expandtabs(4) for line in frame.snippet]
    filled = [at for at, line in enumerate(lines) if line.strip()]
    if not filled:
        return []
    margin = min(len(lines[at]) - len(lines[at].lstrip()) for at in filled)
    return [(frame.snippet_start + at, lines[at][margin:]) for at in range(filled[0], filled[-1] + 1)]


def format_source(record: ErrorRecord) -> str:
    """The lines around the places where the exception and its deepest causes were raised. Issues never show them."""
    places: dict[tuple[str, int], Frame] = {}
    for exception in record.exceptions:
        if frame := next((each for each in reversed(exception.frames) if source_lines(each)), None):
            places.setdefault((frame.file, frame.line), frame)
    frames = list(places.values())
    del frames[1:-_CAUSES]
    return "\n\n".join(map(_format_snippet, frames))


def _format_snippet(frame: Frame) -> str:
    lines = source_lines(frame)
    width = len(str(lines[-1][0]))
    place = ", in ".join(filter(None, [frame.file or frame.module, frame.function]))
    numbered = (
        f"{'>' if number == frame.line else ' '} {number:>{width}}  {text}".rstrip()
        for number, text in lines
    )
    return "\n".join([place, *numbered])

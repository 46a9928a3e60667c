"""Tells whether a dependency or the interpreter has worded a message, so that five errors may teach a pattern.

A library uses one sentence for one problem, and what varies is the input: `Unknown string format: next week`. A program
often puts the reason there, as in `Cannot place the order: card was declined`, so its messages need more evidence.
So do validation errors and the constraints of databases, in which an unquoted word names the field that is wrong.

Only Python's stack traces are judged. In other languages, a library's helper often throws the text of its caller.
"""

import re

from aggregator.grouping.patterns.words import find_codes
from aggregator.records.record import ErrorRecord, bare_name
from aggregator.signature.frames import APP, place_of
from aggregator.signature.s1 import digest, find_chain
from aggregator.signature.templates import has_exception, template_of
from aggregator.signature.wrappers import with_worker_frames

KEY_BYTES = 8
# If a source line quotes this much of a message's beginning, that line has worded it.
LITERAL_CHARS = 12

_PYTHON_FILES = (".py", ".pyx", ".pxi")
_OWN_STATEMENT = re.compile(r"\b(?:raise|assert)\b")
_TYPE_ABOUT_FIELD = re.compile(r"Validat|Schema|Invalid\Z|Integrity|Constraint|Violation|Duplicate")
_MESSAGE_ABOUT_FIELD = re.compile(r"(?i)\b(?:constraint|validation|required)\b")
# A title keeps a number only if it says what went wrong, as in `[Errno 28]`.
_NUMBER = re.compile(r"\b\d++\b")


def make_early_key(record: ErrorRecord, message: str, title: str) -> str:
    """A hash of the codes and of the program's own messages in a chain. It is empty if no pattern may be learned early.

    `message` is the masked text of the chain. Errors with the same key differ only in what a dependency has worded.
    """
    if not has_exception(record):
        return ""
    record = with_worker_frames(record)
    causes = find_chain(record.exceptions).causes
    own = [index for index in causes if not _is_from_dependency(record, index)]
    if len(own) == len(causes) or _MESSAGE_ABOUT_FIELD.search(message):
        return ""
    if any(_TYPE_ABOUT_FIELD.search(bare_name(record.exceptions[index].type)) for index in causes):
        return ""
    codes = sorted({*find_codes(message), *_NUMBER.findall(title)})
    return digest([*codes, *(template_of(record, index) for index in own)], KEY_BYTES)


def _is_from_dependency(record: ErrorRecord, index: int) -> bool:
    exception = record.exceptions[index]
    if not any(frame.file.endswith(_PYTHON_FILES) for frame in exception.frames):
        return False
    if exception.type == "AssertionError" or _is_quoted_by_program(record, index):
        return False
    last = exception.frames[-1]
    # A built-in function adds no frame, so the program's line must show that it has not raised the error itself.
    is_own = place_of(last, record).rank == APP
    return not is_own or bool(last.source and not _OWN_STATEMENT.search(last.source))


def _is_quoted_by_program(record: ErrorRecord, index: int) -> bool:
    """Whether a library has raised the program's text, as in `context.fail(f"Cannot place the order: {reason}")`."""
    start, frames = record.message_of(index)[:LITERAL_CHARS], record.exceptions[index].frames
    return bool(start) and any(
        start in frame.source and place_of(frame, record).rank == APP for frame in frames
    )

"""Finds the values of a record that can change without a change of its signature, group, severity or cause.

Such values are called free. A probe signs the record again with test values. Short, medium and long test values reveal
every rule that keeps a value or counts its characters. No probe reveals a rule about one special value, such as
`[Errno 28]`, so the positions where such rules apply are never free. If you add a rule of that sort, extend
`_find_places`, or `_TELLING` in `aggregator.base.shapes`.
"""

import re

from msgspec.structs import replace

from aggregator.base.shapes import (
    BREAK,
    DECIMAL,
    DIGITS,
    HEX_ID,
    INTEGER,
    QUOTES,
    UUID,
    WORD_CHARS,
    Freedom,
    Shape,
)
from aggregator.base.steps import Slowly
from aggregator.grouping.patterns.statement import read_statement
from aggregator.machines.wordings import match_wording
from aggregator.output.http_status import PHRASES, has_phrase, is_labelled
from aggregator.records.record import BadRecord, ErrorRecord, complete
from aggregator.records.severity import severity_of
from aggregator.redact.assignments import NEEDLES, may_name_secret
from aggregator.signature.cause import find_cause
from aggregator.signature.message import READ
from aggregator.signature.source import find_formats
from aggregator.signature.templates import WHOLE_MESSAGES

RESERVED = 48  # If the source lines of a record name more values than this, no value is free.

_PROBES = [
    {INTEGER: integer, DECIMAL: decimal, UUID: uuid, "'": f"'{word}'", '"': f'"{word}"'}
    for integer, decimal, uuid, word in (
        ("4321", "43.21", "fedcbafe-dcba-4fed-abcd-efabcdefabcd", "quvz"),
        ("7", "0.7", "98765432-1098-7654-8210-987654321098", "7"),
        ("404", "404.0", "a0000000-0000-4000-8000-000000000000", "ghp_" + "z" * 12),  # it gets redacted
        (
            "8" * DIGITS,
            f"{'8' * DIGITS}.{'6' * DIGITS}",
            "1e2d3c4b-5a6f-1e2d-9c4b-5a6f7e8d9c0b",
            "Q-é_9876.".ljust(WORD_CHARS, "z"),
        ),
    )
]
# The first test id reads like a duration. The others have the fewest digits, an exponent, and the most digits.
_TEST_IDS = ("1234567d" * 8, "fedcbafe1b2c", "1e2a", "9" * 24 + "f8a7")
_ONE_WORD_STATUSES = [code for code, phrase in PHRASES if " " not in phrase]
_BEFORE_PHRASE = re.compile(rf"\b(?:{'|'.join(_ONE_WORD_STATUSES)})\b")
_SECRET = rf"(?:{'|'.join(map(re.escape, NEEDLES))})[\w.\-]{{0,200}}+(?<!error)(?<!exception)"
_MONTH = r"(?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)[a-z]{0,6}+"
_DATE = re.compile(rf"{_MONTH}\.?\s++\d[\d\s,:.+\-A-Z]{{0,50}}+|\d{{1,40}}+\s++{_MONTH}[\-/]")
_COMMAND = re.compile(
    r"(?:ommand|The process):? ['\"`]|Cannot run program|xecutable|[\0\s'\"]--?[A-Za-z]"
)
_KEY_END = re.compile(r"\A\s*+(?::|=>?)\s*+(['\"])?")
# The next three expressions are matched against lower-case text.
_BEFORE_CODE = re.compile(rf"(?:errno|winerror|\bbase|{_SECRET}:)\Z")
_ASSIGNED = re.compile(rf"{_SECRET}[\\'\"`\]]{{0,6}}+\s*+(?:[:=]|%3d)|connection option")
# `utf-8` is a name. In the names of pods, temporary files and devices, a number has a certain length.
_BEFORE_NAME = re.compile(
    r"(?:utf|latin|sha|aes|(?:tmp|-[a-z]{0,9}\d)\w{0,9}|-[a-f]{2,4})[\-_]\Z|http/\Z"
)
_IN_QUOTES = re.compile(r"(?<=['\"])[\w.\-]++(?=['\"])")
_BARE = re.compile(r"(?<![^\W_])(?:[0-9a-f\-]{36}|\d++(?:\.\d++)?)")
# A source line may name a whole id, or only the digits before a gap.
_NAMED_ID = re.compile(r"[0-9a-f]{12}|at 0x[0-9a-fA-F]|_[0-9a-f]{1,11}+[{%]")
# In a format with BREAK for each gap: a text beside a gap that may be a part of a value.
_SPLITS_VALUE = re.compile(
    r"\0(?:[\w.\-]++['\"\0]|[.\-]?[0-9a-f]++(?:m?s)?\b)|(?:['\"][\w.\-]++|\b[0-9a-f]++[.\-]?)\0"
)


def find_freedom(sent: ErrorRecord, shape: Shape) -> Slowly[Freedom | None]:
    """`sent`: a valid record whose stack trace is still text. None if nothing is free."""
    record = complete(sent)
    yield
    reserved = yield from _find_reserved(record)
    if reserved is None:
        return None
    reserved |= _reserve_statuses(shape)
    places = yield from _find_places(record, shape, len(sent.messages))
    masked = Freedom(places, reserved).mask(shape.values)
    free = [index for index in places if not masked[index]]
    may_free_ids = any(map(HEX_ID().search, shape.texts)) and not _has_id_in_source(record)
    expected = (yield from _identify(record)) if free or may_free_ids else None
    if expected is None:
        return None
    if free and not (yield from _probe(sent, shape, free, expected)):
        candidates, free = free, list[int]()
        for index in candidates:
            if (yield from _probe(sent, shape, [*free, index], expected)):
                free.append(index)
    has_free_ids = may_free_ids and (yield from _probe(sent, shape, free, expected, with_ids=True))
    return Freedom(tuple(free), reserved, has_free_ids) if free or has_free_ids else None


def _probe(
    sent: ErrorRecord, shape: Shape, free: list[int], expected: object, with_ids: bool = False
) -> Slowly[bool]:
    for probe, test_id in zip(_PROBES, _TEST_IDS, strict=True):
        values = [probe[shape.kinds[at]] if at in free else each for at, each in enumerate(shape.values)]
        varied = _replace_ids(shape, test_id) if with_ids else shape
        message, messages, stack_trace = varied.fill(values)
        yield
        try:
            record = complete(replace(sent, message=message, messages=messages, stack_trace=stack_trace))
        except BadRecord:
            return False
        if (yield from _identify(record)) != expected:
            return False
    return True


def _replace_ids(shape: Shape, test_id: str) -> Shape:
    def fit_length(found: re.Match[str]) -> str:
        return test_id[-len(found[0]) :].ljust(len(found[0]), test_id[-1])

    return shape._replace(texts=[HEX_ID().sub(fit_length, text) for text in shape.texts])


def _has_id_in_source(record: ErrorRecord) -> bool:
    """An id that a source line names, as a key or in a format, may have a signature of its own."""
    return any(_NAMED_ID.search(frame.source) for each in record.exceptions for frame in each.frames)


def _identify(record: ErrorRecord) -> Slowly[object]:
    """All that depends on the messages, except the title. None if a message is cut, or holds frames of a worker."""
    for index, message in enumerate((record.message, *record.messages)):
        if len(message) > (READ if index < WHOLE_MESSAGES else READ // 4) or "Traceback (" in message:
            return None
    signed, statement = yield from read_statement(record, "")
    cause, wording = (yield from find_cause(record)), match_wording(record)
    return replace(statement, title=""), signed.related_key, severity_of(record), cause.hash, wording


def _find_reserved(record: ErrorRecord) -> Slowly[frozenset[str] | None]:
    """The keys and the parts of formats that source lines name. None if they cannot be listed."""
    words, numbers = set[str](), set[str]()
    for exception in record.exceptions:
        yield
        if exception.type == "KeyError":
            words.update(*(_IN_QUOTES.findall(frame.source) for frame in exception.frames))
        for format in find_formats(exception.frames[-1].source) if exception.frames else ():
            text = BREAK.join(format.texts)
            if _SPLITS_VALUE.search(text):
                return None
            words.update(_IN_QUOTES.findall(text))
            numbers.update(_BARE.findall(text))
    quoted = [f"{quote}{word}{quote}" for word in words for quote in QUOTES]
    reserved = frozenset(each for each in (*numbers, *quoted) if len(each) <= WORD_CHARS + 2)
    return reserved if len(reserved) <= RESERVED else None


def _reserve_statuses(shape: Shape) -> set[str]:
    """The numbers that would be an HTTP status: the text has their phrase, or a quoted word may become it."""
    text = "".join(shape.texts)
    quotes = [quote for quote in QUOTES if quote in shape.kinds]
    codes = {code for code, phrase in PHRASES if has_phrase(text, phrase)}
    if quotes and len(shape.values) > 1:
        codes.update(_ONE_WORD_STATUSES)
    return {f"{quote}{code}{quote}" for code in codes for quote in ("", *quotes)}


def _find_places(record: ErrorRecord, shape: Shape, messages: int) -> Slowly[tuple[int, ...]]:
    """The indexes of the values where no special value has a rule. `messages`: how many further ones were sent."""
    text = "".join(map(str.__add__, shape.texts, (*shape.values, ""), strict=False))
    dates = [found.span() for found in _DATE.finditer(text)]
    has_command, has_secret = _COMMAND.search(text), may_name_secret(text.lower())
    places: list[int] = []
    end = 0
    for index, (value, kind) in enumerate(zip(shape.values, shape.kinds, strict=True)):
        yield
        start = end + len(shape.texts[index])
        end = start + len(value)
        before = text[:start].rpartition(BREAK)[2].lower()
        if kind in QUOTES:
            key = _KEY_END.match(text[end:])
            is_special = has_command or _ASSIGNED.search(before) or (key and (key[1] or has_secret))
            is_special = is_special or _BEFORE_PHRASE.search(text)
        else:
            is_date = any(first - 2 <= end and start < last for first, last in dates)
            is_special = is_date or _BEFORE_CODE.search(before.rstrip())
        if shape.is_joined(index):  # the source may name a whole key
            is_special = (
                is_special
                or _BEFORE_NAME.search(before)
                or before.startswith("'")
                or "keyerror: '" in before
            )
        is_special = is_special or is_labelled(text, start + (kind in QUOTES))
        is_in_trace = text.count(BREAK, 0, start) > 1 + messages
        if not is_special and (not is_in_trace or _is_in_message(record, text, start)):
            places.append(index)
    return tuple(places)


def _is_in_message(record: ErrorRecord, text: str, start: int) -> bool:
    """Whether `start` is in the first line of a message. Elsewhere, a value may change how a stack trace is read."""
    lines = [message.partition("\n")[0] for message in (record.message, *record.messages)]
    return any(
        line and line in text[max(0, start - len(line) + 1) : start + len(line)] for line in lines
    )

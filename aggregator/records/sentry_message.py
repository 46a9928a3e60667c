"""The message of a Sentry event, which a program has logged or captured."""

import re
from typing import Any, NamedTuple

import msgspec

from aggregator.base import limits
from aggregator.output.dask import restore_traceback
from aggregator.output.http_status import find_status
from aggregator.records.fields import Map, as_list, as_long_text, as_map, as_text

GAPS = 32  # of a format; further ones stay empty

GAP = re.compile(
    r"%%|%(?:\((?P<key>\w{1,64}+)\)|(?P<place>[1-9])\$)?[\-+#\d.]{0,8}+[a-zA-Z]"
    r"|\{[@$]?(?P<name>\w{0,64}+)(?:[:!,][^{}\"']{1,16}+)?\}"
)
_EXCEPTION = re.compile(
    r"\A(?:OSError\(\d{1,5}+|\w{0,80}(?:Error|Exception|Timeout|Failure|Failed|Denied|Refused|Exceeded|Expired"
    r"|DoesNotExist|Found|Unavailable|Violation)(?=\())"
)
_WORD = re.compile(r"[^\W\d_]++")
# A format of only these words, such as `job failed: %s`, serves many different errors.
_GENERAL = frozenset(
    """
    a an caught err error exception failed failure fatal got has in internal job message occurred request something
    task uncaught unexpected unhandled unknown went with wrong
    """.split()  # noqa: SIM905
)
_STACK_TRACES = ("Traceback (most recent call last):\n", "\n\tat ", "\n    at ")


class Message(NamedTuple):
    text: str
    call: list[
        str
    ]  # tells the calls of a logger apart: its format and its name. Empty if the text must do that
    stack_trace: str
    format: str = ""  # It is empty if the call has no arguments.


def read_message(event: Map) -> Message:
    entry = event.get("logentry") or event.get("message")
    fields = {"formatted": entry} if isinstance(entry, str) else as_map(entry)
    format, text, parameters = (
        as_long_text(fields.get("message")),
        fields.get("formatted"),
        fields.get("params"),
    )
    is_call = parameters and fields.get("message") != text and not _is_general(format)
    if not text:
        text = _fill(format, parameters) if parameters else fields.get("message")
    if stack_trace := _find_stack_trace(text):
        return Message(as_long_text(text), [], stack_trace)
    text = as_long_text(text)
    if not is_call:
        return Message(text, [], "", format if parameters else "")
    reasons = _name_exception(parameters), find_status(text, format)
    return Message(
        text, [as_text(format), as_text(event.get("logger")), *filter(None, reasons)], "", format
    )


def _name_exception(parameters: Any) -> str:
    """Type and errno of an exception among the arguments. Python's SDK sends only its `repr`."""
    values = as_list(parameters) or list(as_map(parameters).values())
    found = (_EXCEPTION.match(each) for each in values[:GAPS] if isinstance(each, str))
    return next((each[0] for each in found if each), "")


def _find_stack_trace(text: object) -> str:
    if isinstance(text, str) and (restored := restore_traceback(text)):
        return restored[-limits.STACK_TRACE_CHARS :]
    if not isinstance(text, str) or not any(mark in text for mark in _STACK_TRACES):
        return ""
    return text[max(text.find(_STACK_TRACES[0]), 0) :][-limits.STACK_TRACE_CHARS :]


def _is_general(format: str) -> bool:
    rest = GAP.sub("\0", format[: limits.NAME_CHARS])
    words = _WORD.findall(rest.lower())
    return not words or (rest.rstrip(".)] ").endswith("\0") and _GENERAL.issuperset(words))


def _fill(format: str, parameters: Any) -> str:
    """The formats of Python, Java, .NET and others. Widths are ignored, because the sender chooses them."""
    listed = as_list(parameters)[:GAPS]
    named = as_map(parameters) or {str(number): value for number, value in enumerate(listed)}
    following = iter(listed or [parameters])

    def fill_gap(gap: re.Match[str]) -> str:
        if gap[0] == "%%":
            return "%"
        name = str(int(gap["place"]) - 1) if gap["place"] else gap["key"] or gap["name"]
        value = named[name] if name in named else next(following, gap[0])
        return as_long_text(value if isinstance(value, str) else msgspec.json.encode(value).decode())

    return GAP.sub(fill_gap, format, GAPS)

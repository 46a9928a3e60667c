"""Reads log lines with named fields: JSON and logfmt."""

import json
import re
from typing import Any, cast

from aggregator.output.databases import is_redis_failure, shows_statement
from aggregator.output.exception_objects import describe_exception, render_exception
from aggregator.output.levels import LogLine, is_debug, read_level

Fields = dict[str, Any]

DEPTH = 5  # levels of fields in which a stack trace is searched
CUT_CHARS = 900  # a shorter line that is no valid JSON was not cut
LOGURU_ERROR = 40  # the number of its level ERROR

# The first key that a line has counts. A new key goes last, or it would rename errors.
_LEVEL_KEYS = (
    *(
        "level_name",
        "levelname",
        "level.name",
        "level.levelstr",
        "level.label",
        "level",
        "lvl",
        "severity",
    ),
    *("log.level", "loglevel", "@level", "@l", "priority", "at"),
    *("error_severity", "severity_text", "severitytext", "log_level"),
)
_MESSAGE_KEYS = (*("msg", "message", "event", "@message", "@m", "@mt", "fields.message", "desc"),)
_CAUSE_KEYS = ("err", "error", "err.message", "error.message", "fields.error", "reason", "cause")
_RARE_MESSAGE_KEYS = ("renderedmessage", "messagetemplate", "formattedmessage", "short_message", "body")
_STACK_KEYS = (
    *(
        "stack",
        "err.stack",
        "error.stack",
        "error.stack_trace",
        "stack_trace",
        "stacktrace",
        "exception",
    ),
    *("exception.stacktrace", "exc_info", "traceback", "@x"),
)
_LOGGER_KEYS = ("logger", "name", "logger_name", "loggername", "log.logger", "category", "target")
_DATA_KEYS = frozenset(("statement", "sql", "query", "db.statement", "attr.command", "state_code"))
_VALKEY_ROLES = ("primary", "master", "replica", "sentinel", "RDB/AOF")

_PAIR = re.compile(
    r'(?<!\S)([\w.@\-]{1,64})=("(?>(?:[^"\\]|\\.){0,32768})"|\'[^\']{0,999}+\'(?!\S)|\S*+)'
)
_JSON_PAIR = re.compile(r'"([\w.@\-]{1,64}+)": ?(?:("(?>(?:[^"\\]++|\\.)*))|(\d{1,9}+))')
# of Python; of JavaScript, Java and .NET; of Go
_FRAME = re.compile(r'\n(?:[ |]{2,9}File "|[ \t]{1,9}at \S|goroutine \d)')
_STACK_NAME = re.compile(r"(?<![a-z])(?:exc|err|tb)|stack|trace")
_LOCAL = re.compile(r"(?:    |│ )└ |(?:    |\| )-> (?! )|│ │ ")
_COLOUR = re.compile(r"\x1b\[[0-9;]{0,20}+m")
_SPEAKER = re.compile(r"^(?:(?:\[[^\]]{1,99}\]:?|\S{1,99}:) ){1,3}(?=(?:time|ts|t|level|lvl|at)=)")


def read_structured(line: str) -> LogLine | None:
    fields = _parse_json(line) or _parse_logfmt(line)
    return _read_fields(_translate(fields)) if fields else None


def read_object(value: Fields) -> LogLine | None:
    """The same for a line that is already decoded."""
    return _read_fields(_flatten(value))


def read_trailing_fields(logged: LogLine) -> LogLine:
    """Reads the fields in the message of `ERROR upload failed err="bucket is missing" attempt=2`."""
    message = logged.message
    if '="' not in message or not (first := _PAIR.search(message)):
        return logged
    fields = {"msg": message[: first.start()].strip(' "'), **_parse_logfmt(message[first.start() :])}
    has_message = _pick(fields, _CAUSE_KEYS) or message.startswith(('"', "msg="))
    read = _read_fields({**fields, "level": logged.level}) if has_message else None
    return (
        logged._replace(message=read.message, stack=read.stack, is_structured=True) if read else logged
    )


def remove_locals(line: str) -> str:
    """`line` without the values of variables, which structlog, loguru and rich show in stack traces."""
    shown = _LOCAL.search(line) if "-> " in line or not line.isascii() else None
    if shown and '{"' not in line[: shown.start()]:
        return line[: shown.end()] + "…"
    if '"locals"' not in line and not ('{"text": ' in line and "Traceback" in line):
        return line
    start = max(0, line.find('{"'))
    try:
        kept = json.loads(line[start:], object_hook=_drop_locals)
        return line[:start] + _repair(json.dumps(kept, ensure_ascii=False))
    except ValueError, RecursionError:  # it was cut
        return line.partition('"locals"')[0].partition("Traceback")[0] if '{"' in line else line


def _drop_locals(fields: Fields) -> Fields:
    if "record" in fields and isinstance(text := fields.get("text"), str):
        fields["text"] = text.partition("\n")[0]
    fields.pop("locals", None)
    return fields


def _parse_json(line: str) -> Fields:
    try:
        return _flatten(json.loads(line)) if line.startswith("{") else {}
    except ValueError, RecursionError:
        # Syslog, the journal and `lines` cut long lines. The first field of each name counts.
        pairs = _JSON_PAIR.findall(line) if len(line) >= CUT_CHARS else []
        return {name.lower(): number or _unquote(f'{text}"') for name, text, number in reversed(pairs)}


def _flatten(outer: Fields) -> Fields:
    """Names are in small letters. A field of an inner object is named as in `err.stack`."""
    fields = {name.lower(): value for name, value in outer.items()}
    for name, value in outer.items():
        if isinstance(value, dict):
            fields |= {f"{name}.{key}".lower(): each for key, each in cast("Fields", value).items()}
    return fields


def _parse_logfmt(line: str) -> Fields:
    if "=" not in line:
        return {}
    line = line.lstrip("0123456789-/:.,+TZ ")  # a time without a name
    line = _SPEAKER.sub("", line)
    if not _PAIR.match(line):
        return {}
    return {name.lower(): _unquote(value) for name, value in _PAIR.findall(line)}


def _unquote(value: str) -> str:
    if value.startswith("'"):
        return value.strip("'")
    try:
        return json.loads(value, strict=False) if value.startswith('"') else value
    except ValueError:
        return value.strip('"')


def _translate(fields: Fields) -> Fields:
    """Gives the usual names to the fields of programs that have their own."""
    if "record.level" in fields and isinstance(fields.get("record"), dict):  # loguru
        return _translate_loguru(_flatten(fields["record"]), _pick(fields, ("text",)))
    if "s" in fields and "ctx" in fields:  # MongoDB
        details = _flatten({"error": fields.get("attr.error")})
        return {"level": fields["s"], "error": _pick(details, ("error", "error.errmsg")), **fields}
    if "l" in fields and "m" in fields:  # zap's encoder for development
        return {"level": fields["l"], "msg": fields["m"], **fields}
    if "@t" in fields and "@x" in fields:  # Serilog omits the level Information.
        return {"@l": "information", **fields}
    if "prio" in fields and "subsystem" in fields:  # MySQL
        return {"level": fields.get("label"), **fields}
    is_valkey = fields.get("role") in _VALKEY_ROLES and "pid" in fields and "timestamp" in fields
    if is_valkey and fields.get("level") == "warning" and is_redis_failure(_pick(fields, ("message",))):
        return fields | {"level": "error"}
    return fields


def _translate_loguru(record: Fields, text: str) -> Fields:
    """The record has no frames. Only `text` has the traceback, in the format and the colours of the sink."""
    text = _COLOUR.sub("", text)
    number = record.get("level.no")
    if (
        isinstance(number, int)
        and number >= LOGURU_ERROR
        and not read_level(_pick(record, ("level.name",)))
    ):
        record = record | {"level.name": "error"}  # The program has defined this level.
    # A format or a patcher may print the traceback itself, and leave the exception out of the record.
    is_printed = "Traceback " in text and "Traceback " not in _pick(record, ("message",))
    return (
        record | {"stack": text} if (record.get("exception") or is_printed) and "\n" in text else record
    )


def _read_fields(fields: Fields) -> LogLine | None:
    mark = next((str(fields[key]) for key in _LEVEL_KEYS if key in fields), "")
    level = read_level(mark)
    message, cause, stack = (_pick(fields, keys) for keys in (_MESSAGE_KEYS, _CAUSE_KEYS, _STACK_KEYS))
    if not level and message == "Error syncing pod, skipping":  # A kubelet's JSON has no level.
        level = "error"
    stack = _repair(render_exception(fields, stack)) or stack
    stack = stack or next((text for text in (cause, message) if "\n" in text), "")
    if level in ("error", "fatal") and not _FRAME.search(stack):
        stack = _find_traceback(fields) or stack
    elif not level and not _FRAME.search(stack):
        # Another field may quote a stack trace as data, such as the body of a request.
        named = {name: value for name, value in fields.items() if _STACK_NAME.search(name)}
        stack = _find_traceback(named) or stack
    if level and not message and not cause:
        message = _pick(fields, _RARE_MESSAGE_KEYS)
    if not cause and not stack:
        cause = _repair(describe_exception(fields))
    if cause not in message and cause not in ("<nil>", "null"):
        message = f"{message}: {cause}" if message else cause
    if not (message or (level and stack) or _FRAME.search(stack)):
        return None
    origin = f"{_pick(fields, _LOGGER_KEYS)} {message}"
    has_data = not _DATA_KEYS.isdisjoint(fields) or shows_statement(message, origin)
    process = str(pid) if isinstance(pid := fields.get("pid"), int | str) else ""
    return LogLine(level, message, True, stack, is_debug(mark), process, has_data=has_data)


def _find_traceback(value: Any, depth: int = DEPTH) -> str:
    """A stack trace in a field of any name. It may be a list of lines."""
    if isinstance(value, str):
        if "\n" not in value or not _FRAME.search(value):
            return ""
        return _repair(value.strip())
    if not depth or not isinstance(value, dict | list):
        return ""
    items = [*cast("Fields", value).values()] if isinstance(value, dict) else cast("list[Any]", value)
    if isinstance(value, list) and all(isinstance(each, str) for each in items):
        items = ["\n".join(each.rstrip("\n") for each in items)]
    return next(filter(None, (_find_traceback(each, depth - 1) for each in items)), "")


def _pick(fields: Fields, keys: tuple[str, ...]) -> str:
    for key in keys:
        if key in fields and isinstance(value := fields[key], str) and value:
            return _repair(value.strip())
    return ""


def _repair(text: str) -> str:
    """JSON can spell half a character."""
    return text.encode(errors="replace").decode()

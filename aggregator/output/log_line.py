"""Reads the level and the message of a log line: JSON, logfmt, or text with a word for the level."""

import json
import re
from typing import Any, Literal, NamedTuple, cast

Level = Literal["", "info", "warning", "error", "fatal"]

_WORDS: dict[Level, str] = {
    "info": "trace debug dbg info inf information notice i",
    "warning": "warn warning wrn w",
    "error": "error err erro eror severe exception e",
    "fatal": "fatal fata ftl critical crit panic dpanic alert emerg emergency f",
}
_LEVELS: dict[str, Level] = {word: level for level, words in _WORDS.items() for word in words.split()}
_LEVEL_KEYS = (
    "level_name",
    "levelname",
    "level",
    "lvl",
    "severity",
    "log.level",
    "loglevel",
    "@level",
    "@l",
    "priority",
    "at",
)
_MESSAGE_KEYS = ("msg", "message", "event", "@message", "@m", "@mt", "fields.message", "desc")
_CAUSE_KEYS = ("err", "error", "err.message", "error.message", "fields.error", "reason", "cause")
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

_PAIR = re.compile(
    r'(?<!\S)([\w.@\-]{1,64})=("(?>(?:[^"\\]|\\.){0,32768})"|\'[^\']{0,999}+\'(?!\S)|\S*+)'
)
_SPEAKER = re.compile(r"^(?:(?:\[[^\]]{1,99}\]:?|\S{1,99}:) ){1,3}(?=(?:time|ts|t|level|lvl|at)=)")
_GLOG = re.compile(r"^(?P<level>[IWEF])\d{4} [\d:.]{8,18} {1,9}\d{1,18} \S{1,255}\] ")
_SYSLOG = re.compile(r"^<(?P<level>[0-7])>")
_NAMES = "|".join(word for word in _LEVELS if len(word) > 1 and word != "exception")
# Before the level stand a time, names in brackets, and at most one other name.
_FIELD = (
    r"(?:\[[^\]]{0,99}\]:?|\{\S{1,99}\}|[^\s\d]{0,20}+\d\S{0,60}+|[|\-]"
    r"|[A-Z][a-z]{2}(?= {1,2}(?:\d|[A-Z][a-z]{2} ))|[A-Z],|UTC|[AP]M)\s{1,9}+"
)
_TEXT = re.compile(
    rf"^(?:{_FIELD}){{0,8}}?(?:"
    rf"(?:(?<=\s)[\w.\-]{{1,99}}+:? {{1,20}}+(?:[|\-] )?"
    rf"|[\w.\-]{{1,99}}+(?:: | [|\-] | (?=(?:ERROR|CRITICAL|FATAL) ))|\w{{1,20}}\."
    rf"|\[[\d\-:,. T]{{8,30}})??"
    rf"(?P<capital>{_NAMES.upper()})(?:\[[^\]]{{1,40}}\]|/[\w\-]{{1,60}}\]|\]|(?![^\s:|]))"
    rf"|(?:\S{{1,99}}+ )??\[(?:\w{{1,30}}:)?(?P<bracket>(?i:{_NAMES})) {{0,9}}\]"
    rf"|(?:PHP |[\w.\-]{{1,99}}+: )??(?P<word>(?i:{_NAMES}))(?: (?:Python |runtime )?error)?(?::(?!\S)|\t)"
    r")[\s:|\-]{0,20}"
)
_ORIGIN = re.compile(
    r"^(?:\d{1,9} --- )?(?:\[[^\]]{0,99}\] {1,9}(?=\S)|\d{1,9}#\d{1,9}: (?:\*\d{1,18} )?){0,3}"
)


class LogLine(NamedTuple):
    level: Level
    message: str
    is_structured: bool = False
    stack: str = ""  # a stack trace in one of its fields

    @property
    def is_error(self) -> bool:
        return self.level in ("error", "fatal")


def read_log_line(line: str) -> LogLine | None:
    """None if `line` does not look like the line of a logger."""
    if structured := _read_fields(_parse_json(line) or _parse_logfmt(line)):
        return structured
    found = _GLOG.match(line) or _SYSLOG.match(line) or _TEXT.match(line)
    if not found:
        return None
    level = _read_level(found[found.lastindex or 0])
    message = _ORIGIN.sub("", line[found.end() :]).strip()  # threads and processes have changing names
    # `ERROR upload failed err="bucket is missing" attempt=2`
    if '="' in message and (first := _PAIR.search(message)):
        fields = {"msg": message[: first.start()].strip(' "'), **_parse_logfmt(message[first.start() :])}
        if _pick(fields, _CAUSE_KEYS) or message.startswith(('"', "msg=")):
            return _read_fields({**fields, "level": level}) or LogLine(level, message)
    return LogLine(level, message)


def _parse_json(line: str) -> dict[str, Any]:
    """Names are in small letters. A field of an inner object is named as in `err.stack`."""
    if not line.startswith("{"):
        return {}
    try:
        outer: dict[str, Any] = json.loads(line)
    except (ValueError, RecursionError):
        return {}
    fields = {name.lower(): value for name, value in outer.items()}
    for name, value in outer.items():
        if isinstance(value, dict):
            fields |= {
                f"{name}.{key}".lower(): each for key, each in cast("dict[str, Any]", value).items()
            }
    return fields


def _parse_logfmt(line: str) -> dict[str, Any]:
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


def _read_fields(fields: dict[str, Any]) -> LogLine | None:
    if not fields:
        return None
    level = _read_level(next((str(fields[key]) for key in _LEVEL_KEYS if key in fields), ""))
    message, cause, stack = (_pick(fields, keys) for keys in (_MESSAGE_KEYS, _CAUSE_KEYS, _STACK_KEYS))
    stack = stack or next((text for text in (cause, message) if "\n" in text), "")
    if cause not in message and cause not in ("<nil>", "null"):
        message = f"{message}: {cause}" if message else cause
    return LogLine(level, message, True, stack) if message or (level and stack) else None


def _pick(fields: dict[str, Any], keys: tuple[str, ...]) -> str:
    text = next((value for key in keys if isinstance(value := fields.get(key), str) and value), "")
    return text.strip().encode(errors="replace").decode()  # JSON can spell half a character


def _read_level(text: str) -> Level:
    if not (text.isdecimal() and len(text) <= 2):
        return _LEVELS.get(text.lower(), "")
    # Syslog counts down from 7. Pino and Bunyan count up in tens.
    numbers: dict[int, Level] = {
        0: "fatal",
        1: "fatal",
        2: "fatal",
        3: "error",
        4: "warning",
        40: "warning",
        50: "error",
        60: "fatal",
    }
    return numbers.get(int(text), "info")

"""A log line as the readers of all formats return it, and the words and numbers that stand for its level."""

from typing import Literal, NamedTuple

Level = Literal["", "info", "warning", "error", "fatal"]

_DEBUG = (
    "trace trac trce trc debug debu dbug dbg verbose vrb silly fine finer finest d"
    " d1 d2 d3 d4 d5 debug1 debug2 debug3 debug4 debug5 7 10 20"
)
# Syslog counts down from 7. Pino and Bunyan count up in tens.
_MARKS: dict[Level, str] = {
    "info": f"{_DEBUG} info inf information notice note system log success config i",
    "warning": "warn warning warni wrn w 4 40",
    "error": "error err erro eror severe exception fail e 3 50",
    "fatal": "fatal fata ftl critical criti crit panic dpanic alert emerg emergency f c 0 1 2 60",
}
_LEVELS: dict[str, Level] = {mark: level for level, marks in _MARKS.items() for mark in marks.split()}
_DEBUG_MARKS = frozenset(_DEBUG.split())


class LogLine(NamedTuple):
    level: Level
    message: str
    is_structured: bool = False
    stack: str = ""  # a stack trace in one of its fields
    is_debug: bool = False  # its level is below info
    process: str = ""  # the id of its process, where the format has one
    continues: bool = False  # it belongs to the last entry of its process, as `DETAIL:` does
    has_data: bool = False  # it shows a statement or a row, so only its own entry may show it
    is_header: bool = False  # the message follows in indented lines, and `message` names the logger
    only_repeats: bool = False  # it continues only an entry that has the same message

    @property
    def is_error(self) -> bool:
        return self.level in ("error", "fatal")


def read_level(mark: str) -> Level:
    if mark.isdecimal() and len(mark) <= 2:
        return _LEVELS.get(str(int(mark)), "info")
    return _LEVELS.get(mark.lower(), "")


def is_debug(mark: str) -> bool:
    return mark.lower() in _DEBUG_MARKS

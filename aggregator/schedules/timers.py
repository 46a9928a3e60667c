"""Translates the common forms of systemd's `OnCalendar=` to cron, which all releases read. See systemd.time(7)."""

import re

from aggregator.schedules.plans import NICKNAMES

_WORDS = {word: cron for word, (_, cron) in NICKNAMES.items()} | {
    "weekly": "0 0 * * 1",
    "quarterly": "0 0 1 1,4,7,10 *",
    "semiannually": "0 0 1 1,7 *",
}
_WEEKS = {"1-7": "#1", "8-14": "#2", "15-21": "#3", "22-28": "#4"}
_DAY = r"(mon|tue|wed|thu|fri|sat|sun)(?:s|nes|rs|ur)?(?:day)?"
_ZONE = re.compile(r"UTC|utc|GMT|[CEW]ET|[A-Za-z]++/\S++")
_FIELD = r"[0-9*][0-9.,/]*+"
_CALENDAR = re.compile(
    rf"(?:(?P<weekdays>{_DAY}(?:(?:,|\.\.|-){_DAY}){{0,13}}),? )?"
    rf"(?:(?:\*-)?(?P<month>{_FIELD})(?:-(?P<day>{_FIELD})|(?P<last>~0?1)) )?"
    rf"(?:(?P<hour>{_FIELD}):(?P<minute>{_FIELD})(?::{_FIELD})? )?"
)


def translate_timer(schedule: str, zone: str) -> tuple[str, str]:
    """Schedule and time zone. Any other text stays, and so does a bare `weekly`, which is Sunday in a crontab."""
    words, named = re.sub(r"(?i)\AOnCalendar ?=", "", schedule.strip()).split(), zone
    if len(words) > 1 and _ZONE.fullmatch(words[-1]):
        named = words.pop()
    text = " ".join(words).lower()
    cron = _WORDS.get(text) or _read_calendar(text)
    return (cron, named) if cron and schedule.strip().lower() not in NICKNAMES else (schedule, zone)


def explain_reading(schedule: str) -> str:
    """How a schedule is read that means something else to other schedulers. Empty for all others."""
    if schedule.strip().lower() == "weekly":
        return "'weekly' is read as in cron: Sunday at 00:00. For a systemd timer, write 'Mon 00:00'"
    if len(schedule.split()) == 6:
        return f"'{schedule}' is read as second, minute, hour, day, month and weekday, without a year"
    return ""


def _read_calendar(text: str) -> str:
    """It drops the seconds, which any grace covers."""
    found = _CALENDAR.fullmatch(f"{text} ")
    if not found:
        return ""
    day = "L" if found["last"] else _read_field(found["day"] or "*", 31)
    weekdays = re.sub(_DAY, r"\1", found["weekdays"] or "*").replace("..", "-")
    if "*" not in (day, weekdays):  # a timer needs both, and cron either
        if day not in _WEEKS or not weekdays.isalpha():
            return ""
        day, weekdays = "*", weekdays + _WEEKS[day]
    minute, hour = _read_field(found["minute"] or "0", 59), _read_field(found["hour"] or "0", 23)
    return f"{minute} {hour} {day} {_read_field(found['month'] or '*', 12)} {weekdays}"


def _read_field(field: str, highest: int) -> str:
    """`08..18` becomes `8-18`, `0/15` becomes `*/15`, and `5/15` becomes `5-59/15`."""
    plain = re.sub(r"\b0+(?=\d)", "", field).replace("..", "-")
    return re.sub(
        r"(?<![^,])(\d++)/", lambda each: "*/" if each[1] == "0" else f"{each[1]}-{highest}/", plain
    )

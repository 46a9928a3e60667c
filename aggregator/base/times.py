"""Durations and dates as people type them, for every entrance, and the two formats in which we write a duration.

A date without an offset is in UTC. See docs/reference/configuration.md#durations-and-dates.
"""

import re
from collections.abc import Iterator, Mapping
from datetime import UTC, date, datetime, time, timedelta

MINUTE, HOUR, DAY, WEEK = 60, 3_600, 86_400, 604_800  # seconds
SHORTEST, LONGEST = 0.001, 366 * DAY
SECONDS = {
    name: seconds
    for names, seconds in (
        ("ms msec millisecond milliseconds", 0.001),
        ("s sec secs second seconds", 1.0),
        ("m min mins minute minutes", MINUTE),
        ("h hr hrs hour hours", HOUR),
        ("d day days", DAY),
        ("w wk wks week weeks", WEEK),
        ("mo month months", 30 * DAY),
        ("y yr yrs year years", 365 * DAY),
    )
    for name in names.split()
}
BACK, AHEAD = -1, 1

_UNITS = ((DAY, "day", "d"), (HOUR, "hour", "h"), (MINUTE, "minute", "min"), (1, "second", "s"))
_NUMBER = r"\d{1,18}(?:\.\d{1,9}|,\d{1,2})?"  # not 1,500, which has two meanings
_PART = rf"({_NUMBER}) ?([a-z]+)"
_COUNTS = {"half an": 0.5, "half a": 0.5, "an": 1, "a": 1, "one": 1, "two": 2, "three": 3}
_NEAR_DAYS = {"yesterday": -1, "today": 0, "tomorrow": 1}
_WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_MONTHS = (
    *("january", "february", "march", "april", "may", "june", "july"),
    *("august", "september", "october", "november", "december"),
)
# Words that only repeat the direction.
_FILLERS = {
    BACK: re.compile(r"\A(?:since )?(?:(?:the )?(?P<one>last|past) )?(?P<rest>.*?)(?: ago)?"),
    AHEAD: re.compile(
        r"\A(?:--)? ?(?:(?:for|until|till|in)[ =]?)?(?:(?:the )?(?P<one>next) )?(?P<rest>.*)"
    ),
}
_CLOCK = re.compile(
    r"(?:\A|,? (?:at )?|(?<=\d)t)(?P<hour>\d{1,2})(?=:| ?[ap]m)(?P<rest>:\d\d(?::\d\d(?:\.\d{1,9})?)?)?"
    r" ?(?P<half>[ap]m)? ?(?:z|(?P<offset>[+-]\d\d(?::?\d\d)?))?\Z"
)
_ZONE = re.compile(
    r"(?:[A-Z]{1,2}[SDE]T|[ECMP]T|GMT|MSK|(?i:[ecmp][sd]t|ces?t))\b|UTC[+-]|[A-Z][a-z]+/[A-Z]"
)
_DAY, _MONTH, _YEAR = r"(?P<day>\d{1,2})(?:st|nd|rd|th)?", r"(?P<month>[a-z]{3,9})", r"(?P<year>\d{4})"
_DATES = (
    rf"{_YEAR}[-/](?P<month>\d{{1,2}})[-/]{_DAY}",
    rf"{_DAY} {_MONTH}(?:,? {_YEAR})?",
    rf"{_MONTH} {_DAY}(?:,? {_YEAR})?",
)


class BadTimeError(ValueError):
    """The text says what is wrong, and repeats nothing of the input."""


class NoTimeError(BadTimeError):
    """The input has the form of neither a duration nor a date."""


def read_duration(text: str) -> float | None:
    """5400 for `1h30m`, `1 hour and 30 minutes` or `5400`."""
    text = " ".join(text.lower().split())
    counted = re.sub(rf"\A(?:{'|'.join(_COUNTS)})(?= )", lambda found: str(_COUNTS[found[0]]), text)
    return read_amount(counted, SECONDS)


def format_duration(seconds: float) -> str:
    """The exact duration as people type it: `0.5s`, `90s`, `15m`, `24h` or `7d`. `read_duration` reads it back."""
    if not seconds:
        return "0s"
    for unit in "dhms" if seconds > DAY else "hms":
        if seconds % SECONDS[unit] == 0:
            return f"{int(seconds / SECONDS[unit])}{unit}"
    return f"{round(seconds, 6):.15g}s"


def describe_duration(seconds: float, short: bool = False) -> str:
    """The rounded duration for readers: `1 hour`, `90 minutes` or `3 days`. `short` gives `3 d`, for tables."""
    fitting = (each for each in _UNITS if seconds == each[0] or seconds >= 2 * each[0])
    length, name, symbol = next(fitting, _UNITS[-1])
    count = round(seconds / length)
    if short:
        return f"{count:,} {symbol}"
    return f"{count:,} {name}" if count == 1 else f"{count:,} {name}s"


def read_amount(text: str, units: Mapping[str, float]) -> float | None:
    """The sum of numbers with these units, or a number without any unit."""
    text = " ".join(text.lower().split())
    if is_bare_number(text):
        return float(text.replace(",", "."))
    if not re.fullmatch(rf"{_PART}(?:,?(?: and)? ?{_PART})*", text):
        return None
    parts = re.findall(_PART, text)
    if not all(unit in units for _, unit in parts):
        return None
    return sum(float(number.replace(",", ".")) * units[unit] for number, unit in parts)


def is_bare_number(given: object) -> bool:
    return bool(re.fullmatch(_NUMBER, str(given).strip()))


def seconds_since(text: str, now: float) -> float:
    """How long ago `7d`, `yesterday` or `2026-12-26` is. Raises `BadTimeError`.

    A bare number means seconds. It is refused below a minute, because whoever types `7` means days.
    """
    seconds = _read_distance(text, now, BACK)
    if seconds < MINUTE and is_bare_number(_tidy(text, BACK)):
        raise BadTimeError(f"this number needs a unit: did you mean {seconds:g}d?")
    return seconds


def seconds_until(text: str, now: float) -> float:
    """How far ahead `2h`, `monday` or `2026-12-26` is. Raises `BadTimeError`."""
    return _read_distance(text, now, AHEAD)


def split_time(sentence: str, now: float) -> tuple[float, str]:
    """The seconds until the time with which a sentence begins, and its other words. Raises `BadTimeError`.

    Unlike an option, a sentence must give each number a clear unit.
    """
    words = sentence.split()
    for count in range(len(words), 0, -1):
        start, rest = " ".join(words[:count]).rstrip(".,:;!"), " ".join(words[count:])
        try:
            seconds = seconds_until(start, now)
        except NoTimeError:
            continue
        if re.match(r"(?i)ago\b", rest):  # the last number belongs to the reason
            if "," in start:
                continue
            raise BadTimeError("this time is in the past")
        if _CLOCK.search(start.lower()) and _ZONE.match(rest):
            raise BadTimeError("write the time zone as an offset, such as `9am -08:00`, or use UTC")
        if re.fullmatch(rf"(?i){_NUMBER}|and (?:\d|an? ).*", rest) or is_bare_number(
            _tidy(start, AHEAD)
        ):
            raise BadTimeError("each number needs a unit, such as `30m`, `2h` or `3d`")
        if may_be_months(start):
            raise BadTimeError(
                "`M` is ambiguous: it can mean minutes or months, so write `min` or `month`"
            )
        return seconds, rest
    raise NoTimeError("the first words are neither a duration nor a date")


def may_be_months(text: str) -> bool:
    """`1M` may. `1H30M` and `1M30S` are clearly minutes, and so is `30M`, because no time exceeds a year."""
    found = re.match(rf"\D*({_NUMBER}) ?M(?![A-Za-z]| ?\d+ ?[sS])", text)
    return bool(found and float(found[1].replace(",", ".")) <= len(_MONTHS))


def _read_distance(text: str, now: float, direction: int) -> float:
    is_date = text.lower().startswith("until")
    text, today = _tidy(text, direction), datetime.fromtimestamp(now, UTC).date()
    expected = (
        f"expected a duration such as 1h or 7d, or a date such as {today + timedelta(2 * direction)} "
        f"or {'yesterday' if direction == BACK else 'tomorrow'}"
    )
    seconds = None if is_date and is_bare_number(text) else read_duration(text)
    if seconds is None:
        try:
            distances = [(each - now) * direction for each in _read_moments(text, today, direction)]
        except ValueError:
            raise BadTimeError("this date or time of day does not exist") from None
        if not distances:
            raise NoTimeError(expected)
        # today has begun at midnight, but a mute until now would be none
        possible = [each for each in distances if each > 0 or (each == 0 and direction == BACK)]
        if not possible:
            raise BadTimeError(
                f"this date is in the {'future' if direction == BACK else 'past'}: {expected}"
            )
        seconds = min(possible)
    elif seconds < SHORTEST:
        raise BadTimeError(f"this time is too short: {expected}")
    if seconds > LONGEST:
        raise BadTimeError(f"{expected}, at most a year away")
    return seconds


def _tidy(text: str, direction: int) -> str:
    """`2h` for `2H ago`, and `1 week` for `next week`."""
    found = _FILLERS[direction].fullmatch(" ".join(text.lower().split()))
    assert found
    return f"1 {found['rest']}" if found["one"] and found["rest"] in SECONDS else found["rest"]


def _read_moments(text: str, today: date, direction: int) -> list[float]:
    """The Unix times near today that a text can mean. Raises `ValueError` for one such as `25:00`."""
    text = text.removesuffix(" utc")
    clock = _CLOCK.search(text)
    if clock and not clock.start():
        days = [today + timedelta(each) for each in _NEAR_DAYS.values()]
    else:
        days = _read_days(text[: clock.start()] if clock else text, today, direction)
    return [
        datetime.combine(day, _read_clock(clock) if clock else time(tzinfo=UTC)).timestamp()
        for day in days
    ]


def _read_clock(clock: re.Match[str]) -> time:
    hour = int(clock["hour"])
    if clock["half"] and hour <= 12:
        hour = hour % 12 + 12 * (clock["half"] == "pm")
    return time.fromisoformat(f"{hour:02}{clock['rest'] or ''}{clock['offset'] or 'Z'}")


def _read_days(text: str, today: date, direction: int) -> Iterator[date]:
    if text in _NEAR_DAYS:
        yield today + timedelta(_NEAR_DAYS[text])
    if weekday := _number_of(text, _WEEKDAYS):
        yield today + direction * timedelta((weekday - today.isoweekday()) * direction % 7 or 7)
    for form in _DATES:
        found = re.fullmatch(form, text)
        if not found:
            continue
        name, day = found["month"], int(found["day"])
        if month := int(name) if name.isdecimal() else _number_of(name, _MONTHS):
            is_beyond = ((month - today.month) or (day - today.day)) * direction < 0
            yield date(int(found["year"] or today.year + direction * is_beyond), month, day)


def _number_of(word: str, names: tuple[str, ...]) -> int:
    """1 for the first name or its abbreviation; 0 for an unknown word."""
    return next((n for n, name in enumerate(names, 1) if len(word) > 2 and name.startswith(word)), 0)

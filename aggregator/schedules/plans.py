"""Reads schedules as people type them, and computes when the next run must have ended."""

import re
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from functools import lru_cache
from math import ceil
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base.times import DAY, SECONDS, may_be_months, read_duration
from aggregator.state.check_ins import CheckIn
from aggregator.state.jobs import Plan

MOST_JOBS = 1000  # that a fleet watches
LEAST_GRACE = 600  # seconds, unless the user sets one
EARLY = 600  # A run may start at most this many seconds before its scheduled time.
PLUS_RUN = "+run"  # after a grace: add the duration of the last run
LONGEST = 10 * 366 * DAY
_SAMPLED_RUNS = 32  # The rate of this many runs stands for all later ones.
# By word: as an interval, and as in a crontab.
NICKNAMES = {
    "minutely": ("1m", "* * * * *"),
    "hourly": ("1h", "0 * * * *"),
    "daily": ("1d", "0 0 * * *"),
    "midnight": ("1d", "0 0 * * *"),
    "weekly": ("1w", "0 0 * * 0"),
    "monthly": ("1 month", "0 0 1 * *"),
    "yearly": ("1 year", "0 0 1 1 *"),
    "annually": ("1 year", "0 0 1 1 *"),
}
_OFFSET = re.compile(r"([+-])([01]\d|2[0-3]):?([0-5]\d)")
_MONTHS = re.compile(r"(\d{1,3}) ?(?:mo|months?|(y|yrs?|years?))")
_LONG_NAME = re.compile(r"([a-z]{3})[a-z]+")
_UNTIL_SUNDAY = re.compile(r"(?<!sun)(?<!0)-(?:sun|0)\b")


class BadScheduleError(ValueError):
    """The text names the problem and its fix."""


class Expected(NamedTuple):
    """Unix seconds."""

    at: int
    deadline: int  # with the grace


def plan_of(check_in: CheckIn) -> Plan | None:
    """None: it keeps the plan that the fleet has."""
    plan = Plan(check_in.every, check_in.schedule, check_in.zone, check_in.grace)
    return plan if plan.every or plan.schedule else None


def check_schedule(check_in: CheckIn) -> str:
    """The problem with its schedule and the fix, or an empty text."""
    plan = plan_of(check_in)
    found = expect(plan, check_in.at, 0) if plan else ""
    return found if isinstance(found, str) else ""


def combine(a: CheckIn, b: CheckIn) -> CheckIn:
    """One check-in for two of the same job, in any order: the latest end, with the latest schedule."""
    main = max(
        a,
        b,
        key=lambda each: (each.result != "started", each.at, each.result, each.seconds, each.machine),
    )
    plans = [(each.at, plan) for each in (a, b) if (plan := plan_of(each))]
    return replace(main, **max(plans, default=(0, Plan()))[1]._asdict())


@lru_cache(maxsize=2 * MOST_JOBS)
def expect(plan: Plan, after: int, took: int) -> Expected | str:
    """The run after one that ended at `after` and `took` seconds, or why the plan names none."""
    try:
        if plan.every and plan.schedule:
            raise BadScheduleError("it has two schedules: give either --every or --schedule")
        if not plan.every and not plan.schedule:
            raise BadScheduleError(
                "it has no schedule: give either --every or --schedule, or in Sentry a monitor_config"
            )
        at, period = _next_by_interval(plan, after) if plan.every else _next_by_cron(plan, after)
        # If the job's clock is a little ahead, a quick run ends before its scheduled time. It still counts for it.
        if plan.schedule and at - (after - took) <= min(
            _find_grace(plan, period, 0), EARLY, period // 4
        ):
            at, period = _next_by_cron(plan, at)
        return Expected(at, at + _find_grace(plan, period, took))
    except BadScheduleError as error:
        return str(error)


@lru_cache(maxsize=2 * MOST_JOBS)
def has_fewer_runs(plan: Plan, after: int, runs: int, seconds: int) -> bool:
    """Whether fewer than `runs` runs fall into the `seconds` that begin with the next run. False without a schedule."""
    times = [after]
    for _ in range(min(runs, _SAMPLED_RUNS)):
        expected = expect(plan, times[-1], 0)
        if isinstance(expected, str):
            return False
        times.append(expected.at)
    gaps = len(times) - 2
    return gaps > 0 and (times[-1] - times[1]) * (runs - 1) >= seconds * gaps


def _find_grace(plan: Plan, period: int, took: int) -> int:
    if not plan.grace:
        return max(period // 10, LEAST_GRACE) + took
    grace = _read_seconds(plan.grace.removesuffix(PLUS_RUN), "grace", 0)
    return grace + (took if plan.grace.endswith(PLUS_RUN) else 0)


def describe_plan(plan: Plan) -> str:
    """`every 1d`, or `0 3 * * * (Europe/Berlin)`."""
    if plan.every:
        return f"every {_tidy_interval(plan.every)}"
    return f"{plan.schedule} ({plan.zone or 'UTC'})" if plan.schedule else ""


def _tidy_interval(typed: str) -> str:
    word = " ".join(typed.lower().split()).removeprefix("@").removeprefix("every ")
    if word in NICKNAMES:
        return NICKNAMES[word][0]
    return f"1 {word}" if word in SECONDS else typed if may_be_months(typed) else word


def _read_seconds(text: str, what: str, least: int) -> int:
    if may_be_months(text):
        raise BadScheduleError(f"the {what} {text!r} can mean minutes or months: write min or month")
    seconds = read_duration(text)
    if seconds is None or (what == "interval" and text.isdecimal()) or not least <= seconds <= LONGEST:
        raise BadScheduleError(f"cannot use the {what} {text!r}: write a duration such as 30m, 6h or 1d")
    return ceil(seconds)


def _next_by_interval(plan: Plan, after: int) -> tuple[int, int]:
    """Time and period. Months follow the calendar, and the day on which the clocks go back has 25 hours."""
    text = _tidy_interval(plan.every)
    period = _read_seconds(text, "interval", 1)
    last = datetime.fromtimestamp(after, _find_zone(plan.zone) or UTC)
    if found := _MONTHS.fullmatch(text):
        years, month = divmod(last.month - 1 + int(found[1]) * (12 if found[2] else 1), 12)
        first = last.replace(year=last.year + years, month=month + 1, day=1)
        return int((first + timedelta(last.day - 1)).timestamp()), period
    by_wall = 0 if period % DAY else int((last + timedelta(seconds=period)).timestamp())
    return max(after + period, by_wall), period


def _next_by_cron(plan: Plan, after: int) -> tuple[int, int]:
    """Time and period. The period is the shorter of the next two gaps, so a weekend does not stretch it."""
    from cronsim import CronSim, CronSimError  # most fleets have no cron schedule

    zone = _find_zone(plan.zone)
    if zone is None:
        raise BadScheduleError(f"unknown time zone {plan.zone!r}: use a name such as Europe/Berlin")
    times, reason = [after], "its day never comes"
    try:
        for moment in CronSim(_tidy_cron(plan.schedule), datetime.fromtimestamp(after, zone)):
            if moment.timestamp() > times[-1]:  # in an hour that repeats, it may name the first pass
                times.append(int(moment.timestamp()))
            if len(times) == 4:
                return times[1], min(times[2] - times[1], times[3] - times[2])
    except CronSimError as error:
        reason = str(error).lower()
    except AssertionError, TypeError, ValueError, OverflowError:  # cronsim does not check all mixtures
        reason = "bad field"
    raise BadScheduleError(
        f"cannot use the schedule {plan.schedule!r} ({reason}): "
        "write five fields as in a crontab, such as '0 3 * * *', a timer's 'Mon..Fri 03:00', or use --every"
    )


def _tidy_cron(typed: str) -> str:
    text = " ".join(typed.lower().split())
    if nickname := NICKNAMES.get(text.removeprefix("@")):
        return nickname[1]
    rest, _, weekdays = _LONG_NAME.sub(r"\1", text).replace("?", "*").rpartition(" ")
    return f"{rest} {_UNTIL_SUNDAY.sub('-7', weekdays)}"


def _find_zone(name: str) -> tzinfo | None:
    if name.upper() in ("", "UTC"):
        return UTC
    if found := _OFFSET.fullmatch(name):
        offset = timedelta(hours=int(found[2]), minutes=int(found[3]))
        return timezone(-offset if found[1] == "-" else offset)
    from zoneinfo import ZoneInfo

    try:
        return ZoneInfo(name)
    except KeyError, ValueError, OSError, TypeError:
        return None

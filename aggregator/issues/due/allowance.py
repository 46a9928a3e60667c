"""The room that the limits on new issues leave, for the repository and for each service.

An issue counts for every service that has reported its error. An error has room while one of its services has.
"""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from aggregator.base import limits
from aggregator.base.reason import Reason
from aggregator.base.times import DAY, HOUR
from aggregator.issues.task import Caps

CRITICAL = limits.SEVERITIES.index("critical")


class Created(NamedTuple):
    """An issue that counts towards the limits."""

    age: float  # seconds
    services: Collection[str]  # empty if its error is unknown


def why_no_room(
    caps: Caps, created: Sequence[Created], severity: int, services: Collection[str]
) -> Reason | None:
    """None: an error of these services may get an issue now. A critical error never waits for a share."""
    if _is_reached(caps.for_severity(severity), created):
        return Reason.CAP_REACHED
    if severity == CRITICAL or not services:
        return None
    by_service = ([each for each in created if service in each.services] for service in services)
    return Reason.SHARE_REACHED if all(_is_reached(caps.share, own) for own in by_service) else None


def name_limit(caps: Caps, created: Sequence[Created], severity: int, services: Collection[str]) -> str:
    """The limit that leaves such an error no room. If both are reached, it is the daily one, which lasts longer."""
    today = [each for each in created if each.age < DAY]
    if why_no_room(caps, created, severity, services) is Reason.SHARE_REACHED:
        fewest = min(sum(service in each.services for each in today) for service in services)
        share = caps.share
        return f"{share.day:,} a day" if fewest >= share.day else f"{share.hour:,} an hour"
    limit = caps.for_severity(severity)
    if len(today) >= limit.day:
        most, whole, period = limit.day, caps.day, "a day"
    else:
        most, whole, period = limit.hour, caps.hour, "an hour"
    reserve = f", plus {whole - most:,} for critical errors" if whole > most else ""
    return f"{most:,} {period}{reserve}"


def _is_reached(caps: Caps, created: Sequence[Created]) -> bool:
    last_hour = sum(each.age < HOUR for each in created)
    return last_hour >= caps.hour or sum(each.age < DAY for each in created) >= caps.day

"""What a run of a scheduled job tells the fleet."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Annotated, Literal

import msgspec

Name = Annotated[str, msgspec.Meta(max_length=128)]
Seconds = Annotated[int, msgspec.Meta(ge=0, lt=2**37)]


class CheckIn(msgspec.Struct, frozen=True, omit_defaults=True):
    """A repeated or late check-in does no harm. One without `every` and `schedule` keeps what the fleet expects."""

    service: Name
    name: Name
    environment: Name
    result: Literal["started", "ok", "failed"]  # only Sentry SDKs send `started`
    at: Seconds  # Unix time; the node that received it has clamped it to its own clock
    seconds: Seconds = 0  # that the run took
    every: Name = ""  # as typed, such as `1d`, `90m`, `1h30m` or `2 month`
    schedule: Name = ""  # as in a crontab
    zone: Name = ""  # of the schedule, such as `Europe/Berlin` or `+05:30`; empty: UTC
    grace: Name = ""  # typed like `every`; empty: the default
    machine: Name = ""  # host name

    @property
    def job(self) -> tuple[str, str, str]:
        return self.service, self.name, self.environment


RecordCheckIns = Callable[[Sequence[CheckIn]], Awaitable[None]]  # they are on disk when it returns

"""Resolves and mutes errors for an agent. Strangers write error text, so this bounds what a misled agent can hide."""

import math
import threading
import time
from datetime import datetime

from aggregator.base.text import plural
from aggregator.base.times import HOUR
from node.api.client import Client, Refused
from node.api.rate_limit import SlidingLimit
from node.api.schemas.decisions import DecisionRequest, Ruled
from node.api.schemas.errors import Detail
from node.cli.agent_tools.releases import has_recently_failed_in_newest_release
from node.cli.command import Cli
from node.cli.triage.decisions import write_answer

_USER = "a coding agent"
_MUTE_HOURS = 168
_CHANGES = 10  # in an hour


class Changes:
    """The changes of all agents of one server. Its methods raise `Refused` and `Unreachable`."""

    def __init__(self, cli: Cli) -> None:
        self._cli = cli
        self._limit = SlidingLimit(_CHANGES, HOUR)
        self._lock = threading.Lock()  # Calls run in threads, and must not pass the same check together.

    @property
    def _node(self) -> Client:
        return Client(self._cli.node.socket, _USER)

    def resolve(self, name: str) -> str:
        with self._lock:
            detail = self._node.show(name, brief=True)
            if self._would_hide(detail):
                raise Refused(
                    "this error has occurred within the last hour in the newest release of its service, and that "
                    "release would reopen it only after a week. Deploy the fix first, and check it with "
                    "review_release. If the fleet cannot see the deploy, try again after an hour without the error."
                )
            ruled = self._decide(DecisionRequest(action="resolve", subject=detail.group))
        return write_answer(ruled)

    def mute(self, name: str, hours: int) -> str:
        if not 1 <= hours <= _MUTE_HOURS:
            raise Refused(
                f"`hours` must be from 1 to {_MUTE_HOURS}. For a longer mute, ask the user to run `aggregator mute`."
            )
        with self._lock:
            detail = self._node.show(name, brief=True)
            if detail.mute:
                raise Refused("this error is already muted, and only a person may change its mute.")
            self._decide(
                DecisionRequest(action="mute", subject=detail.group, until="time", seconds=hours * HOUR)
            )
        return (
            f"{detail.group} is muted for {plural(hours, 'hour')}, and is still counted.\n"
            f"To undo this: aggregator unmute {detail.group}"
        )

    def _would_hide(self, detail: Detail) -> bool:
        if any(row.resolved for row in detail.errors):  # Nothing will change.
            return False
        outage = next((row.outage for row in detail.errors if row.outage), detail.group)
        if outage != detail.group:  # To resolve one error of an outage resolves them all.
            detail = self._node.show(outage, brief=True)
        times = (datetime.fromisoformat(row.last_seen).timestamp() for row in detail.errors)
        is_recent = max(times, default=0.0) > time.time() - HOUR
        return is_recent and has_recently_failed_in_newest_release(self._node, detail)

    def _decide(self, request: DecisionRequest) -> Ruled:
        if seconds := self._limit.seconds_to_wait(time.monotonic()):
            raise Refused(
                f"agents may change only {_CHANGES} errors an hour. Ask the user to change the others, "
                f"or try again in {plural(math.ceil(seconds / 60), 'minute')}."
            )
        ruled = self._node.decide(request)
        if ruled.decisions:
            self._limit.record(time.monotonic())
        return ruled

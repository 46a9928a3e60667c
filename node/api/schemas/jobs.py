"""Scheduled jobs on the control socket. Times are RFC 3339."""

from typing import Literal

import msgspec


class JobRow(msgspec.Struct, frozen=True, kw_only=True):
    name: str
    service: str
    environment: str
    group: str  # the name of the error that a miss counts under
    state: Literal["late", "unwatched", "due", "on time"]  # due: within its grace
    schedule: str
    problem: str  # with its latest schedule; an earlier one may still hold
    last_run: str | None  # its end
    result: Literal["ok", "failed", "started"]
    seconds: int
    machine: str
    next_run: str | None
    deadline: str | None
    counted: bool  # whether it is late, and that is an error already
    muted: bool
    # A job with missing machines has a second row, which names them, as in `web2 and web3`.
    missing: str = ""
    # If the last run has failed, this names the error that was reported at the time of that run.
    error: str = ""


class JobList(msgspec.Struct, frozen=True):
    jobs: list[JobRow]  # the late ones first
    warning: str = ""


class JobRemoval(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    name: str  # of the job, or the start of its error's name
    service: str | None = None
    environment: str | None = None
    machine: str | None = None  # Only this machine is no longer expected to run the job.

"""Reads the announcements of test programs, as a node does."""

import trio

from node.clock import SystemClock
from node.ingest.run_files import RunFiles


def list_programs(folder):
    """Return what a node that has just started finds in the spool of `folder`."""
    return trio.run(RunFiles([folder / "spool"], SystemClock()).list_programs)


def list_running(folder):
    """Return the service, environment and release of each running program."""
    return sorted(each[:3] for each in list_programs(folder) if each.is_running)

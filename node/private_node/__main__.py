"""`python -m node.private_node DIRECTORY DESCRIPTOR` runs a private node on the socket that `exec` has bound.

This file needs only the standard library, so the job's errors reach the ordinary spool even if the node cannot run.
"""

import os
import select
import shutil
import signal
import socket
import sys
from pathlib import Path
from typing import Any

from aggregator.client.private_node.directory import IN_USE
from aggregator.reporters.exec.relay import print_line
from aggregator.reporters.private_node.invitation import CannotStart
from aggregator.reporters.private_node.leftovers import CHECK_SECONDS, Leftovers
from aggregator.reporters.private_node.process import MISSING_EXTRA

# structlog loads these packages if the job's environment has them. They would only take memory from the job.
UNWANTED_MODULES: dict[str, Any] = dict.fromkeys(("greenlet", "rich", "twisted"))


def _main(directory: Path, listener: socket.socket) -> None:
    # All signals stay blocked except this one, with which the node interrupts its own system calls.
    signal.signal(signal.SIGALRM, signal.SIG_IGN)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGALRM])
    sys.modules.update(UNWANTED_MODULES)
    leftovers = Leftovers(str(directory), listener)
    try:
        from node.private_node.life import run_node

        run_node(directory, listener, leftovers)
    except Exception as error:
        print_line(_explain(error))
        (directory / IN_USE).touch()
        while sys.stdin not in select.select([sys.stdin, listener], [], [], CHECK_SECONDS)[0]:
            leftovers.take_reports()
    leftovers.finish()
    shutil.rmtree(directory, ignore_errors=True)


def _explain(error: BaseException) -> str:
    while inner := getattr(error, "exceptions", None):
        error = inner[0]
    if isinstance(error, ImportError):
        return f"{error}; {MISSING_EXTRA}"
    if isinstance(error, CannotStart):
        return f"this job cannot join the fleet: {error}"
    return f"this job's node has failed: {type(error).__name__}: {' '.join(str(error).split())}"


if __name__ == "__main__":
    try:
        _main(Path(sys.argv[1]), socket.socket(fileno=int(sys.argv[2])))
    except OSError as problem:  # The job may have filled or emptied its temporary directory.
        print_line(_explain(problem))
    os._exit(0)  # The job waits, and Python would take a tenth of a second to unload its modules.

"""`python -m node`: run the node until SIGTERM or SIGINT. SIGHUP reloads the settings, as `aggregator reload` does."""

import argparse
import contextlib
import os
import resource
import signal
import sys
from pathlib import Path
from typing import cast

import trio

from node import app
from node.clock import SystemClock, YieldToThreads
from node.cluster import NetworkError
from node.config import ConfigError, Loaded, SetupError, load
from node.ingest.sockets import Passed
from node.ops import logs
from node.ops.messages import wrap_message
from node.ops.systemd import Manager, manager_in, passed_in
from node.store import StoreError

PROBLEM = 1
WRONG_SETTINGS = 2
BUG = 70  # EX_SOFTWARE of sysexits.h; Python's own would be 1
OPEN_FILES = 8_192  # as in the unit for systemd


def main(arguments: list[str] | None = None) -> int:
    """Exit status: 0 it was stopped, 1 it cannot run, 2 the settings are wrong, 70 a bug."""
    parser = argparse.ArgumentParser(
        prog="python -m node", description="Run the node in the foreground."
    )
    parser.add_argument(
        "--config", type=Path, help="configuration file (default: the standard locations)"
    )
    given = parser.parse_args(arguments)
    try:
        loaded = load(given.config, os.environ)
    except ConfigError as error:
        print_error(error)
        return WRONG_SETTINGS
    logs.configure(loaded.config.log.level, loaded.config.log.format, SystemClock())
    for warning in loaded.warnings:
        logs.log.warning("settings", reason=warning)
    raise_file_limit()
    # While a thread computes, the event loop waits this long after each of its system calls.
    sys.setswitchinterval(0.001)
    status = 0
    try:
        manager = manager_in(os.environ, os.getpid())
        passed = passed_in(os.environ, os.getpid())
        trio.run(run_until_signal, loaded, passed, manager, instruments=[YieldToThreads()])
    except* (StoreError, SetupError, NetworkError) as errors:
        for error in flatten(errors):
            print_error(error)
        status = PROBLEM
    except* Exception as errors:
        logs.log.critical("the node failed: report this as a bug", exc_info=errors)
        status = BUG
    return status


def raise_file_limit() -> None:
    """A shell usually allows 1,024 open files, and the connections of one user could take all of them."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(OPEN_FILES, hard)), hard))


def print_error(error: BaseException) -> None:
    with contextlib.suppress(OSError, AttributeError):  # standard error may be closed
        print(wrap_message(str(error)), file=sys.stderr, flush=True)


def flatten(error: BaseException) -> list[BaseException]:
    """The errors in a group, however deep they are."""
    if not isinstance(error, BaseExceptionGroup):
        return [error]
    group = cast("BaseExceptionGroup[BaseException]", error)
    return [leaf for each in group.exceptions for leaf in flatten(each)]


async def run_until_signal(loaded: Loaded, passed: Passed, manager: Manager) -> None:
    stop = trio.Event()
    # one that waits will read the newest settings
    send_reload, reloads = trio.open_memory_channel[None](1)
    async with trio.open_nursery() as nursery:
        await nursery.start(handle_signals, stop, send_reload)
        await app.run(loaded, stop, reloads=reloads, passed=passed, manager=manager)
        nursery.cancel_scope.cancel()


async def handle_signals(
    stop: trio.Event,
    send_reload: trio.MemorySendChannel[None],
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
) -> None:
    with trio.open_signal_receiver(signal.SIGTERM, signal.SIGINT, signal.SIGHUP) as signals:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])  # `aggregator node` holds it back
        task_status.started()
        async for number in signals:
            if number != signal.SIGHUP:
                stop.set()
                continue
            with contextlib.suppress(trio.WouldBlock):
                send_reload.send_nowait(None)


if __name__ == "__main__":
    sys.exit(main())

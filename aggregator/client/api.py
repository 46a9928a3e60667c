"""The public calls and the one client of this process.

None of them raises an `Exception`, whatever its arguments are, and only `flush` waits for the node's answer. Without
`install()`, or with `AGGREGATOR_DISABLED=1`, they do nothing.
"""

from __future__ import annotations

import contextlib
import functools
import os
import sys

from aggregator.client.authors.formats import note_installer
from aggregator.client.logs import Scope
from aggregator.client.settings import NO, Settings, read_word

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from aggregator.client.client import Client
    from aggregator.client.settings import Hook, OnAbsent
    from aggregator.records.record import Severity

_client: Client | None = None


def disabled() -> bool:
    """Whether `AGGREGATOR_DISABLED` turns this library off."""
    return read_word(os.environ.get("AGGREGATOR_DISABLED", "")) not in ("", *NO)


def installed() -> Client | None:
    """The client of this process, if there is one."""
    return _client


def install(
    service: str | None = None,
    release: str | None = None,
    environment: str | None = None,
    *,
    socket: str | None = None,
    spool: str | None = None,
    on_absent: OnAbsent | None = None,
    log_lines: int | None = None,
    stack_trace: bool | None = None,
    with_variables: bool = False,
    env_allow: Iterable[str] | None = None,
    host: str | None = None,
    hooks: Iterable[Hook] | None = None,
    enabled: bool = True,
    tags: Mapping[str, object] | None = None,
    ignore: Iterable[type[BaseException] | str] | None = None,
    own_code: Iterable[str] | None = None,
    source_lines: bool | None = None,
) -> None:
    """Report uncaught exceptions, logged errors, and errors that a framework catches.

    A second call changes the settings.

    The variables `AGGREGATOR_SERVICE`, `_RELEASE`, `_ENVIRONMENT`, `_SOCKET`, `_SPOOL`, `_ON_ABSENT`, `_LOG_LINES`,
    `_STACK_TRACE`, `_SOURCE_LINES`, `_HOST`, `_IGNORE` and `_OWN_CODE` supply the arguments that you omit.

    service, release   the name of the program (default: its file name) and its version
    environment        where it runs, such as "production" or "staging"
    tags               tags for all errors, such as {"gpu": "A100"}; `AGGREGATOR_TAGS=gpu=A100,zone=north` adds more
    ignore             exception classes or their names, such as [TimeoutError, "shop.OutOfStock"], that are never
                       reported; this includes their subclasses. "logger:urllib3" ignores the errors that this
                       logger and its children log
    own_code           installed packages or distributions that are your own code, such as ["shop"]; you need not
                       name the package that makes this call, or those that pip, uv or Poetry has installed from
                       a directory
    socket, spool      the node's socket; the directory that stores errors while no node runs
    on_absent          what to do while no node runs: "spool" (default), or "drop", which keeps 1 MiB in memory and
                       nothing on disk
    log_lines          number of recent log lines to send with an error; default 100, at most 1,000
    stack_trace        False: no frames leave the process
    source_lines       False: do not send the three lines before and after the failing line of your own function
    with_variables     True: also send your own functions' local variables, without secrets. Issues omit them.
                       If the program is installed like a library, this applies to the innermost three frames
    env_allow          names of environment variables that may be sent; variables that look like secrets are never sent
    host               a name to send instead of the host name; "pseudonym" generates a stable name
    hooks              which of "main", "threads", "unraisable", "logging", "printed", "wait"; default all.
                       Frameworks need "logging". "printed" reports what `traceback` prints to standard error.
                       With "wait", a thread that logs an error waits until the socket or the spool has it,
                       and so does a worker of `multiprocessing.Pool` that calls `capture` or `report`.
                       "threads" includes the failed tasks of an executor whose futures nobody reads.
                       "asyncio" is the part of "logging" that reports failed tasks which nobody awaits
    enabled            False: the call does nothing
    """
    global _client
    arguments = dict(locals())
    if not enabled or disabled():
        return
    # Temporal imports a workflow's module again for each run. The process has made this call outside the sandbox.
    if getattr(sys.modules, "maybe_current", None) is not None:
        return
    if sys.platform == "win32" or os.name == "nt":
        _explain_windows()
        return
    try:
        settings = Settings(**arguments)
        if _client is None:
            # A disabled library does not pay for this import.
            from aggregator.client.hosts.startup import start_client

            _client = start_client(settings)
        # A second call loads no code again, unless it names a new release, as in a reload of gunicorn.
        if settings.release == _client.settings.release:
            settings.installed_at = _client.settings.installed_at
        _client.configure(settings)
        note_installer(install)
    except Exception as error:  # the program must start without us
        sys.stderr.write(
            f"error-aggregator: install() failed, so nothing is reported: {type(error).__name__}: {error}\n"
        )


@functools.cache  # once
def _explain_windows() -> None:
    with contextlib.suppress(OSError, ValueError, AttributeError):  # pythonw has no stderr
        sys.stderr.write("error-aggregator: Windows is not supported, so no errors are reported.\n")


def uninstall() -> None:
    """Remove the hooks, hand over all errors that are held, and forget the client."""
    global _client
    client, _client = _client, None
    if client is not None:
        client.remove()


def capture(
    exc: BaseException | None = None,
    *,
    context: Mapping[str, object] | None = None,
    severity: Severity | None = None,
    fingerprint: Sequence[str] | None = None,
    service: str | None = None,
    release: str | None = None,
    user: object = None,
    handled: bool = True,
    logs: Sequence[str] | None = None,
) -> str:
    """Report `exc`, or the exception that is being handled. Returns the id of its record, or "" if it was dropped.

    `context` is added to the information about the process. `fingerprint` replaces the default grouping, and
    `{{ default }}` in a fingerprint stands for that grouping. `user` is the id of the affected person; only a hash of
    it is sent. `logs` replaces the last log lines; `logs=[]` sends no lines.

    An exception counts once, even if it is also logged or ends the program. It counts again only if the program reports
    it again at the same place, as in a loop, or as many requests do that await one failed task. Any other repeated
    call returns the same id.

    While a node runs, the first 1,000 errors of a place in 15 minutes each get a record with its own id.
    After that, the repeats of an error share one record for a second, even if values in their messages differ.
    The record keeps the message, tags, context and log lines of the first occurrence, and its id is returned.
    An occurrence that may raise the estimate of affected users still gets its own record.
    """
    client = _client
    if client is None:
        return ""
    record_id = client.capture(
        exc if exc is not None else sys.exc_info()[1],
        explicit=True,
        context=context,
        severity=severity,
        fingerprint=fingerprint,
        service=service,
        release=release,
        user=user,
        handled=handled,
        logs=logs,
    )
    client.hand_over_in_daemon()
    return record_id


def report(
    message: str,
    *,
    type: str | None = None,
    severity: Severity | None = None,
    count: int = 1,
    context: Mapping[str, object] | None = None,
    fingerprint: Sequence[str] | None = None,
    service: str | None = None,
    release: str | None = None,
    logs: Sequence[str] | None = None,
) -> str:
    """Report an error that is not an exception, and that occurred `count` (1 to 1,000,000) times. Returns its id.

    In a burst, calls from the same line of the program are combined, as exceptions are.
    """
    client = _client
    if client is None:
        return ""
    record_id = client.report(
        message,
        type,
        count,
        context=context,
        severity=severity,
        fingerprint=fingerprint,
        service=service,
        release=release,
        logs=logs,
    )
    client.hand_over_in_daemon()
    return record_id


def scope(*, user: object = None, **tags: object) -> Scope:
    """Give one job its own log lines and tags: `with aggregator.scope(order=17): …`. It is also a decorator.

    An error in the block carries these lines and tags, even if it is caught and logged outside the block. Tags do not
    affect grouping. A nested scope also has the tags of the outer scope. A scope covers the tasks that it starts, and
    work in a `ThreadPoolExecutor`.

    `user` is the id of the person whom the job serves. As in `capture`, only a hash of it is sent, and it is not a tag.
    A scope with a user begins with the earlier lines of the request, task or scope around it.
    """
    return Scope(tags, user)


def flush(timeout: float = 2.0) -> bool:
    """Wait at most `timeout` seconds until the node has counted all errors that were captured before this call.

    Errors that the node has not accepted by then are written to the spool, which may take a second more.

    Returns True if every error captured before this call is counted by the node or is in the spool, and no error was
    dropped or refused since the last flush. Returns False if some errors were lost (`statistics()` says how many and
    why), or if they are only in the memory of this process, which keeps trying to send them.
    """
    client = _client
    try:
        return client is None or client.worker.flush(timeout)
    except Exception:
        return False


def statistics() -> dict[str, int | dict[str, int]]:
    """Return how many errors this process captured, sent and wrote to the spool, and how many the node acknowledged.

    `refused` (by the node) and `dropped` (by this library) are counted by reason. Each occurrence of an error counts.
    The reason "hook failed" means that the library itself raised an exception while it was taking an error.
    """
    client = _client
    return {} if client is None else client.worker.counters.as_dict()

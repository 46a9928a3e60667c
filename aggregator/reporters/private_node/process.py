"""Starts and stops the private node of `exec`.

`exec` binds the socket before the command starts, and passes it to the node. A scheduler sends its signals to every
process of a job, so the node has all signals blocked. Instead, it stops when its standard input has data or is closed.
That also happens if `exec` is killed.
"""

from __future__ import annotations

import contextlib
import os
import select
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Generator

from aggregator.client.access import may_create
from aggregator.client.connection import JsonLines, connect
from aggregator.client.exit_status import list_temporary_directories
from aggregator.client.private_node.directory import IN_USE, INVITATION, SOCKET, SPOOL, is_private_socket
from aggregator.client.settings import NO, Settings, read_word, socket_paths, spool_directory
from aggregator.reporters.exec.relay import ERRORS, print_line
from aggregator.reporters.private_node.extra import has_light_extra
from aggregator.reporters.private_node.invitation import CannotStart, load_invitation, take_variable
from aggregator.reporters.private_node.leftovers import (
    SPOOL_NOTE,
    Leftovers,
    find_earlier_reports,
    list_reports,
)
from aggregator.reporters.private_node.reserve import DiskReserve

# Both limits count from the end of the command. They leave `exec` time to end within 15 seconds.
DELIVERY_SECONDS = 12.5
KILL_SECONDS = 14.0
PATH_BYTES = 95  # The node refuses longer paths for its other sockets.
MISSING_EXTRA = (
    "this job's node needs the extra [light]: "
    "install `exec` apart from the job's packages, with `pipx install 'error-aggregator[light] @ git+URL'`"
)


def start_private_node() -> PrivateNode | None:
    """Return None if the job needs no private node, or cannot have one."""
    _forget_other_job()
    value, settings = take_variable(), Settings()
    if read_word(os.environ.get("AGGREGATOR_DISABLED", "")) not in ("", *NO):
        return None
    if connection := connect(socket_paths(settings), JsonLines()):
        connection.close()
        return None
    try:
        invitation = load_invitation(value)
        if not has_light_extra():
            raise CannotStart(MISSING_EXTRA)
        with _reserve_standard_streams():
            return PrivateNode(invitation)
    except (CannotStart, OSError) as error:
        problem = f"cannot start this job's node ({error})" if isinstance(error, OSError) else error
        spool = spool_directory(settings)
        is_spooled = settings.on_absent != "drop" and may_create(spool)
        fate = f"go to {spool}. {SPOOL_NOTE}" if is_spooled else "are lost"
        print_line(f"{problem}. The job runs, but its errors {fate}")
        return None


def _forget_other_job() -> None:
    """A job that another job has submitted inherits its socket, but outlives its node. Their sessions differ."""
    inherited = os.environ.get("AGGREGATOR_SOCKET", "")
    if is_private_socket(inherited) and _directory_prefix() not in inherited:
        del os.environ["AGGREGATOR_SOCKET"]


def _directory_prefix() -> str:
    return f"aggregator-{os.getsid(0)}-"


class PrivateNode:
    """Until `stop`, this process and its children report to the node. Raises `CannotStart` or `OSError`."""

    def __init__(self, invitation: bytes) -> None:
        self._environment = dict(os.environ)
        self._directory, self._listener = _make_directory(invitation)
        # The caller releases this reserve before it reports how the command ended.
        self.reserve = DiskReserve(self._directory)
        try:
            self._process = self._spawn()
        except OSError:
            self._remove()
            raise
        os.environ["AGGREGATOR_SOCKET"] = os.path.join(self._directory, SOCKET)

    def stop(self, ended_at: float) -> None:
        """Let the node deliver. The command has ended at `ended_at`, in monotonic seconds."""
        del os.environ["AGGREGATOR_SOCKET"]
        os.environ.update(self._environment)
        try:
            if self._may_have_reports():
                self._deliver(ended_at)
        except Exception as error:  # The exit status of the command matters more.
            print_line(f"this job's node has failed, so errors may be undelivered: {error}")
        self._kill()
        self._remove()

    def _may_have_reports(self) -> bool:
        """The node creates its mark before it accepts a connection or reads the spool, so the mark is checked last."""
        return bool(
            select.select([self._listener], [], [], 0)[0]
            or list_reports(os.path.join(self._directory, SPOOL))
            or any(find_earlier_reports(Settings()))
            or os.path.exists(os.path.join(self._directory, IN_USE))
        )

    def _deliver(self, ended_at: float) -> None:
        if self._process.poll() is None or self._restart():
            with contextlib.suppress(subprocess.TimeoutExpired):
                deadline = str(ended_at + DELIVERY_SECONDS).encode()
                self._process.communicate(deadline, ended_at + KILL_SECONDS - time.monotonic())
        self._kill()
        if os.path.exists(os.path.join(self._directory, SOCKET)):  # A node that finishes removes it.
            print_line("this job's node did not finish, so errors may be undelivered")
            Leftovers(self._directory, self._listener).finish()

    def _restart(self) -> bool:
        """The node was killed, but its errors are on disk. Return False if it cannot start, as after a deploy."""
        self._kill()
        if not os.path.exists(__file__):
            return False
        with contextlib.suppress(OSError), _reserve_standard_streams():
            self._process = self._spawn()
            return True
        return False

    def _spawn(self) -> subprocess.Popen[bytes]:
        descriptor = self._listener.fileno()
        variables = {
            "PYTHONPATH": os.pathsep.join(
                sys.path
            ),  # In this order, the job's modules do not hide ours.
            "MALLOC_ARENA_MAX": "1",  # The node's threads take less memory if they share one heap.
        }
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        try:
            return subprocess.Popen(  # noqa: S603
                [sys.executable, "-P", "-m", "node.private_node", self._directory, str(descriptor)],
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=ERRORS,
                pass_fds=[descriptor],
                env=self._environment | variables,
                start_new_session=True,
            )
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def _kill(self) -> None:
        with contextlib.suppress(BrokenPipeError), self._process:
            self._process.kill()

    def _remove(self) -> None:
        self.reserve.release()
        self._listener.close()
        shutil.rmtree(self._directory, ignore_errors=True)


def _make_directory(invitation: bytes) -> tuple[str, socket.socket]:
    """Return a new private directory, and the socket that listens in it. Raises `CannotStart`."""
    reason = ""
    for parent in list_temporary_directories():
        directory = os.path.abspath(os.path.join(parent, _directory_prefix() + os.urandom(6).hex()))
        if len(os.fsencode(os.path.join(directory, SOCKET))) > PATH_BYTES:
            continue
        try:
            return directory, _fill_directory(directory, invitation)
        except OSError as error:
            reason = reason or f"{parent}: {error.strerror}"
    raise CannotStart(
        f"this job's node needs a temporary directory ({reason}): set TMPDIR to a writable one"
    )


def _fill_directory(directory: str, invitation: bytes) -> socket.socket:
    os.mkdir(directory, 0o700)
    with contextlib.ExitStack() as undo:
        undo.callback(shutil.rmtree, directory, ignore_errors=True)
        os.mkdir(os.path.join(directory, SPOOL), 0o700)
        with open(os.path.join(directory, INVITATION), "wb") as file:
            os.fchmod(file.fileno(), 0o600)
            file.write(invitation)
        listener = undo.enter_context(socket.socket(socket.AF_UNIX))
        listener.bind(os.path.join(directory, SOCKET))
        os.chmod(
            listener.getsockname(), 0o660
        )  # `doctor` expects this mode. The directory keeps others out.
        listener.listen(socket.SOMAXCONN)
        undo.pop_all()
    return listener


@contextlib.contextmanager
def _reserve_standard_streams() -> Generator[None]:
    """A new descriptor must not take the number of a standard stream that is closed."""
    with contextlib.ExitStack() as stack:
        for _ in range(3):
            stack.callback(os.close, os.open(os.devnull, os.O_RDWR))
        yield

"""A program prints or logs a traceback, and exits. The library has reported it, so `exec` and `units` must not.

`reported` does that for a crash by its exit status. Here the library does not know the status, or whether the exception
is why the program ends. So it names its last exceptions, and the supervisor compares them with the output.
"""

from __future__ import annotations

import contextlib
import os
from collections import deque

from aggregator.client.reported import BY_SIGNAL

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container

    from aggregator.output.failure import Failure

SHOWN = "AGGREGATOR_SHOWN"  # names a file for `aggregator exec`
KEPT = 8  # exceptions of a process
MESSAGE_CHARS = 80
FILE_BYTES = 4_096  # all processes of a command share the file; then it begins again
SIGNALS = 32
FINAL = "!"  # after a name: the program exits because of this exception


class ShownExceptions:
    """The last exceptions that this process has both shown and reported."""

    def __init__(self) -> None:
        self._last = deque[tuple[str, str, bool]](maxlen=KEPT)

    def add(self, type: str, message: str, is_final: bool) -> None:
        self._last.append((type, message, is_final))

    def tell_supervisor(self) -> None:
        """Call it at the end, if all errors have arrived. It names the first and the last line of each message."""
        names = " ".join(
            f"{_name(type, text)}{FINAL * is_final} {_name('', (text.splitlines() or [''])[-1])}"
            for type, text, is_final in list(self._last)
        )
        self._last.clear()
        if names and (invocation := os.environ.get("INVOCATION_ID", "")).isalnum():
            with contextlib.suppress(OSError, ImportError):
                from aggregator.client.journal import note_reported

                note_reported(invocation, names)
        if names and (path := os.environ.get(SHOWN)):
            with contextlib.suppress(OSError), open(path, "a", opener=_open_privately) as file:
                if file.tell() > FILE_BYTES:
                    file.truncate(0)
                file.write(f"{names} ")


def take_names(path: str) -> list[str]:
    """Read and remove the file."""
    try:
        with open(path, errors="replace") as file:
            names = file.read(2 * FILE_BYTES).split()
        os.unlink(path)
    except OSError:
        return []
    return names


def leave_out_shown(failure: Failure, names: Container[str], status: int) -> Failure | None:
    """The failure without a traceback that was reported. None if no other reason or signal came after it."""
    from aggregator.output.failure import read_failure
    from aggregator.output.noise import says_problem
    from aggregator.output.traces import find_traces

    trace = failure.trace
    if trace is None:
        return failure
    name = _name(trace.raised.type, trace.raised.message)
    if name not in names and name + FINAL not in names:
        return failure
    if status < 0 or status - BY_SIGNAL in range(1, SIGNALS):
        return failure._replace(reason="", trace=None)
    if name + FINAL in names:
        return None
    logs = [line for line in failure.logs if "HYDRA_FULL_ERROR" not in line]  # advice, not a reason
    ends = [each.numbers[-1] for each in find_traces(logs, is_running=True)]
    ends += [index for index, line in enumerate(logs) if line and _name("", line) in names]
    later = read_failure(logs[max(ends, default=len(logs)) + 1 :])
    return failure._replace(reason=later.reason, trace=None) if says_problem(later.reason) else None


def _name(type: str, message: str) -> str:
    """A hash, because the message may hold a secret."""
    from binascii import crc32

    start = "".join(message.partition("\n")[0].split())[:MESSAGE_CHARS]
    return f"x{crc32((type.rpartition('.')[2] + start).encode(errors='replace')):08x}"


def _open_privately(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_NOFOLLOW, 0o600)

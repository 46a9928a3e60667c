"""A client can pass file descriptors that take long to close. Before Linux 6.16, a socket cannot refuse them."""

import signal
from collections.abc import Callable

ALARMS = 0.0005  # seconds between two


def call_with_alarms[T](call: Callable[[], T], after: float = 0.0) -> T:
    """Call what may close file descriptors that a client passed. From `after` seconds on, no such close takes long.

    Closing a TCP socket with SO_LINGER waits for as long as the client wants, but a signal ends the wait. So this sends
    signals until the call returns. It works only in the main thread, and needs `on_alarm` as handler of SIGALRM.
    """
    before = signal.setitimer(signal.ITIMER_REAL, after + ALARMS, ALARMS)
    try:
        return call()
    finally:
        signal.setitimer(signal.ITIMER_REAL, *before)


def on_alarm(number: int, frame: object) -> None:
    """Do nothing: that the signal arrives is enough."""

"""The pauses of a test that polls another process.

A request to a node costs about 8 ms of CPU time, so ten requests a second cost more than the node's own work. The
pauses therefore grow with the time that the test has waited: a wait of 5 seconds takes 13 requests instead of 50.

    for pause in pauses():
        if is_done():
            break
        time.sleep(pause)
"""

import time

SHORTEST, LONGEST = 0.05, 1.0  # seconds


def pauses(shortest=SHORTEST):
    """Yields seconds to sleep, without an end."""
    began = time.monotonic()
    while True:
        yield max(shortest, min(LONGEST, shortest + (time.monotonic() - began) / 3))


def eventually(look, what, patience, shown=str):
    """Call `look` until it returns a true value, and return that. `shown` adds text to the error of a timeout."""
    end, waits = time.monotonic() + patience, pauses()
    while not (found := look()):
        assert time.monotonic() < end, f"{what}: not in {patience} s\n{shown()}"
        time.sleep(next(waits))
    return found

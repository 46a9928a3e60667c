"""A worker whose jobs all fail: `python -m tests.benchmarks.failing_worker LIBRARY ADDRESS`.

Each line of input is a number of jobs. The worker runs them, and prints their CPU time in all of its threads.
A job logs five lines, fails 20 frames deep with one of five bugs, and calls `logger.exception`.
"""

import logging
import os
import sys
import time
from random import Random
from uuid import UUID

BUGS = (
    (LookupError, "parcel {uuid} is not in the depot"),
    (OSError, "the scanner lost parcel {number}"),
    (PermissionError, "driver '{name}' may not take parcel {number}"),
    (RuntimeError, "the carrier answered HTTP 503 for /parcels/{number}"),
    (ValueError, "the address is empty"),
)
FRAMES = 20
PAUSE_SECONDS = 0.002  # A real worker waits for its next job.
SENTRY_BATCH = 50  # The queue of sentry-sdk drops events unless it is flushed in time.

log = logging.getLogger("depot")


def deliver(bug, values, depth):
    if depth < FRAMES:
        return deliver(bug, values, depth + 1)
    raise bug[0](bug[1].format(**values))


def run_job(bug, random):
    values = {
        "number": random.randrange(1_000, 10**7),
        "name": "".join(random.choices("aeiolmnrt", k=7)),
        "uuid": UUID(int=random.getrandbits(128), version=4),
    }
    for step in ("scanned", "weighed", "sorted", "labelled", "loaded"):
        log.info("%s parcel %d", step, values["number"])
    try:
        deliver(bug, values, 2)
    except Exception:
        log.exception("parcel %d was not delivered", values["number"])


def install(library, address):
    """Return the library's function that waits until all errors are sent."""
    if library == "aggregator":
        import aggregator

        aggregator.install("depot", "1.4", socket=address)
        return aggregator.flush
    if library == "sentry":
        import sentry_sdk
        from sentry_sdk.integrations.logging import LoggingIntegration

        logs = LoggingIntegration(level=None, breadcrumb_level=logging.INFO, event_level=logging.ERROR)
        sentry_sdk.init(address, release="1.4", integrations=[logs], auto_enabling_integrations=False)
        return sentry_sdk.flush
    return lambda _seconds: None


def main(library, address):
    logging.basicConfig(level=logging.INFO, filename=os.devnull)
    flush, random = install(library, address), Random(1)
    for line in sys.stdin:
        began = time.process_time()
        for number in range(int(line)):
            run_job(BUGS[number % len(BUGS)], random)
            time.sleep(PAUSE_SECONDS)
            if library == "sentry" and number % SENTRY_BATCH == 0:
                flush(60)
        flush(60)
        print(time.process_time() - began, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])

"""The demo's worker, which reads jobs such as `invoice 17`. One kind fails, one hangs and one crashes."""

import ctypes
import logging
import resource
import sys
import threading

import aggregator

aggregator.install()
logging.basicConfig(level=logging.INFO)
log = logging.getLogger("worker")
stock_lock = threading.Lock()


def share_postage(order):
    parcels = order % 4
    return 490 / parcels


def reserve_stock(order):
    with stock_lock:
        log.info("reserved the stock of order %s", order)


@aggregator.expect_progress("3s")
def ship_order(order):
    with stock_lock:
        reserve_stock(order)


def render_label(order):
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))  # The demo must leave no core dump.
    return ctypes.string_at(0)


JOBS = {"invoice": share_postage, "ship": ship_order, "label": render_label}

for job, order in map(str.split, sys.stdin):
    with aggregator.scope(job=job):
        log.info("starting the job %s for order %s", job, order)
        try:
            JOBS[job](int(order))
        except Exception:
            log.exception("could not process order %s", order)

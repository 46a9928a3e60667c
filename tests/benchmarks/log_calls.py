"""Measures what the library adds to the cost of a log call: `python -m tests.benchmarks.log_calls`.

A worker without the library and a worker with it take turns. Each logs to /dev/null, 20 frames deep, with a number in
each message. The times are CPU times of all threads.

With the path of another checkout as its argument, it also compares the whole cost of each call with that checkout's.
"""

import subprocess
import sys
from contextlib import ExitStack
from statistics import median

from tests.benchmarks.sdk_port import node_with_port
from tests.fleet.harness import ROOT
from tests.integration.programs import environment

WORKER = """
import logging, os, sys, time
import aggregator, loguru, structlog

aggregator.install("depot", "1.4")
logging.basicConfig(level=logging.INFO, filename=os.devnull)
log, guru = logging.getLogger("depot"), loguru.logger
guru.remove()
guru.add(os.devnull)
structlog.configure(
    processors=[structlog.contextvars.merge_contextvars, structlog.processors.JSONRenderer()],
    logger_factory=structlog.WriteLoggerFactory(open(os.devnull, "w")),
)
structured = structlog.get_logger().bind()
MARKS = {"task": "scan", "depot": "north", "attempt": 2}
JOBS = {"loguru": guru.contextualize, "structlog": structlog.contextvars.bound_contextvars}

def deliver(parcel, depth=20):
    if depth:
        return deliver(parcel, depth - 1)
    raise LookupError(f"parcel {parcel} is not in the depot")

def logging_line(parcel):
    log.info("scanned parcel %d", parcel)

def loguru_line(parcel):
    guru.info("scanned parcel {}", parcel)

def structlog_line(parcel):
    structured.info("scanned parcel", parcel=parcel)

def logged_exception(parcel):
    try:
        deliver(parcel)
    except LookupError:
        log.exception("parcel %d was not delivered", parcel)

def repeat(call, parcels, depth=20):
    if depth:
        return repeat(call, parcels, depth - 1)
    for parcel in parcels:
        call(parcel)

def application(call, parcels, environ, start_response):
    path, user, status = environ["PATH_INFO"], None, 200
    repeat(call, parcels)

for turn, line in enumerate(sys.stdin):
    name, count = line.split()
    parcels = range(turn * 10_000, turn * 10_000 + int(count))
    began = time.process_time()
    if name == "line_in_request":
        application(logging_line, parcels, {"PATH_INFO": "/"}, None)
    elif name.endswith("_in_job"):
        with JOBS[name.partition("_")[0]](**MARKS):
            repeat(globals()[name.removesuffix("_in_job")], parcels)
    else:
        repeat(globals()[name], parcels)
    aggregator.flush(60)
    print((time.process_time() - began) / len(parcels), flush=True)
"""
# These are the calls of one turn. Only the first 1,000 exceptions get a record each, and later ones are folded.
LINES = ("logging_line", "line_in_request", "loguru_line", "structlog_line")
CALLS = dict.fromkeys((*LINES, "loguru_line_in_job", "structlog_line_in_job"), 2_000)
CALLS["logged_exception"] = 20
TURNS = 45


def time_turns(workers, name):
    """Return the seconds of one call for each turn and worker."""
    turns = []
    for turn in range(TURNS):
        times = {}
        for worker in workers if turn % 2 else workers[::-1]:
            print(name, CALLS[name], file=worker.stdin, flush=True)
            times[worker] = float(worker.stdout.readline())
        turns.append([times[worker] for worker in workers])
    return turns


def main():
    with node_with_port() as (node, _), ExitStack() as stack:
        (script := node.directory / "worker.py").write_text(WORKER)

        def start(root=ROOT, **variables):
            variables |= {"PYTHONPATH": str(root), "AGGREGATOR_SOCKET": str(node.socket)}
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
            env = environment(node.directory, **variables)
            return stack.enter_context(subprocess.Popen([sys.executable, script], env=env, **pipes))

        workers = [start(AGGREGATOR_DISABLED="1"), start(), *map(start, sys.argv[1:])]
        added = {}
        for name in CALLS:
            turns = time_turns(workers, name)
            added[name] = median(with_library - bare for bare, with_library, *_ in turns)
            print(f"{name}: the library adds {added[name] * 1e6:.1f} µs")
            if sys.argv[1:]:
                print(f"  this checkout / the other: {median(each[1] / each[2] for each in turns):.3f}")
        print(f"added to loguru / added to logging: {added['loguru_line'] / added['logging_line']:.2f}")


if __name__ == "__main__":
    main()

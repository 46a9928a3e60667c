"""Measures the cost of the client for a program, as JSON: `python -m tests.benchmarks.client_capture`.

It captures an error with 20 frames while the node runs, is missing or hangs. It also measures the import and the
installation, and the ratio to a minimum, which only walks the same traceback into a list. Most errors of a burst
are repeats, so it measures new errors apart. At last it measures requests of Flask with and without the library.
"""

import compileall
import json
import statistics
import subprocess
import sys
import tempfile
import time
import timeit
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

import aggregator
from aggregator.client import api
from tests.integration.fake_node import FakeNode

FRAMES = 20
ROUNDS = 3_000
PAUSE_EVERY = 50  # captures; then the sender can catch up, because real errors come with pauses
RUNS = 15  # interpreter starts for each import time
BASE = "import logging, socket, threading, json"


def failing(frames: int, order: int = 4711) -> ValueError:
    def descend(left: int) -> None:
        if left == 1:
            raise ValueError(f"order {order} of customer 8 is not there")
        descend(left - 1)

    try:
        descend(frames - 1)
    except ValueError as exc:
        return exc
    raise AssertionError


def timed(call: Callable[[BaseException], object], are_new: bool = False) -> dict[str, float]:
    """Microseconds that `call` takes with an exception: median, 99th percentile and maximum."""
    durations: list[float] = []
    for number in range(ROUNDS):
        if number % PAUSE_EVERY == 0:
            time.sleep(0.02)
        exc = failing(FRAMES, number if are_new else 0)  # each one counts once
        start = time.perf_counter_ns()
        call(exc)
        durations.append((time.perf_counter_ns() - start) / 1000)
    durations.sort()
    return {
        "p50_us": durations[len(durations) // 2],
        "p99_us": durations[len(durations) * 99 // 100],
        "max_us": durations[-1],
    }


def walk(exc: BaseException) -> list[Any]:
    """The minimum that a capture must do."""
    frames: list[Any] = []
    node = exc.__traceback__
    while node is not None:
        frames.append((node.tb_frame.f_code, node.tb_lineno))
        node = node.tb_next
    return frames


def capture(folder: Path, node: FakeNode | None, hang: bool) -> dict[str, Any]:
    if node is not None:
        node.manners.hang = hang
    aggregator.install(
        "benchmark", socket=str(folder / "ingest.sock"), spool=str(folder / "spool"), hooks=("logging",)
    )
    result: dict[str, Any] = timed(aggregator.capture)
    result["new errors"] = timed(aggregator.capture, are_new=True)
    aggregator.flush(5)
    result["statistics"] = aggregator.statistics()
    api.uninstall()
    return result


def time_requests() -> dict[str, float]:
    """The median microseconds of a request that succeeds. Both cases take turns, because the load changes."""
    import flask  # not earlier: it makes each capture look for a request

    app = flask.Flask("shop")
    app.add_url_rule("/", "home", lambda: "fine")
    browser = app.test_client()
    durations: dict[str, list[float]] = {"without the library": [], "with the library": []}
    for _ in range(RUNS):
        for name, found in durations.items():
            aggregator.install(enabled=name == "with the library")
            found += timeit.repeat(lambda: browser.get("/"), number=1, repeat=200)
            api.uninstall()
    return {name: statistics.median(found) * 1e6 for name, found in durations.items()}


def started(code: str, before: str = "pass") -> float:
    """The median time in milliseconds that `code` takes in a new interpreter."""
    timing = f"{before}; import time; start = time.perf_counter(); {code}; print((time.perf_counter() - start) * 1e3)"

    def once() -> float:
        done = subprocess.run([sys.executable, "-c", timing], capture_output=True, text=True, check=True)
        return float(done.stdout)

    return statistics.median(once() for _ in range(RUNS))


def compare_start() -> dict[str, float]:
    """Measure the start of both libraries in a new interpreter, including their imports."""
    sentry = "import sentry_sdk; sentry_sdk.init('http://key@127.0.0.1:9/1', auto_enabling_integrations=False)"
    ours, theirs = started("import aggregator; aggregator.install()"), started(sentry)
    return {"install()": ours, "sentry_sdk.init()": theirs, "ratio": ours / theirs}


def main() -> None:
    result: dict[str, Any] = {
        "frames": len(walk(failing(FRAMES))),
        "walk": timed(walk),
        "traceback.format_exception": timed(traceback.format_exception),
    }
    for name in ("up", "absent", "hung"):
        with tempfile.TemporaryDirectory() as folder, FakeNode(Path(folder) / "ingest.sock") as node:
            if name == "absent":
                node.stop()
            result[name] = capture(Path(folder), node, name == "hung")
            result[name]["ratio_to_walk_p50"] = result[name]["p50_us"] / result["walk"]["p50_us"]
    result["flask_request_us"] = time_requests()
    compileall.compile_dir(Path(aggregator.__file__).parent, quiet=1)  # as pip does
    result["import_ms"] = {
        "nothing": started("pass"),
        "import aggregator": started("import aggregator"),
        BASE: started(BASE),
        "install() beyond that": started("import aggregator; aggregator.install()", BASE),
    }
    result["start_ms"] = compare_start()
    json.dump(result, sys.stdout, indent=2)
    print()


if __name__ == "__main__":
    main()

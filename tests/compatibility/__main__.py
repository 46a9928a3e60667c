"""Runs all situations, or those whose title contains a word: `python -m tests.compatibility [WORD]`.

Each program runs with this library, with sentry-sdk 2.x and with the newest sentry-sdk, and the errors that arrive are
counted. `results.md` gets the new rows.
"""

import os
import shlex
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path

import msgspec

from aggregator.records.record import ErrorRecord
from aggregator.records.sentry import read_event
from aggregator.signature import sign
from tests.compatibility.sentry_server import SentryServer
from tests.compatibility.situations import SECTIONS, TASKS, WEB, Situation
from tests.integration.fake_node import FakeNode

ROOT = Path(__file__).parents[2]
PROGRAMS = Path(__file__).parent / "programs"
PACKAGES = Path(sys.prefix) / "compatibility"  # `make compatibility` fills it
PAGE = Path(__file__).parent / "results.md"
SECRET = b"4711"  # in the query of a request
SENTRY = ("sentry-2", "sentry-newest")
SECONDS = 60  # until a program that hangs is killed
QUIET_SECONDS = 2  # after the last expected error, further ones would be repeats


def run(situation: Situation, folder: Path, count: Callable[[], int], **variables: str) -> int:
    """Run one program until its end. Returns how many errors have arrived."""
    port = str(free_port())
    command = shlex.split(situation.command.format(port=port))
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(folder),
        "FOLDER": str(folder),
        "PORT": port,
        **({"DEBUG": "1"} if situation.debug else {}),
        **variables,
    }
    with (folder / "output").open("w") as output:
        process = subprocess.Popen(
            [PACKAGES / "bin" / "python", *command], cwd=PROGRAMS, env=environment, stdout=output,
            stderr=subprocess.STDOUT,
        )  # fmt: skip
    try:
        if situation.requests:
            wait(lambda: answers(port, "/"), SECONDS)
            for path in situation.requests:
                answers(port, path)
        if situation.requests or situation.serves:
            wait(lambda: count() >= situation.errors, SECONDS / 3)
            time.sleep(QUIET_SECONDS)
            process.terminate()
        with suppress(subprocess.TimeoutExpired):
            process.wait(SECONDS)
    finally:
        process.kill()
        process.wait()
    # The last error may still be on its way when the program has ended.
    wait(lambda: count() >= situation.errors, QUIET_SECONDS)
    return count()


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


def wait(condition: Callable[[], bool], seconds: float) -> None:
    """Wait for a condition, or give up: the table shows it."""
    end = time.monotonic() + seconds
    while not condition() and time.monotonic() < end:
        time.sleep(0.05)


def answers(port: str, path: str) -> bool:
    try:
        urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=SECONDS)
    except urllib.error.HTTPError:
        return True
    except OSError:
        return False
    return True


def count_with_library(situation: Situation, folder: Path) -> int:
    path = folder / "ingest.sock"
    with FakeNode(path) as node:
        variables = {"AGGREGATOR_SOCKET": str(path), "AGGREGATOR_SPOOL": str(folder / "spool")}
        variables["PYTHONPATH"] = f"{PROGRAMS}:{ROOT}"
        found = run(
            situation, folder, lambda: sum(each.get("count", 1) for each in node.records), **variables
        )
        assert SECRET not in node.bytes, f"{situation.title}: the value of a query was sent"
        types = tuple(sorted(each["type"] for each in node.records))
        assert situation.types in ((), types), f"{situation.title}: the errors are {types}"
        places = tuple(sorted(sign(msgspec.convert(each, ErrorRecord)).where for each in node.records))
        assert situation.places in ((), places), f"{situation.title}: the errors are in {places}"
        if situation in WEB + TASKS:
            check_log_lines(situation, node)
        return found


def check_log_lines(situation: Situation, node: FakeNode) -> None:
    """Each error has the lines of its own request or job, and no others. `programs/reporter.py` logs them."""
    for record in node.records:
        lines = "\n".join(record.get("logs", []))
        own = 1 if record["type"] == "LookupError" else 0
        found = (lines.count("looking for the order"), lines.count("Heron Lane"))
        assert found == (own, 0), f"{situation.title}: wrong log lines:\n{lines}"


def count_with_sentry(situation: Situation, folder: Path, version: str) -> int:
    with SentryServer() as server:
        variables = {"PYTHONPATH": f"{PROGRAMS}:{PACKAGES / version}", "SENTRY_DSN": server.dsn}
        found = run(situation, folder, lambda: len(server.events), **variables)
    if situation.has_same_places:
        names = {each.name: each.where for each in map(sign, map(read_event, server.events))}
        places = Counter(names.values())
        assert places >= Counter(situation.places), (
            f"{situation.title}: {version} has errors in {places}"
        )
    return found


def count(situation: Situation, version: str) -> int:
    """How many errors this library reports, or a version of sentry-sdk."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        if version:
            return count_with_sentry(situation, folder, version)
        found = count_with_library(situation, folder)
        if found != situation.errors:
            print((folder / "output").read_text()[-3_000:], file=sys.stderr)
        return found


def find_version(version: str) -> str:
    (found,) = (PACKAGES / version).glob("sentry_sdk-*.dist-info")
    return found.name.removeprefix("sentry_sdk-").removesuffix(".dist-info")


def main() -> None:
    word = " ".join(sys.argv[1:])
    versions = [find_version(version) for version in SENTRY]
    head = [
        "what goes wrong",
        "errors",
        "this library",
        *(f"sentry-sdk {version}" for version in versions),
        "remark",
    ]
    known = PAGE.read_text().splitlines() if PAGE.exists() else []
    lines: list[str] = []
    failed = False
    pool = ThreadPoolExecutor(3)
    for section, situations in SECTIONS.items():
        lines += ["", f"## {section}", "", f"| {' | '.join(head)} |", "|---" * len(head) + "|"]
        for situation in situations:
            if word not in situation.title:
                lines += [line for line in known if line.startswith(f"| {situation.title} |")]
            else:
                counts = list(pool.map(partial(count, situation), ("", *SENTRY)))
                failed |= counts[0] != situation.errors
                cells = [situation.title, situation.errors, *counts, situation.note]
                lines.append(f"| {' | '.join(map(str, cells))} |")
                print(lines[-1], flush=True)
    PAGE.write_text(HEAD + "\n".join(lines) + "\n")
    sys.exit("the library misses errors, or reports too many" if failed else 0)


HEAD = """\
# Compared with sentry-sdk

Without any settings, `aggregator.install()` reports each error of these small programs once. The tables compare that
with `sentry_sdk.init()`: how many errors occur, and how many each library reports. `make compatibility` counts them
again.

Version 3 of sentry-sdk sends logged errors as log lines, and does not count them as errors.
"""

if __name__ == "__main__":
    main()

"""Programs with real Sentry SDKs report to a real node: `python -m tests.compatibility.sentry`.

Each program raises known errors. Afterwards `aggregator errors --json` must show exactly these.
"""

import os
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

import msgspec

from node.api.schemas.errors import ErrorRow
from tests.compatibility.sentry.callers import check_callers
from tests.compatibility.sentry.javascript import check_dedupe, check_source_maps
from tests.docs.world import World
from tests.fleet.javascript import commands, install

PROGRAMS = Path(__file__).parent
PACKAGES = Path(sys.prefix) / "compatibility"  # `make compatibility` fills it
SECONDS = 120

PYTHON = {
    "ValueError: order <n> has no address in program.deliver": 3,
    "Error: the shop closes early": 1,
    "LookupError: 'cake' has no price in Cart.price": 1,
}
SERVER = {
    "Error: order <n> was not paid in Cart.total": 2,
    "RangeError: order <n> is too heavy in Object.deliver": 2,
    "TypeError: the server has no time in Timeout._onTimeout": 1,
}
TUNNEL = {"Error: the road is closed in tunnel.deliver": 1}
BROWSER = {"TypeError: Cannot read properties of undefined (reading 'name') in page.show": 1}


Program = tuple[Sequence[str], dict[str, str], dict[str, int]]  # command, variables, expected errors


def report(command: Sequence[str], **variables: str) -> dict[str, int]:
    """Run a program with a new node. Returns the errors that the node shows, by title."""
    with tempfile.TemporaryDirectory() as folder, ExitStack() as reserved:
        world = World(Path(folder), reserved)
        with world.node():
            dsn = world.run("aggregator enable --sentry").splitlines()[-1].removeprefix("SENTRY_DSN=")
            environment = {"PATH": os.environ["PATH"], "HOME": folder, "SENTRY_DSN": dsn, **variables}
            subprocess.run(command, cwd=PROGRAMS, env=environment, timeout=SECONDS, capture_output=True)
            rows = msgspec.json.decode(world.run("aggregator errors --json"), type=list[ErrorRow])
    return {row.title: row.count for row in rows}


def main() -> None:
    node, npm = commands()
    install(npm, PROGRAMS)
    programs: dict[str, Program] = {
        "sentry-sdk": ([sys.executable, "program.py"], {}, PYTHON),
        "@sentry/node": ([*node, "server.mjs"], {}, SERVER),
        "@sentry/node through a tunnel": ([*node, "tunnel.mjs"], {}, TUNNEL),
        "@sentry/browser": ([*node, "page.mjs"], {}, BROWSER),
    }
    if (older := PACKAGES / "sentry-2").exists():
        programs["sentry-sdk 2"] = ([sys.executable, "program.py"], {"PYTHONPATH": str(older)}, PYTHON)
    failed = False
    for name, (command, variables, expected) in programs.items():
        found = report(command, **variables)
        print(f"{name}: {sum(found.values())} errors arrived", flush=True)
        if found != expected:
            failed = True
            print(f"  expected: {expected}\n  found:    {found}", flush=True)
    check_callers("sentry-sdk", [sys.executable, str(PROGRAMS / "pages.py")])
    check_callers("@sentry/node", [*node, str(PROGRAMS / "pages.mjs")])
    check_dedupe(node)
    check_source_maps(node)
    sys.exit("the node shows other errors than the programs raised" if failed else 0)


if __name__ == "__main__":
    main()

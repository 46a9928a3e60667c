"""Checks the errors of Node.js with `Dedupe` and build tools."""

import json
import shlex
import shutil
import tempfile
import time
from collections.abc import Generator
from contextlib import ExitStack, contextmanager
from itertools import product
from pathlib import Path

from tests.docs.world import World
from tests.fleet.harness import interval_without_ticks
from tests.integration.standin import started

PROGRAMS = Path(__file__).parent
PACKAGES = PROGRAMS / "node_modules"
BUGS = ("total", "check", "send", "settle")
BUILDS = {
    "tsc": "node_modules/typescript/bin/tsc src/main.ts --sourceMap --outDir dist "
    "--target es2022 --lib es2022 --module commonjs --noCheck",
    "esbuild --minify": "node_modules/esbuild/bin/esbuild src/main.ts --sourcemap --outdir=dist "
    "--bundle --minify --platform=node",
}
# It moves all lines, and its letters change every name that the minifier chooses.
CHANGE = f"(globalThis as any).{'QXZJKWYVHG' * 200} = 1;\n"


@contextmanager
def running(**variables: str) -> Generator[World]:
    with tempfile.TemporaryDirectory() as folder, ExitStack() as reserved:
        world = World(Path(folder), reserved)
        world.environment |= variables
        with world.node():
            name, _, dsn = world.run("aggregator enable --sentry").splitlines()[-1].partition("=")
            world.environment[name] = dsn
            yield world


def check_dedupe(node: list[str]) -> None:
    for mode, count in (("defaults", "at least 1 time"), ("exact", "200 times")):
        with (
            started() as hub,
            running(
                GITHUB_TOKEN=hub.token,
                AGGREGATOR_GITHUB_API_URL=hub.url,
                AGGREGATOR_GITHUB_REPOSITORY=hub.repository,
                AGGREGATOR_BUNDLE_INTERVAL=interval_without_ticks(time.time()),
                AGGREGATOR_FILING_ISSUES="true",
            ) as world,
        ):
            world.run(shlex.join([*node, str(PROGRAMS / "storm.mjs"), mode]))
            world.run("aggregator bundle --now")
            (issue,) = hub.get("issues").json()
        assert issue["body"].startswith(f"**{count} in 24 h**"), issue["body"]
        assert "storm.mjs:9:24)" in issue["body"], issue["body"]
        print(f"@sentry/node, {mode}: 200 failed requests give an issue with '{count}'", flush=True)


def check_source_maps(node: list[str]) -> None:
    start = shlex.join([*node, "--enable-source-maps"])
    sdk = shlex.quote(str(PROGRAMS / "instrument.mjs"))
    entrances = {
        "the SDK": f"{start} --import {sdk} dist/main.js $bug",
        "exec": f"aggregator exec -- {start} dist/main.js $bug",
        "follow": f"{start} dist/main.js $bug 2>&1 | aggregator follow",
    }
    for (tool, build), (entrance, line) in product(BUILDS.items(), entrances.items()):
        with running() as world:
            (world.path / "node_modules").symlink_to(PACKAGES)
            source = shutil.copytree(PROGRAMS / "src", world.path / "src") / "invoice.ts"
            for change in ("", CHANGE):
                source.write_text(change + source.read_text())
                world.run(f"{shlex.join(node)} {build}")
                world.run(f"for bug in {' '.join(BUGS)}; do {line}; done", status=None)
            rows = json.loads(world.run("aggregator errors --json"))
        found = [(row["title"], row["count"]) for row in rows]
        assert [count for _, count in found] == [2] * len(BUGS), (tool, entrance, found)
        assert all(" in invoice" in title for title, _ in found), (tool, entrance, found)
        print(f"{tool} through {entrance}: {len(BUGS)} bugs keep their names in 2 builds", flush=True)

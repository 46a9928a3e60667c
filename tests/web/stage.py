"""A real fleet with a month of errors, `aggregator web` in front of it, and a browser."""

import json
import os
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

import trio

from node.store import open_store
from node.store.light import put_light_machines
from tests import forked
from tests.fleet.fleet import SETTINGS, make_node, new_repository
from tests.fleet.founding import found
from tests.fleet.harness import PATIENCE
from tests.integration.standin import started
from tests.web.month import NOTABLE, WINDOW, light_machines, month

# The headless shell is Chromium without its own user interface, so a new window costs much less CPU time.
BROWSERS = ("chromium-headless-shell", "chromium", "google-chrome", "chromium-browser")
CHROMIUM_OPTIONS = [
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
    "--no-proxy-server",
    # The browser saves CPU time if it emulates no GPU, and neither draws nor animates its own toolbar.
    "--disable-gpu",
    "--disable-software-rasterizer",
    "--kiosk",
    "--animation-duration-scale=0",
]


async def fill(directory, operations):
    async with open_store(directory) as store:
        await store.commit(operations)


@contextmanager
def shop_fleet(directory, names, threshold=20, notable=NOTABLE, pasts=()):
    """Running nodes with these names. They create their issues on the GitHub stand-in, when they are asked to."""
    settings = SETTINGS.replace(
        "[filing]", f"threshold = {threshold}\n[filing]\nissues_per_hour = 60\nissues_per_day = 200"
    )
    settings += "[ci]\nenabled = true\n"
    with ExitStack() as stack:
        hub = new_repository(stack.enter_context(started()), "webshop")
        founded = found(directory / "founded", stack, names, WINDOW)
        operations, token = (
            month(time.time(), founded.peers, hub.repository, notable, pasts),
            {"login": "errors", "permission": "push"},
        )
        workers = put_light_machines(light_machines(40, founded.peers[names[0]], time.time()))
        nodes = [make_node(founded, hub, directory, name, settings, False, token) for name in names]
        for node in nodes:
            trio.run(fill, node.database.parent, [*operations, workers])
            node.program = ("-m", "tests.fleet.named_node")
            stack.callback(node.kill)
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: node.start(), nodes))
        yield nodes


def command(node, *arguments):
    return [sys.executable, "-m", "aggregator", "--config", str(node.config), *arguments]


@contextmanager
def web_process(node, *options):
    """Runs `aggregator web`. Yields what it prints, and its `pid`."""
    line = command(node, "web", "--listen", "0", "--json", *options)
    reading, writing = os.pipe()
    with open(reading) as output:
        with open(writing, "w") as stdout:
            process = forked.start(line, env=node.environment, stdout=stdout, stderr=sys.__stderr__)
        try:
            printed = ""
            while not printed.endswith("}\n"):
                more = output.readline()
                assert more, "`aggregator web` has ended"
                printed += more
            yield json.loads(printed) | {"pid": process.pid}
        finally:
            process.terminate()
            process.wait(PATIENCE)


@contextmanager
def chromium():
    from playwright.sync_api import sync_playwright  # The demo runs without Playwright.

    path = next(filter(None, map(shutil.which, BROWSERS)), None)
    assert path, "Chromium is missing: apt-get install chromium-headless-shell"
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(
            executable_path=Path(__file__).with_name("chromium.sh"),
            args=CHROMIUM_OPTIONS,
            env=os.environ | {"CHROMIUM": path},
        )
        try:
            yield browser
        finally:
            browser.close()


def expect(subject):
    """Call Playwright's `expect`. It is imported late, because `make test` does not install Playwright."""
    from playwright import sync_api

    sync_api.expect.set_options(timeout=120_000)  # milliseconds
    return sync_api.expect(subject)

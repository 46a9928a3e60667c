"""Starts three nodes with four weeks of invented errors, and serves the page until Ctrl-C."""

import argparse
import contextlib
import random
import signal
import tempfile
import time
from pathlib import Path

import msgspec

from node.api.schemas import DecisionRequest
from tests.fleet.shop import eventually
from tests.web.month import MACHINES, NOTABLE, name_of, outage, record_of
from tests.web.stage import chromium, shop_fleet, web_process


def triage(nodes):
    """Report an outage, mute one error, and let the fleet create its issues."""
    first, *_, last = nodes
    first.report_now(list(outage()))
    last.control.decide(DecisionRequest(action="mute", subject=name_of("assets.stream")))
    eventually(first.control.decisions, "the mute arrives")
    eventually(
        lambda: (
            sum(node.control.bundle(dry_run=False).created for node in nodes) or first.control.issues()
        ),
        "issues exist",
    )


def keep_failing(nodes):
    going = [bug for bug in NOTABLE if not bug.ended]
    while True:
        time.sleep(5)
        [bug] = random.choices(going, [bug.rate for bug in going])
        node = next(node for node in nodes if node.name in MACHINES[bug.service])
        node.report_now([msgspec.to_builtins(record_of(bug, random.randrange(50_000, 60_000)))])


def take_screenshot(address, path):
    with chromium() as browser:
        page = browser.new_page(viewport={"width": 1440, "height": 810}, device_scale_factor=1.5)
        page.goto(address, wait_until="networkidle")
        page.screenshot(path=path)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--screenshot", metavar="FILE", help="save a picture of the page, and stop")
    screenshot = parser.parse_args().screenshot
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print("Starting three nodes with four weeks of invented errors (about half a minute).", flush=True)
    with (
        contextlib.suppress(KeyboardInterrupt),
        tempfile.TemporaryDirectory() as directory,
        shop_fleet(Path(directory), ("web1", "worker1", "gpu1")) as nodes,
        web_process(nodes[0]) as web,
    ):
        triage(nodes)
        if screenshot:
            take_screenshot(web["address"], screenshot)
            return
        print(f"\nOpen this address:\n  {web['address']}\n")
        print(
            f"The command line shows the same:\n  .venv/bin/aggregator --config {nodes[0].config} errors\n"
        )
        print(
            "Nothing leaves this machine, so links to issues lead nowhere. Ctrl-C stops the demo.",
            flush=True,
        )
        keep_failing(nodes)


if __name__ == "__main__":
    main()

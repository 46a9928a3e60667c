"""Starts three nodes with four weeks of invented errors, and serves the page until Ctrl-C."""

import argparse
import contextlib
import random
import signal
import tempfile
import time
from pathlib import Path

import msgspec

from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.rules import RuleRequest
from tests.fleet.shop import eventually
from tests.short_paths import find_short_parent
from tests.web.month import MACHINES, NOTABLE, name_of, occurrence_of, outage, record_of
from tests.web.stage import chromium, shop_fleet, web_process

SHOWN = next(bug for bug in NOTABLE if bug.place == "cart.totals")
RULES = (
    RuleRequest(environment="staging", no_issue=True),
    RuleRequest(service="checkout", assignees=("alice",), labels=("team:checkout",)),
    RuleRequest(service="billing*", assignees=("trent",)),
)


def triage(nodes):
    """Add rules, report an outage, mute one error, create the issues, and resolve two. One comes back."""
    first, *_, last = nodes
    for rule in RULES:
        for node in nodes:  # so that the filer has it at once
            node.control.add_rule(rule)
    first.report_now(list(outage()))
    first.report_now([occurrence_of(SHOWN, number) for number in range(48_200, 48_240)])
    last.control.decide(DecisionRequest(action="mute", subject=name_of("assets.stream")))
    eventually(first.control.decisions, "the mute arrives")
    eventually(
        lambda: (
            sum(node.control.bundle(dry_run=False).created for node in nodes) or first.control.issues()
        ),
        "issues exist",
    )
    relapse = next(bug for bug in NOTABLE if bug.place == "feeds.fetch")
    for place in ("export.write", relapse.place):
        name = name_of(place)
        eventually(lambda name=name: row_after_run(nodes, name).issue, "it has an issue")
        first.control.decide(DecisionRequest(action="resolve", subject=name))
        eventually(lambda name=name: row_after_run(nodes, name).closed, "its issue is closed")
    first.report_now([msgspec.to_builtins(record_of(relapse)) | {"release": "2.1.1", "count": 12}])
    eventually(lambda: not row_after_run(nodes, name_of(relapse.place)).closed, "its issue is reopened")


def row_after_run(nodes, name):
    for node in nodes:
        node.ask_for_bundle()
    return nodes[0].control.show(name).errors[0]


def keep_failing(nodes):
    going = [bug for bug in NOTABLE if not bug.ended]
    while True:
        time.sleep(5)
        [bug] = random.choices(going, [bug.rate for bug in going])
        node = next(node for node in nodes if node.name in MACHINES[bug.service])
        node.report_now([occurrence_of(bug, random.randrange(50_000, 60_000))])


def take_screenshot(address, path):
    with chromium() as browser:
        page = browser.new_page(viewport={"width": 1440, "height": 810}, device_scale_factor=1.5)
        page.goto(address, wait_until="networkidle")
        page.screenshot(path=path)
        page.goto(f"{page.url}?text=48227", wait_until="networkidle")
        page.screenshot(path=Path(path).with_name("error.png"))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--screenshot", metavar="FILE", help="save a picture of the list, and error.png beside it"
    )
    screenshot = parser.parse_args().screenshot
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print("Starting three nodes with four weeks of invented errors (about a minute).", flush=True)
    with (
        contextlib.suppress(KeyboardInterrupt),
        tempfile.TemporaryDirectory(dir=find_short_parent()) as directory,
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

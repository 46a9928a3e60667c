"""Checks that the node joins the callers of a faulty function in the events of real SDKs."""

import json
import shlex
from collections import Counter

from tests.compatibility.sentry.javascript import running
from tests.fleet.shop import eventually

EVENTS = 8
JOINED = ["pages.show_cart", "pages.show_invoice", "pages.show_offer"]


def check_callers(sdk: str, command: list[str]) -> None:
    """The three callers of `read_price` fail last, so the node has compared all other errors when it joins them."""
    with running() as world:
        world.run(shlex.join(command))

        def list_rows() -> list[dict]:
            return json.loads(world.run("aggregator errors --json"))

        def find_joined() -> list[str]:
            sizes = Counter(row["group"] for row in list_rows())
            return [group for group, size in sizes.items() if size > 1]

        eventually(find_joined, "the callers are joined", shown=list_rows)
        rows, joined = list_rows(), find_joined()
        shown = world.run(f"aggregator show {joined[0]}")
    callers = sorted(
        line.split()[-1] for line in shown.splitlines() if line.startswith("aggregator split")
    )
    assert sum(row["count"] for row in rows) == EVENTS, rows
    assert len(joined) == 1, rows
    assert callers == JOINED, shown
    assert sum("read_name" in row["title"] for row in rows) == 2, rows
    print(
        f"{sdk}: three callers are one error; two callers and failed requests are not joined", flush=True
    )

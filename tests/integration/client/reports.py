"""Runs a small program with the library, and lists what it has reported."""

import textwrap
from collections import Counter

from tests.integration.fake_node import FakeNode
from tests.integration.programs import run

HEAD = """
import logging, sys, traceback, aggregator
aggregator.install("shop"{})
log = logging.getLogger("shop")
def weigh():
    return dict()["grams"]
"""


def report(folder, code, options="", **variables):
    """The records of a program that runs `code` after `HEAD`."""
    with FakeNode(folder / "ingest.sock") as node:
        run(folder, HEAD.format(options) + textwrap.dedent(code), **variables)
    return node.records


def count(records):
    """The occurrences by type, and for a logged sentence by its text."""
    found = Counter()
    for each in records:
        found[each["message"] if each["type"] == "Error" else each["type"]] += each["count"]
    return dict(found)

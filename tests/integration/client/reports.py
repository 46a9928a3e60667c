"""Runs a small program with the library, and lists what it has reported."""

import textwrap
from collections import Counter

from tests.integration import forked_programs, programs
from tests.integration.fake_node import FakeNode

HEAD = """
import logging, sys, traceback, aggregator
aggregator.install("shop"{})
log = logging.getLogger("shop")
def weigh():
    return dict()["grams"]
"""


def report(folder, code, options="", *, run=forked_programs.run, **variables):
    """The records of a program that runs `code` after `HEAD`."""
    with FakeNode(folder / "ingest.sock") as node:
        run(folder, HEAD.format(options) + textwrap.dedent(code), **variables)
    return node.records


def report_unforked(folder, code, options="", **variables):
    """The same as `report`, in a new interpreter that loads the library itself."""
    return report(folder, code, options, run=programs.run, **variables)


def count(records):
    """The occurrences by type, and for a logged sentence by its text."""
    found = Counter()
    for each in records:
        found[each["message"] if each["type"] == "Error" else each["type"]] += each["count"]
    return dict(found)

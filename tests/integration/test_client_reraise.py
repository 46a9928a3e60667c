"""A program logs the text of an exception, and may raise it again."""

import msgspec

from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from tests.integration.fake_node import FakeNode
from tests.integration.programs import run

PROGRAM = """
import logging, aggregator
aggregator.install("shop")

def weigh(depot):
    try:
        raise OSError(
            f"the depot {{depot}} has no scale"
        )
    except OSError as error:
        {}

weigh("{}")
"""
LOG = "logging.error('cannot weigh: %s', error)"


def test_exception_that_is_logged_and_raised_again_is_the_error_of_the_crash(tmp_path):
    handlers = {"north": "raise", "south": f"{LOG}; raise", "east": f"{LOG}; raise error", "west": LOG}
    with FakeNode(tmp_path / "ingest.sock") as node:
        for depot, handler in handlers.items():
            run(tmp_path, PROGRAM.format(handler, depot))
        *crashes, logged = (msgspec.convert(each, ErrorRecord) for each in node.records)
    assert [sign(each).name for each in crashes] == [sign(crashes[0]).name] * 3
    assert (logged.type, logged.handled) == ("Error", True)

"""The library's own fingerprint of a logged line does not prevent a link."""

from tests.integration.client.reports import report
from tests.refactorings import is_match, read_path

MOVED = """
import logging
def price():
    logging.getLogger("pricing").error("no price for %s", "green coffee")
def stock():
    logging.getLogger("pricing").error("no price for %s", "tea")
"""
PROGRAM = """
import pricing
def price():
    log.error("no price for %s", "tea")
def look_up():
    log.error("no price for %s", "tea")
def price_again():
    log.error("no stock of %s", "tea")
def own():
    aggregator.report("no price", fingerprint=["price", "own"])
price(); pricing.price(); look_up(); pricing.stock(); price_again(); own()
"""


def test_logged_line_matches_after_a_move_or_a_rename(tmp_path):
    (tmp_path / "pricing.py").write_text(MOVED)
    price, moved, renamed, elsewhere, reworded, own = map(read_path, report(tmp_path, PROGRAM))
    assert len({price.signature, moved.signature, renamed.signature}) == 3
    assert [is_match(price, each) for each in (moved, renamed)] == [True, True]
    assert [is_match(price, each) for each in (elsewhere, reworded)] == [False, False]
    assert own is None

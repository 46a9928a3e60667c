"""The library works inside Temporal's sandbox, and counts the errors that a failing hook loses."""

import pytest

from tests.integration.client.reports import HEAD, count, report_unforked
from tests.integration.programs import run

# Like Temporal, this replaces `sys.modules` and forbids `open` while a workflow runs.
WORKFLOW = """
import builtins, pytest
class Modules(dict):
    orig = maybe_current = sys.modules
sys.modules = Modules({name: each for name, each in Modules.orig.items() if "aggregator" not in name})
allowed = open
def restricted(*args, **kwargs):
    if sys._getframe(1).f_globals["__name__"].startswith("aggregator.client.own_code"):
        raise RuntimeError("Cannot access __builtins__.open from inside a workflow")
    return allowed(*args, **kwargs)
builtins.open = restricted
copy = type(sys)("aggregator")
exec(aggregator.__loader__.get_code("aggregator"), vars(copy))
copy.install("another name")
copy.report("from the workflow")
try: pytest.approx(1, abs=-1).tolerance
except ValueError: log.exception("the workflow has failed")
sys.modules = Modules.orig
"""


@pytest.mark.long
def test_workflow_reports_through_the_client_of_its_process(tmp_path):
    records = report_unforked(tmp_path, WORKFLOW)
    assert count(records) == {"from the workflow": 1, "ValueError": 1}
    assert {each["service"] for each in records} == {"shop"}


def test_hook_that_fails_counts_a_drop_for_an_error_but_not_for_a_mere_line(tmp_path):
    code = """
import threading
from aggregator.client import hooks
from aggregator.client.logged import errors, loggers
def count_drops(): print(aggregator.statistics()["dropped"].get("hook failed", 0))
errors.find_place = None
log.error("no parcel"); count_drops()
loggers.find_author_frame = None
log.warning("the belt is slow"); count_drops()
log.error("no parcel"); count_drops()
hooks.is_stop = None
thread = threading.Thread(target=weigh)
thread.start(); thread.join(); count_drops()
"""
    assert run(tmp_path, HEAD.format("") + code).stdout.split() == ["1", "1", "2", "3"]

"""The library marks the log lines that dependencies write."""

import pytest

from tests.integration.client.reports import report

pytestmark = pytest.mark.long

MILL = """
import logging, warnings
log = logging.getLogger("shop")
def say(text, *values):
    log.warning(text, *values)
def grind(name):
    log.warning("grinding %s", name)
    log.warning(f"grinding {name} at %d", 3)
    log.warning("blaming %s", name, stacklevel=2)
    say("wrapped %s", name)
    warnings.warn(f"old {name}", stacklevel=2)
def make_record(name):
    return log.makeRecord("shop", 30, __file__, 1, name, (), None)
def fail(name):
    log.error("gave up on %s", name)
    log.error(f"{name} failed %d times", 3)
    log.error(f"no {name}")
    log.error("%s", name)
    log.error("dropped %s", name, exc_info=KeyError("town"))
def call(function):
    function()
"""
DEPOT = """
import logging, aggregator
def start():
    aggregator.install("depot")
def fail():
    logging.error("lost %s", "Ada")
"""


def run_with_packages(folder, code, options=""):
    root = folder / "site-packages"
    (root / "acme/depot").mkdir(parents=True)
    (root / "acme/mill.py").write_text(MILL)
    (root / "acme/depot/__init__.py").write_text(DEPOT)
    head = f"sys.path.append({str(root)!r})\nfrom acme import depot, mill\n"
    return report(folder, head + code, options)


def test_only_literals_of_a_dependency_become_formats(tmp_path):
    code = """
import warnings
logging.captureWarnings(True)
mill.call(aggregator.install)
depot.start()
mill.grind("Ada")
mill.say("Ada")
log.handle(mill.make_record("Ada"))
warnings.warn("own")
mill.call(lambda: logging.getLogger("scrapy").warning("own"))
depot.fail()
"""
    (record,) = run_with_packages(tmp_path, code)
    assert record["log_formats"] == [
        "grinding %s",
        "",
        "blaming %s",
        "wrapped %s",
        "",
        "",
        "",
        None,
        None,
        None,
    ]
    assert "message_format" not in record
    assert record["exceptions"][0]["frames"][0]["in_app"] is True


def test_message_is_marked_if_the_call_has_words_and_arguments(tmp_path):
    records = run_with_packages(tmp_path, 'mill.fail("Ada")')
    assert [each.get("message_format") for each in records] == ["gave up on %s", "", None, None, None]
    assert records[-1]["logged_format"] == "dropped %s"


def test_package_that_is_named_as_own_code_is_not_marked(tmp_path):
    records = run_with_packages(tmp_path, 'mill.fail("Ada")', ', own_code=["acme.mill"]')
    assert records[-1]["log_formats"] == [None] * 5
    assert not any("message_format" in each or "logged_format" in each for each in records)


def test_spawned_child_knows_the_package_that_has_installed_the_library(tmp_path):
    code = """
import multiprocessing
if __name__ == "__main__":
    depot.start()
    child = multiprocessing.get_context("spawn").Process(target=depot.fail)
    child.start()
    child.join()
"""
    (record,) = run_with_packages(tmp_path, code)
    assert record["log_formats"] == [None]

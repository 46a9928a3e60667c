"""Each issue has a title of its own, and that of an outage says what broke and whom it hit."""

import pytest

from aggregator.base.steps import finish
from aggregator.issues.text.issue_status import BODY_CHARS
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.signature import sign
from aggregator.signature.cause import find_cause
from tests.unit.desk import Desk, github

TITLE = "PoolError: pool is closed in shop.query"


def fail(desk, *functions, message="pool is closed", **changes):
    """Count an error with this stack. Returns its name."""
    frames = [Frame(each, "shop", "shop.py", in_app=True) for each in (*functions, "query")]
    record = ErrorRecord(message=message, exceptions=[ExceptionInfo("PoolError", frames=frames)])
    signed = sign(record)
    desk.samples[signed.name] = record
    names = {"signature": signed.name, "group": signed.group, "title": signed.title}
    desk.see(**names, samples=(signed.name,), cause=finish(find_cause(record)).hash, **changes)
    return signed.name


def titles(desk):
    return [stored.issue.title for stored in desk.github.issues.values()]


@pytest.mark.parametrize("list_lag", [0.0, 500.0])
def test_later_issue_names_the_caller_that_differs(list_lag):
    desk = Desk(github(list_lag=list_lag))
    for caller in ("cart", "search"):
        fail(desk, "main", caller, "fetch")
        desk.tick()
    assert titles(desk) == [TITLE, f"{TITLE}, called by shop.search"]


def test_issues_of_one_run_have_different_titles():
    desk = Desk(github())
    for caller in ("cart", "search", "login", "export"):
        fail(desk, caller)
    desk.tick()
    assert len(set(titles(desk))) == 4


def test_short_name_tells_issues_apart_if_no_caller_does():
    desk = Desk(github())
    fail(desk, "main", "cart")
    desk.tick()
    desk.github.close(1, "completed")  # it may be reopened
    name = fail(desk, "cart")
    desk.tick()
    assert titles(desk) == [TITLE, f"{TITLE} ({name[:11]})"]


def test_refiled_error_keeps_its_title():
    desk = Desk(github())
    name = fail(desk, "cart")
    desk.tick()
    desk.github.close(1, "completed")
    desk.rule("generation", name, 1)
    desk.tick()
    assert titles(desk) == [TITLE, TITLE]


def test_issue_of_an_outage_lists_services_callers_machines_and_time():
    desk = Desk(github())
    desk.rule("machine", "alice", "gpu1")
    desk.world.now = 1_800_000_000.0
    names = {}
    for caller in ("cart", "search", "login", "export", "mail"):
        service = "worker" if caller == "mail" else "web"
        names[caller] = fail(
            desk, "main", caller, "fetch", message="cannot connect to db:5432", service=service
        )
        desk.world.now += 60
    desk.tick()
    assert titles(desk) == ["Outage: no connection to db:5432"]
    body = desk.github.issues[1].issue.body
    assert "- **Services:** web and worker\n- **Machines:** gpu1\n" in body
    assert "- **Time:** 15 Jan 2027 08:00 to 15 Jan 2027 08:04 UTC" in body
    assert all(f"| `{name[:11]}` | shop.{caller} |" in body for caller, name in names.items())


@pytest.mark.long
def test_issue_of_a_large_outage_is_short_and_its_names_are_inert():
    desk = Desk(github())
    for number in range(300):
        fail(
            desk,
            f"view_{chr(97 + number // 26)}{chr(97 + number % 26)}",
            service=f"@everyone | #{number}",
        )
    desk.tick()
    assert titles(desk) == [f"Outage: {TITLE}"]
    body = desk.github.issues[1].issue.body
    assert "leaves out 260 errors" in body
    assert "@everyone" not in body
    assert len(body.encode()) < BODY_CHARS // 8

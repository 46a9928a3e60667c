"""`aggregator resolve` with real nodes and the stand-in."""

from contextlib import ExitStack

import pytest

from node.api.client import Refused
from node.api.schemas.decisions import DecisionRequest
from tests.fleet.filing_node import BY_HAND
from tests.fleet.fleet import name
from tests.fleet.machines import Machine, let_file, wait_for
from tests.releases import unpack_release
from tests.sender import error


def test_issue_is_closed_without_a_run_and_a_new_release_brings_it_back(start, shop):
    node = start({**BY_HAND, "filing.closing_grace": "1h"})
    node.environment["SUDO_USER"] = "ann"
    node.report(error(1, count=3, release="1.0"))
    node.bundle()
    node.cli("panic")
    assert "panic --end" in node.cli("resolve", "1")["warnings"][0]
    node.restart()
    assert (node.error("Error1")["reason"], shop.issue(1)["state"]) == ("RESOLVING", "open")
    node.cli("panic", "--end")
    assert node.wait_reason("Error1", "CLOSED_QUIET")["resolved"]
    assert shop.issue(1)["state_reason"] == "completed"

    node.report(error(1, release="2.0"))
    assert node.error("Error1")["regression"]
    node.bundle()
    assert (node.error("Error1")["regression"], shop.issue(1)["state"]) == (True, "open")

    shop.act("close", 1)
    node.bundle()
    shop.act("reopen", 1)
    node.bundle()
    row = node.error("Error1")
    assert (row["closed"], row["resolved"], row["regression"]) == (False, False, False)
    history = "\n".join(each["text"] for each in node.cli("show", "1")["events"])
    for text in ("Resolved by ann on ", "the error returned", "closed by alice", "reopened by alice"):
        assert history.count(text) == 1, history


@pytest.mark.long
def test_order_waits_until_an_old_filer_is_upgraded(tmp_path, shop):
    with ExitStack() as stack:
        filer, other = (Machine(tmp_path / each, stack) for each in ("filer", "other"))
        let_file(filer, shop)
        upgraded = dict(filer.environment)
        filer.environment["PYTHONPATH"] = str(unpack_release("2fcdd7b2"))
        other.join(filer.found().invite()).start()
        other.wait_linked(filer)
        filer.report_now([error(1, count=3)])
        wait_for(lambda: filer.control.bundle(dry_run=False).created)
        wait_for(lambda: any(row.issue for row in other.control.errors()))
        with pytest.raises(Refused, match="too old"):
            filer.control.decide(DecisionRequest(action="resolve", subject=name(1)))
        assert "too old" in " ".join(other.run("resolve", name(1)).split())
        filer.stop()
        filer.environment = upgraded
        filer.start()
        wait_for(lambda: other.control.errors()[0].reason == "CLOSED_QUIET")
        assert shop.issue(1)["state"] == "closed"
        other.run("resolve", "--undo", name(1))
        wait_for(lambda: shop.issue(1)["state"] == "open")

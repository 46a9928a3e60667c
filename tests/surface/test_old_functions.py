"""The functions that `upgrade/functions.py` serves give the results of 0.2.0."""

import tarfile

import pytest

from aggregator.counts.catalog import Catalog
from aggregator.counts.history import DAY, History
from aggregator.counts.ledger import Ledger
from aggregator.counts.page import Page, PageKey, write_body
from aggregator.counts.trend import rise_of
from aggregator.issues.comments import read_seconds
from aggregator.issues.due import Knowledge, machines_of
from aggregator.issues.periods import is_after
from aggregator.pulls.fix import Change
from aggregator.pulls.follow import follow_checks, read_verdict
from aggregator.pulls.propose import explain
from aggregator.state import PullRecord, SharedState, machine_name
from aggregator.steps import finish
from node.cli.try_fix import write_diff
from node.config.edit import tables
from node.config.values import BYTES, parse_units
from node.github.checks import WireWorkflowRun, newest_runs
from node.sandbox import read_checkout
from node.sandbox.start import Limits, arguments
from tests.unit.factories import ALICE, BOB, name, tally
from tests.unit.pull_desk import PullDesk, PullGitHub

ERROR, NOW = name(1), 3 * DAY


@pytest.fixture
def known():
    """One error in a day of the history, in an aged window, and in the lookback."""
    ledger = Ledger()
    history = History(ledger)
    for origin, at, service, count in (
        (ALICE, 0, "day", 1),
        (ALICE, DAY, "aged", 2),
        (BOB, NOW, "new", 40),
    ):
        tallies = [
            tally(
                1, count, first=at + 1.0, last=at + 1.0, service=service, environments={service: count}
            )
        ]
        ledger.put(Page(PageKey(origin, at, 0), 1, write_body(tallies)), tallies)
    ledger.set_lookback(DAY, 2 * DAY)
    history.put(history.add_up([(key, ledger.tallies_of(key)) for key in ledger.expired()]))
    ledger.drop(ledger.expired())
    return Knowledge(ledger, history, SharedState())


def test_ledger_tells_aged_tallies_from_recent_ones(known):
    ledger = known.ledger
    found = [(key.window, service, each.count) for (key, service, _), each in ledger.all_tallies(ERROR)]
    assert found == [(DAY, "aged", 2), (NOW, "new", 40)]
    assert [is_after(2 * DAY, key, each) for (key, *_), each in ledger.all_tallies(ERROR)] == [
        False,
        True,
    ]
    assert ledger.services([ERROR]) == ledger.environments(ERROR) == {"new"}
    assert ledger.services([ERROR], True) == {"aged"}
    assert ledger.aged_groups() == ledger.aged_signatures_of(ERROR) == {ERROR}


def test_history_gives_its_days_and_services(known):
    ((key, group, total),) = known.history.days_of(ERROR)
    assert (key.day, group, total.count, total.nodes) == (0, ERROR, 1, {"alice"})
    assert known.history.services([ERROR]) == {"day", "aged"}


def test_rise_and_machines_take_the_arguments_of_0_2(known):
    parts = Catalog(known.ledger, known.history).parts(ERROR)
    assert rise_of(parts, NOW) == rise_of(parts=parts, now=NOW) == 40.0
    total = finish(known.ledger.total([ERROR]))
    assert machines_of(total, (ERROR,), known, bool) == (machine_name(known.shared, "bob"),)


def test_rise_and_machines_take_the_arguments_of_0_3(known):
    assert rise_of([{0: 1, NOW: 40}], NOW) == 40.0
    total = finish(known.ledger.total([ERROR]))
    assert finish(machines_of(total, known)) == ((machine_name(known.shared, "bob"),), 0)


def test_amounts_and_settings_are_read_and_listed():
    assert [read_seconds(each) for each in ("1h30m", "for 90 minutes", "90", "soon")] == [
        5400,
        5400,
        0,
        0,
    ]
    assert parse_units("1 hour, 30 min", {"h": 3600, "m": 60}) == 5400
    assert [parse_units(each, BYTES) for each in ("2m", "7", "1h")] == [2 * 1024**2, 7, -1]
    assert '| `log.format` | `"text"` | Log format: text or json. |' in tables().splitlines()


@pytest.mark.parametrize(
    ("result", "days", "expected"),
    [
        ("success", 0, ("ready", False)),
        ("failure", 0, ("draft", True)),
        ("pending", 0, ("draft", False)),
        ("pending", 15, ("ignored", False)),
    ],
)
def test_checks_of_a_draft_are_followed(result, days, expected):
    desk = PullDesk(PullGitHub())
    record, this = desk.settle_pull(), desk.open_pull()
    desk.github.checks[record.head] = (result, "hidden:Checks")
    verdict, unseen = desk.run(read_verdict(this.repository, record.head))
    assert "lacks `Checks: read`" in unseen
    pull, now = desk.github.pulls[record.number], desk.world.now + days * DAY
    followed = desk.run(follow_checks(this, pull, verdict, desk.settings, now))
    assert (followed.record.state, followed.failed) == expected
    assert desk.github.pulls[record.number].draft == (result != "success")


def test_waiting_fix_is_explained_with_its_diff():
    desk = PullDesk(PullGitHub())
    desk.see()
    desk.tick()
    task = desk.proposal().task
    desk.run(explain(task, PullRecord("waiting", why="waits"), desk.settings, diff="+six"))
    assert "+six" in desk.github.issues[task.number].comments[-1].body


def test_run_that_another_one_cancelled_does_not_count():
    cancelled = WireWorkflowRun(id=1, workflow_id=7, event="push", conclusion="cancelled")
    green = WireWorkflowRun(id=2, workflow_id=7, event="pull_request", conclusion="success")
    assert (newest_runs([cancelled, green]), newest_runs([cancelled])) == ([green], [cancelled])


def test_diff_comes_as_lines_from_an_archive(tmp_path):
    (tmp_path / "a.py").write_text("old\n")
    with tarfile.open(archive := tmp_path / "archive", "w:gz") as packed:
        packed.add(tmp_path / "a.py", "top/a.py")
    lines = list(write_diff([Change("a.py", b"new\n")], read_checkout(archive), archive))
    assert [lines[0], *lines[-2:]] == ["diff --git a/a.py b/a.py\n", "-old\n", "+new\n"]


def test_sandbox_shows_a_single_program():
    assert "--ro-bind-data 9 /runner.py" in " ".join(arguments(False, Limits(), 9))

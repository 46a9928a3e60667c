"""One service leaves a third of the limits on new issues to the others."""

from collections import Counter
from pathlib import Path

import pytest

from aggregator.base.reason import Reason
from aggregator.base.steps import finish
from aggregator.counts.affected import pack
from aggregator.github.calls import CreateIssue
from aggregator.issues.due.allowance import CRITICAL, Created, name_limit
from aggregator.issues.due.schedule import Waiting, in_turns
from aggregator.issues.task import Caps
from aggregator.pulls.proposing.choose import choose
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.signature.s1 import sign
from node.config.fleet import combine
from node.config.live import caps_of
from node.config.load import load
from tests.simulation import checks
from tests.unit.desk import Desk, Event, github, is_filed
from tests.unit.factories import name

ROOT = Path(__file__).parents[3]
DIVIDED = Caps(divides_hour=True, divides_day=True)
FIRST_FILE = (ROOT / "tests/surface/f80939c-init.toml").read_text()


def noisy(errors: int, service: str = "mail") -> Desk:
    desk = Desk(github(), caps=DIVIDED)
    for number in range(1, errors + 1):
        desk.see(number, service=service, severity=2)
    return desk


@pytest.mark.parametrize("service", ["mail", ""])
@pytest.mark.long
def test_share_holds_across_runs_restarts_and_filers(service: str) -> None:
    alice = noisy(80, service)
    alice.tick()
    reasons = Counter(each.reason for each in alice.schedule.outcomes.values())
    assert reasons == {Reason.CREATED: 10, Reason.SHARE_REACHED: 70}
    assert {each.text for each in alice.last if each.reason is Reason.SHARE_REACHED} == {"10 an hour"}
    bob = Desk(alice.github, "bob", caps=DIVIDED)
    for page in alice.known.ledger.pages():
        bob.known.ledger.put(page, alice.known.ledger.tallies_of(page.key))
    for desk in (alice, alice.restarted(), bob):
        desk.world.now += 300
        desk.tick()
        assert len(desk.github.issues) == 10
    bob.see(99, service="shop", severity=0)
    assert bob.file(99).reason is Reason.CREATED


@pytest.mark.long
def test_one_service_gets_26_issues_a_day_and_none_is_forgotten() -> None:
    desk = noisy(30)
    desk.settle(2 * 86_400)
    checks.caps_are_respected(desk.github, 10, 26)
    assert all(is_filed(desk, number) for number in range(1, 31))


def test_issues_whose_answer_was_lost_count_towards_the_share() -> None:
    def lose(event: Event) -> None:
        event.lost = "answer" if isinstance(event.call, CreateIssue) else ""

    desk = noisy(12)
    desk.tick(lose)
    assert len(desk.github.issues) == 10


def test_error_does_not_wait_for_a_share_if_it_is_critical_or_hits_another_service() -> None:
    desk = noisy(12)
    desk.tick()
    desk.see(12, service="shop")
    desk.see(13, service="mail", severity=3)
    desk.tick()
    assert [bool(desk.issue_of(number)) for number in (11, 12, 13)] == [False, True, True]


def test_services_take_turns_within_the_turns_of_their_user() -> None:
    severities = {"1a0": 3, "1a1": 3, "1a2": 2, "1b0": 2, "1b1": 2, "1c0": 0, "2a0": 1, "2a1": 1}
    due = [
        Waiting(-severity, 0, each, frozenset({int(each[0])}), frozenset(each[1]))
        for each, severity in severities.items()
    ]
    assert " ".join(each.group for each in in_turns(due)) == "1a0 2a0 1a1 2a1 1b0 1c0 1b1 1a2"


def test_exceptions_go_before_log_lines_of_their_severity_and_then_more_users_go_first() -> None:
    desk = Desk(github(), caps=Caps(hour=1))
    log_line = {"title": "Error: the feed is slow", "related_key": ""}
    frames = [Frame("parse", "feeds", "/srv/feeds.py", 3)]
    logged, thrown = (
        sign(ErrorRecord(message="bad feed", exceptions=[ExceptionInfo("Error", module, frames=frames)]))
        for module in ("builtins", "csv")
    )
    errors = [
        log_line,
        {"title": logged.title, "related_key": logged.related_key, "affected": pack(0b111)},
        {"title": "backup.sh failed", "related_key": ""},
        {"title": thrown.title, "related_key": thrown.related_key},
        {"affected": pack(0b1)},
        {"affected": pack(0b11)},
        log_line | {"severity": 2},
    ]
    for number, changes in enumerate(errors):
        desk.see(number, **changes)
    for _ in errors:
        desk.tick()
        desk.world.now += 3_700
    assert sorted(range(len(errors)), key=desk.issue_of) == [6, 5, 4, 2, 3, 1, 0]


def test_service_beyond_its_share_holds_back_only_its_own_fixes() -> None:
    desk = noisy(2)
    desk.see(3, service="shop")
    assert finish(choose([name(1), name(3)], [], desk.known, [name(2)])) == ([name(3)], [name(1)])


def test_only_limits_that_nobody_has_set_are_divided(tmp_path: Path) -> None:
    path = tmp_path / "config.toml"
    for text, environment, fleet, share in [
        ((ROOT / "configs/error-aggregator.toml").read_text(), {}, {}, Caps(10, 26)),
        ("[filing]\nissues_per_hour = 20", {}, {}, Caps(15, 26)),
        ("", {"AGGREGATOR_FILING_ISSUES_PER_DAY": "50"}, {}, Caps(10, 38)),
        (FIRST_FILE, {}, {}, Caps(10, 26)),
        (FIRST_FILE, {}, {"filing.issues_per_hour": 20}, Caps(15, 26)),
        (FIRST_FILE.replace("issues_per_day = 50", "issues_per_day = 40"), {}, {}, Caps(10, 30)),
    ]:
        path.write_text(text)
        assert caps_of(combine(load(path, environment), fleet)).share == share


@pytest.mark.parametrize(
    ("service", "recent", "earlier", "severity", "named"),
    [
        ("other", 15, 0, 0, "15 an hour, plus 5 for critical errors"),
        ("other", 20, 0, CRITICAL, "20 an hour"),
        ("other", 15, 23, 0, "38 a day, plus 12 for critical errors"),
        ("other", 0, 50, CRITICAL, "50 a day"),
        ("mail", 10, 0, 0, "10 an hour"),
        ("mail", 6, 20, 0, "26 a day"),
    ],
)
def test_limit_that_holds_an_error_back_is_named(
    service: str, recent: int, earlier: int, severity: int, named: str
) -> None:
    created = [Created(60.0, [service])] * recent + [Created(7200.0, [service])] * earlier
    assert name_limit(DIVIDED, created, severity, ["mail"]) == named

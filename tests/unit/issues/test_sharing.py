"""Users share space and issues fairly, and each repository gets only the reports of its own services."""

import pytest

from aggregator.base.reason import Reason
from aggregator.base.steps import finish
from aggregator.issues.due.schedule import Tick, filing_tasks, newly_due
from aggregator.issues.due.verdict import judge
from aggregator.issues.task import Caps, FilingTask
from aggregator.knowledge.totals import Policy
from aggregator.state import Fact, FactKey, IssueState
from tests.unit.desk import Desk, expire, github
from tests.unit.factories import name

API, WEB = "acme/api", "acme/web"
POLICY = Policy(repository="acme/rest", routes={"api": API, "web": WEB})
VICTIM, NEIGHBOUR = 1000, 1001
CRITICAL = 3
MINUTE = 60.0  # seconds


def routed() -> Desk:
    desk = Desk(github())
    desk.policy = POLICY
    return desk


def work(desk: Desk) -> dict[str, list[FilingTask]]:
    """The cases that a tick would file now, by repository."""
    now = desk.world.now
    for key, fact in finish(newly_due(desk.known, list(desk.known.ledger.groups()), desk.policy, now)):
        desk.known.shared.put_fact(key, fact)
    return finish(filing_tasks(desk.known, Tick(now, frozenset(), desk.policy, 50, lambda: "nonce"), ()))


def test_a_record_for_another_service_changes_nothing_about_the_issue_of_the_first() -> None:
    desk = routed()
    desk.see(
        1, 3, service="api", user=VICTIM, release="7", samples=("api-1",), title="ValueError: of api"
    )
    (before,) = work(desk)[API]
    desk.see(
        1, 1_000_000, service="web", user=NEIGHBOUR, samples=("web-1",), first=0.0, severity=CRITICAL
    )
    made = work(desk)
    assert made[API][0].bundle == before.bundle
    (theirs,) = made[WEB]
    assert theirs.bundle.total.samples == ("web-1",)
    assert "api" not in str(theirs.bundle)


def test_imitated_error_of_another_user_changes_neither_title_nor_sample() -> None:
    desk = routed()
    desk.see(1, 3, service="api", user=VICTIM, samples=("api-1",), title="ValueError: of api")
    desk.see(
        1, 1_000_000, service="api", user=NEIGHBOUR, samples=("fake",), title="Click here", first=0.0
    )
    for _ in range(2):  # from the counts, and from the history
        (case,) = work(desk)[API]
        assert case.bundle.total.title == "ValueError: of api"
        assert case.bundle.total.samples[0] == "api-1"
        expire(desk.known, int(desk.world.now) + 900)


def test_an_error_in_services_of_two_repositories_gets_an_issue_in_each_with_its_own_counts() -> None:
    desk = routed()
    for service, count, release in (("api", 5, "1"), ("web", 7, "2"), ("web", 1, "3"), ("cron", 2, "4")):
        desk.see(1, count, service=service, release=release, samples=(f"{service}-1",))
    totals = {place: some[0].bundle.total for place, some in work(desk).items()}
    assert {
        place: (total.count, set(total.releases), total.samples) for place, total in totals.items()
    } == {
        API: (5, {"1"}, ("api-1",)),
        WEB: (8, {"2", "3"}, ("web-1",)),
    }
    assert [(v.repository, v.state) for v in finish(judge(name(1), desk.known, POLICY))] == [
        (API, "due"),
        (WEB, "due"),
        ("acme/rest", "new"),
    ]


def test_a_decision_in_one_repository_does_not_silence_the_other() -> None:
    desk = routed()
    for service in ("api", "web"):
        desk.see(1, service=service)
    work(desk)
    desk.known.shared.put_fact(FactKey(WEB, name(1)), Fact(IssueState.FILED, desk.world.now, 7))
    for kind, value in (("suppress", Reason.NOT_PLANNED.name), ("generation", 1)):
        desk.rule(kind, f"{name(1)} {WEB}", value)
    assert [
        each.repository for each in finish(judge(name(1), desk.known, POLICY)) if each.state == "due"
    ] == [API]


def test_a_node_without_routes_knows_the_issues_of_others() -> None:
    desk = routed()
    desk.see(1, service="web")
    work(desk)
    assert [(v.repository, v.state) for v in finish(judge(name(1), desk.known, Policy()))] == [
        (WEB, "due")
    ]
    desk.known.shared.put_fact(FactKey(WEB, name(1)), Fact(IssueState.FILED, desk.world.now, 7))
    assert [(v.repository, v.state) for v in finish(judge(name(1), desk.known, Policy()))] == [
        (WEB, "filed")
    ]


def test_the_history_keeps_services_apart() -> None:
    desk = routed()
    for service, count in (("api", 5), ("web", 7)):
        desk.see(1, count, service=service)
    work(desk)
    expire(desk.known, int(desk.world.now) + 900)
    assert {place: some[0].bundle.total.count for place, some in work(desk).items()} == {API: 5, WEB: 7}


@pytest.mark.long
@pytest.mark.parametrize("severity", [1, CRITICAL])
def test_error_is_filed_at_the_next_tick_while_sixty_of_another_user_wait(severity: int) -> None:
    desk = Desk(github(), caps=Caps(20, 50))
    for number in range(100, 160):
        desk.see(number, user=NEIGHBOUR, severity=severity)
    desk.world.now += MINUTE
    desk.see(1, user=VICTIM, severity=0)
    outcomes = desk.tick()
    assert outcomes[name(1)].reason is Reason.CREATED
    assert sum(each.reason is Reason.CREATED for each in outcomes.values()) == (
        20 if severity == CRITICAL else 15
    )


def test_users_take_turns_and_an_error_of_several_users_gets_the_best_position() -> None:
    desk = Desk(github())
    for number in (10, 11, 12, 13):
        desk.see(number, user=NEIGHBOUR)
    desk.see(13, user=VICTIM, severity=2)
    desk.see(14, user=VICTIM)
    (some,) = work(desk).values()
    assert [int(each.bundle.group[-2:], 16) for each in some] == [13, 10, 14, 11, 12]


@pytest.mark.long
def test_further_users_get_no_issues_beyond_the_cap_but_take_turns_when_there_is_room() -> None:
    desk = Desk(github(), caps=Caps(3, 50))
    for number in range(100, 160):
        desk.see(number, user=NEIGHBOUR)
    desk.tick()
    desk.see(1, user=VICTIM)
    assert desk.file(1).reason is Reason.CAP_REACHED
    desk.world.now += 61 * MINUTE
    assert desk.file(1).reason is Reason.CREATED
    assert len(desk.github.issues) == 6


def test_updates_of_one_user_do_not_delay_the_new_issue_of_another() -> None:
    desk = Desk(github())
    desk.see(100, user=NEIGHBOUR)
    desk.tick()
    desk.world.now += 3_600
    desk.see(100, count=100, user=NEIGHBOUR)
    desk.see(1, user=VICTIM)
    assert [each.reason for each in desk.tick().values()] == [Reason.CREATED, Reason.UPDATED]


def test_user_with_a_full_backlog_does_not_block_others(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("aggregator.issues.due.schedule.WAITING", 5)
    desk = Desk(github())

    def waiting() -> int:
        work(desk)
        return len(desk.known.shared.waiting())

    for number in range(100, 110):
        desk.see(number, user=NEIGHBOUR)
    assert waiting() == 5
    assert waiting() == 5
    for number in range(10):
        desk.see(number, user=VICTIM)
    assert waiting() == 10
    assert {name(number) for number in range(5)} < desk.known.shared.waiting()


@pytest.mark.parametrize(("kind", "value"), [("mute", {"until": "forever"}), ("forget", 2**39)])
def test_muted_or_forgotten_error_frees_its_place_in_the_queue(
    monkeypatch: pytest.MonkeyPatch, kind: str, value: object
) -> None:
    monkeypatch.setattr("aggregator.issues.due.schedule.WAITING", 5)
    desk = routed()
    for number in range(100, 105):
        desk.see(number, service="api")
    work(desk)
    shared = desk.known.shared
    shared.put_decision(shared.decide(kind, name(100), value, "alice"))
    desk.see(1, service="api")
    desk.see(2, service="api")
    assert {task.bundle.group for task in work(desk)[API]} == set(map(name, (1, 101, 102, 103, 104)))


def test_errors_that_two_users_share_do_not_make_the_backlog_endless(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("aggregator.issues.due.schedule.WAITING", 5)
    desk = Desk(github())
    for number in range(100, 105):
        desk.see(number, user=NEIGHBOUR)
    work(desk)
    for number in range(50):
        desk.see(number, user=NEIGHBOUR)
        desk.see(number, user=VICTIM)
    work(desk)
    assert len(desk.known.shared.waiting()) == 10


def test_waiting_errors_whose_counts_are_gone_do_not_block_others(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("aggregator.issues.due.schedule.WAITING", 20)
    desk = routed()
    for number in range(100, 120):
        desk.known.shared.put_fact(FactKey(API, name(number)), Fact(IssueState.PENDING, 1.0))
    desk.see(1, service="api", user=VICTIM)
    assert [task.bundle.group for task in work(desk)[API]] == [name(1)]


def test_user_cannot_hand_a_backlog_over_to_a_second_id(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("aggregator.issues.due.schedule.WAITING", 5)
    desk = Desk(github())
    for number in range(100, 105):
        desk.see(number, user=NEIGHBOUR)
    work(desk)
    expire(desk.known, int(desk.world.now) + 900)
    desk.world.now += 1_800
    for number in range(5):
        desk.see(100 + number, user=65_534)
        desk.see(number, user=NEIGHBOUR)
    work(desk)
    assert len(desk.known.shared.waiting()) == 5


def test_error_stays_active_for_a_day_after_it_got_its_issue() -> None:
    """The history keeps its user meanwhile, so the issue counts against that user's share."""
    desk = Desk(github())
    desk.see(1, user=NEIGHBOUR)
    desk.tick()
    shared, now = desk.known.shared, desk.world.now
    assert (shared.waiting(), shared.active(now + 86_000), shared.active(now + 87_000)) == (
        set(),
        {name(1)},
        set(),
    )

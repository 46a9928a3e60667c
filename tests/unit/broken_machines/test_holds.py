"""Which errors a fault holds, and each way in which a hold ends."""

import pytest
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.steps import finish
from aggregator.issues.text.gap import shorten_body
from aggregator.machines.wordings import FaultKind
from aggregator.notify.events import new_error
from aggregator.notify.held import LOOK, HeldErrors
from aggregator.records.record import ErrorRecord
from aggregator.state import Fact, FactKey, IssueState
from aggregator.state.outages import all_outages
from tests.simulation.github import Stored
from tests.unit.broken_machines.fleet import DAY, HOUR, MINUTE, XID, BrokenFleet

FAULT, BUG = "gpu-7 has a GPU fault", "RuntimeError: no devices"
EVIDENCE = f"Error: {XID}"  # It is held and released like any other symptom.


@pytest.fixture
def fleet(monkeypatch):
    """Like a real node, the filer keeps only a part of each listed body."""
    monkeypatch.setattr(
        Stored, "listed", lambda it, _: replace(it.issue, body=shorten_body(it.issue.body))
    )
    return BrokenFleet()


@pytest.fixture
def symptom(fleet):
    """An error that began a minute after the fault of gpu-7."""
    fleet.break_down("gpu-7")
    fleet.world.now += MINUTE
    return fleet.fail("gpu-7")


def test_a_fault_gets_one_issue_with_its_evidence_its_symptoms_and_the_way_back(fleet, symptom):
    fleet.fail("gpu-1", "illegal memory access")
    assert fleet.titles() == ["RuntimeError: illegal memory access", FAULT]
    assert fleet.reason(symptom) is Reason.HELD
    body = fleet.issue(FAULT).body
    assert "GPU has fallen off the bus" in body
    assert f"- `{symptom[:11]}` RuntimeError: no devices" in body
    assert "`aggregator machines clear`" in body
    assert "illegal memory access" not in body


def test_the_issue_of_a_fault_follows_its_held_errors_and_keeps_the_words_of_people(fleet, symptom):
    fleet.titles()
    number = fleet.issue(FAULT).number
    fleet.github.edit(number, fleet.issue(FAULT).body + "\nA technician comes at noon.")
    later = fleet.fail("gpu-7", "launch failure")
    fleet.fail("gpu-1", times=1)
    fleet.titles()
    body = fleet.issue(FAULT).body
    assert (later[:11] in body, symptom[:11] in body, body.endswith("at noon.")) == (True, False, True)


@pytest.mark.parametrize(
    ("seconds", "is_held"), [(-301, False), (-299, True), (0, True), (1_799, True), (1_801, False)]
)
def test_a_symptom_begins_between_five_minutes_before_and_thirty_after_the_fault(
    fleet, seconds, is_held
):
    if seconds >= 0:
        fleet.break_down("gpu-7")
        fleet.world.now += seconds
    error = fleet.fail("gpu-7")
    if seconds < 0:
        fleet.world.now -= seconds
        fleet.break_down("gpu-7")
    assert fleet.is_held(error) is is_held


def test_a_recurring_fault_does_not_hold_a_bug_that_begins_hours_after_it(fleet):
    for _ in range(8):
        fleet.break_down("gpu-7")
        fleet.wait(15 * MINUTE)
    fleet.fail("gpu-7")
    assert fleet.titles() == [BUG, FAULT]


def test_an_occurrence_on_a_healthy_machine_releases_the_error(fleet, symptom):
    assert fleet.titles() == [FAULT]
    fleet.fail("gpu-1", times=1)
    assert fleet.titles() == [BUG, FAULT]


def test_a_second_faulty_machine_keeps_the_hold_and_a_third_one_ends_it(fleet, symptom):
    for machine, is_held in (("gpu-8", True), ("gpu-9", False)):
        fleet.wait(HOUR + 7 * MINUTE)
        fleet.fail("gpu-7")
        fleet.world.now += 6 * MINUTE
        fleet.break_down(machine)
        fleet.fail(machine)
        assert fleet.is_held(symptom) is is_held


def test_an_occurrence_on_a_machine_before_its_own_fault_releases_the_error(fleet, symptom):
    fleet.world.now += HOUR
    fleet.fail("gpu-8")
    fleet.world.now += HOUR
    fleet.break_down("gpu-8")
    assert not fleet.is_held(symptom)


def test_nodes_with_one_name_are_one_machine(fleet):
    fleet.break_down("gpu-7/a")
    fleet.break_down("GPU-7/b")
    for pod in "bcd":
        fleet.fail(f"gpu-7/{pod}")
    assert [title.lower() for title in fleet.titles()] == [FAULT.lower()]


@pytest.mark.parametrize("reason", ["completed", "not_planned"])
def test_an_occurrence_after_the_closing_releases_the_error(fleet, symptom, reason):
    fleet.close(FAULT, reason)
    assert fleet.titles() == []
    fleet.fail("gpu-7", times=1)
    assert fleet.titles() == [BUG]


@pytest.mark.long
@pytest.mark.parametrize("is_closed", [True, False])
@pytest.mark.parametrize("is_marked_due", [True, False])
def test_a_symptom_that_has_ended_gets_no_issue_when_the_counts_grow_old(
    fleet, is_closed, is_marked_due
):
    fleet.break_down("gpu-7")
    symptom = fleet.fail("gpu-7", ended=True)
    if is_marked_due:  # An older node knows no holds.
        fact = Fact(IssueState.PENDING, fleet.world.now)
        fleet.known.shared.put_fact(FactKey(fleet.github.repository, symptom, 0), fact)
    for _ in range(5):
        fleet.wait(HOUR)
        fleet.fail("gpu-7", ended=True)
    if is_closed:
        fleet.close(FAULT)
    fleet.wait(5 * DAY)
    fleet.desk = fleet.desk.restarted()
    assert fleet.titles() == ([] if is_closed else [FAULT])


@pytest.mark.long
def test_an_occurrence_more_than_a_day_after_the_first_releases_the_error(fleet, symptom):
    for hours, titles in ((12, [FAULT]), (11, [FAULT]), (2, [EVIDENCE, BUG, FAULT])):
        fleet.wait(hours * HOUR)
        fleet.break_down("gpu-7")
        fleet.fail("gpu-7")
        assert fleet.titles() == titles


@pytest.mark.long
@pytest.mark.parametrize("days", [2, 29, 40])
@pytest.mark.parametrize("machine", ["gpu-9", "gpu-7"])
def test_the_same_fault_much_later_holds_the_same_errors(fleet, symptom, days, machine):
    fleet.close(FAULT)
    fleet.wait(days * DAY)
    fleet.break_down(machine)
    fleet.fail(machine)
    assert fleet.titles() == [f"{machine} has a GPU fault"]
    fleet.wait(2 * HOUR)
    fleet.fail(machine)
    assert fleet.titles() == [f"{machine} has a GPU fault"]


def test_a_fault_that_returns_after_the_repair_reopens_its_issue_and_holds_again(fleet, symptom):
    fleet.close(FAULT)
    fleet.wait(HOUR)
    fleet.break_down("gpu-7")
    fleet.fail("gpu-7")
    assert (fleet.titles(), fleet.issue(FAULT).number) == ([FAULT], 1)


def test_a_failed_repair_reopens_the_issue_without_a_grace_period(fleet, symptom):
    fleet.desk.settings = replace(fleet.desk.settings, closing_grace=15.0 * MINUTE)
    fleet.desk.policy = replace(fleet.desk.policy, grace=15.0 * MINUTE)
    fleet.close(FAULT)
    fleet.break_down("gpu-7")
    later = fleet.fail("gpu-7", "launch failure")
    assert (fleet.is_held(later), fleet.titles()) == (True, [FAULT])


def test_the_symptoms_of_a_second_fault_stay_held_after_the_second_closing(fleet, symptom):
    fleet.close(FAULT)
    fleet.wait(2 * HOUR)
    fleet.break_down("gpu-7")
    later = fleet.fail("gpu-7", "launch failure")
    fleet.close(FAULT)
    assert (fleet.is_held(symptom), fleet.is_held(later), fleet.titles()) == (True, True, [])


def test_a_second_fault_that_joins_an_outage_holds_its_symptoms(fleet, symptom):
    fleet.close(FAULT)
    fleet.wait(2 * HOUR)
    for machine in ("gpu-1", "gpu-2", "gpu-3", "gpu-4", "gpu-5", "gpu-7"):
        fleet.break_down(machine)
    fleet.fail("gpu-7", "launch failure")
    assert fleet.titles() == [EVIDENCE, "Outage: several machines have a GPU fault"]


def test_a_fault_whose_issue_is_reopened_no_more_holds_no_lasting_error(fleet, symptom):
    fleet.desk.settings = replace(fleet.desk.settings, flap_limit=0)
    fleet.close(FAULT)
    fleet.wait(HOUR)
    fleet.break_down("gpu-7")
    fleet.fail("gpu-7")
    fleet.wait(HOUR)
    fleet.fail("gpu-7")
    assert fleet.titles() == [BUG]


def test_a_hold_that_ends_without_an_occurrence_lets_the_next_run_file_the_error(fleet, symptom):
    fleet.titles()
    fleet.titles()
    fleet.desk.rule("machine", "gpu-7", "renamed")
    assert fleet.titles() == [BUG, FAULT]


def test_refile_overrides_the_hold(fleet, symptom):
    fleet.desk.rule("generation", symptom, 1)
    assert fleet.titles() == [BUG, FAULT]


def test_an_error_with_an_open_issue_is_never_held(fleet):
    error = fleet.fail("gpu-7")
    fleet.titles()
    fleet.break_down("gpu-7")
    fleet.fail("gpu-7")
    assert not fleet.is_held(error)


@pytest.mark.long
def test_a_held_error_reopens_its_closed_issue_only_when_it_is_released(fleet):
    fleet.fail("gpu-1")
    fleet.close(BUG)
    fleet.wait(2 * DAY)
    fleet.break_down("gpu-7")
    fleet.fail("gpu-7")
    assert fleet.titles() == [FAULT]
    fleet.fail("gpu-1")
    assert (fleet.titles(), fleet.issue(BUG).number) == ([BUG, FAULT], 1)


def test_an_error_that_has_waited_for_its_issue_since_an_earlier_day_is_not_held(fleet):
    error = fleet.fail("gpu-1")
    fleet.known.shared.put_fact(
        FactKey(fleet.github.repository, error, 0), Fact(IssueState.PENDING, fleet.world.now)
    )
    fleet.world.now += 2 * DAY
    fleet.break_down("gpu-7")
    fleet.fail("gpu-7")
    assert fleet.titles() == [BUG, FAULT]


def test_a_muted_fault_holds_only_while_it_has_an_open_issue(fleet):
    for machine, has_issue in (("gpu-7", True), ("gpu-8", False)):
        fault, error = fleet.break_down(machine), fleet.fail(machine, f"failure {'x' * has_issue}")
        if has_issue:
            fleet.titles()
        fleet.desk.rule("mute", fault, {"until": "forever"})
        assert fleet.is_held(error) is has_issue


def test_a_fault_without_a_route_holds_only_errors_that_have_no_route_either(fleet, symptom):
    fleet.desk.policy = replace(
        fleet.desk.policy, repository="", routes={"trainer": fleet.github.repository}
    )
    assert not fleet.is_held(symptom)
    fleet.desk.policy = replace(fleet.desk.policy, routes={})
    assert fleet.reason(symptom) is Reason.HELD


def test_a_fault_that_a_threshold_keeps_from_its_issue_holds_nothing(fleet, symptom):
    fleet.desk.policy = replace(fleet.desk.policy, by_severity={"critical": 2}, is_threshold_set=True)
    assert fleet.titles() == [BUG]


def test_the_issue_and_the_notification_name_a_machine_whose_name_was_generated(fleet):
    machine = "gke-prod-gpu-pool-a1b2c3d4-x9z8"
    fault, title = fleet.break_down(machine), f"{machine} has a GPU fault"
    assert fleet.titles() == [title]
    assert finish(new_error(fault, fleet.known, "", fleet.world.now)).title == title


def test_two_faults_of_one_machine_get_two_issues(fleet):
    fleet.break_down("gpu-7")
    fleet.break_down("gpu-7", FaultKind.DISK)
    assert fleet.titles() == ["gpu-7 has a GPU fault", "gpu-7 has a disk fault"]


def test_held_errors_begin_no_outage_until_they_are_released(fleet):
    def fail_everywhere(machine):
        for word in ("cache", "log", "upload", "index", "model"):
            fleet.fail(machine, f"cannot write the {word}: No space left on device")

    fleet.break_down("gpu-7", FaultKind.FULL_DISK)
    fail_everywhere("gpu-7")
    assert (fleet.titles(), all_outages(fleet.known.shared)) == (["gpu-7 has a full disk"], {})
    fail_everywhere("gpu-1")
    assert len(fleet.titles()) == 2
    assert len(all_outages(fleet.known.shared)) == 1


def test_five_machines_with_one_kind_of_fault_form_an_outage_that_holds_their_symptoms(fleet):
    for number in range(5):
        fleet.break_down(f"gpu-{number}")
    symptom = fleet.fail("gpu-3")
    assert fleet.titles() == [EVIDENCE, "Outage: several machines have a GPU fault"]
    body = fleet.issue("Outage").body
    assert (symptom[:11] in body, "nvidia-smi" in body, "gpu-4" in body) == (True, True, True)
    fleet.close("Outage")
    assert fleet.is_held(symptom)
    fleet.fail("gpu-3")
    assert fleet.titles() == [EVIDENCE, BUG]


def test_a_new_error_is_announced_when_its_hold_ends(fleet, symptom):
    held, policy = HeldErrors(fleet.known), fleet.desk.policy
    other, fault = fleet.fail("gpu-7", "launch failure"), fleet.break_down("gpu-7")
    assert finish(held.take([fault, symptom, other], policy, 0.0)) == [fault]
    fleet.world.now += 1
    fleet.count("gpu-1", ErrorRecord(type="RuntimeError", message="no devices"))
    assert finish(held.take([], policy, 1.0)) == [symptom]
    fleet.desk.rule("mute", fault, {"until": "forever"})
    assert finish(held.take([], policy, 1.0 + LOOK)) == [other]
    assert finish(held.take([], policy, 2.0 + 2 * LOOK)) == []


@pytest.mark.parametrize(
    ("evidence", "occurrences", "is_held"),
    [
        ([0], [1, 29], True),
        ([0], [1, 31], False),
        ([0, 20, 40, 60], [1, 35, 89], True),
        ([0, 120], [1, 121], True),
        ([0, 120], [1, 60, 121], False),
    ],
)
def test_a_full_disk_explains_only_the_half_hour_after_its_evidence(
    fleet, evidence, occurrences, is_held
):
    start = fleet.world.now
    for minute in sorted(evidence + occurrences):
        fleet.world.now = start + minute * MINUTE
        if minute in evidence:
            fleet.break_down("gpu-7", FaultKind.FULL_DISK)
        else:
            fleet.fail("gpu-7")
    fleet.wait(2 * HOUR)
    assert (BUG not in fleet.titles()) is is_held

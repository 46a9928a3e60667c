"""The record of running releases stays true, small and cheap."""

import msgspec
import pytest

from aggregator.cluster.replica import DECISION_BYTES
from aggregator.counts.tally import NAME_BYTES
from aggregator.releases import run_table
from aggregator.releases.run_table import RunTable
from aggregator.state import SharedState, kinds
from aggregator.state.runs import KEPT_RELEASES, RunReport
from tests.unit.releases.fleet import START, STEP, Fleet

MINUTE, HOUR, DAY = 60, 3_600, 86_400


def running_for_an_hour(size, full_nodes=1):
    fleet = Fleet(size + 1, full_nodes)  # The last machine is fresh.
    for node in fleet.nodes[:size]:
        node.start("old")
    fleet.wait(HOUR)
    return fleet


@pytest.mark.long
def test_a_deploy_to_10000_light_nodes_causes_at_most_50_writes():
    fleet = Fleet(10_000)
    fleet.deploy(None, "old", 15 * MINUTE)
    fleet.wait(5 * MINUTE)
    fleet.writes = fleet.calls = 0
    fleet.deploy("old", "new", 10 * MINUTE)
    fleet.wait(20 * MINUTE)
    assert (fleet.list_running(), fleet.runs.find("new").replaces) == (["new"], "old")
    assert fleet.writes <= 50
    assert fleet.calls < 30_000  # Idle nodes make about 20,000 calls in this half hour.


@pytest.mark.parametrize(
    ("seconds", "machines"), [(0, 1), (30, 1), (55, 1), (0, 180), (30, 180), (90, 180)]
)
def test_a_job_that_runs_every_minute_causes_at_most_ten_writes_an_hour(seconds, machines):
    fleet, writes = Fleet(machines), []
    for second in range(0, 3 * HOUR, STEP):
        if second % MINUTE == 0:
            fleet.nodes[second // MINUTE % machines].start("1.0")
        if second >= seconds and (second - seconds) % MINUTE == 0:
            fleet.nodes[(second - seconds) // MINUTE % machines].stop("1.0")
        fleet.wait(STEP)
        writes.append(fleet.writes)
    hour = HOUR // STEP
    assert max(writes[step + hour] - writes[step] for step in range(hour, 2 * hour)) <= 10
    assert fleet.runs.find("1.0").is_intermittent
    assert fleet.runs.last_seen >= fleet.now - 21 * MINUTE


def test_a_crash_loop_never_looks_steady_and_its_end_is_noticed():
    fleet = Fleet(1)
    [node] = fleet.nodes
    for restarts in range(200):
        node.start("1.0")
        fleet.wait(20)
        release = fleet.runs.find("1.0")
        assert (
            not restarts
            or not release.is_running(fleet.now)
            or release.has_restarted_within(30, fleet.now)
        )
    fleet.wait(3 * MINUTE)
    assert (fleet.list_running(), fleet.runs.find("1.0").is_intermittent) == (["1.0"], False)


@pytest.mark.parametrize("skew", [0, -HOUR, HOUR])
def test_a_steady_release_runs_without_a_gap_until_it_stops(skew):
    fleet = Fleet(1)
    [node] = fleet.nodes
    node.skew = skew
    node.start("1.0")
    for _ in range(3 * HOUR // STEP):
        fleet.wait(STEP)
        assert fleet.list_running() == ["1.0"]
    node.stop("1.0")
    fleet.wait(STEP)
    assert fleet.list_running() == []
    fleet.writes = 0
    fleet.wait(3 * HOUR)
    assert fleet.writes == 0


@pytest.mark.parametrize(("age", "silence"), [(5 * MINUTE, 3 * MINUTE), (HOUR, 30 * MINUTE)])
def test_silence_ends_a_run(age, silence):
    fleet = Fleet(1)
    fleet.nodes[0].start("1.0")
    fleet.wait(age)
    fleet.nodes[0].is_killed = True
    fleet.wait(silence)
    assert fleet.list_running() == []


def test_the_old_release_still_runs_if_its_witness_becomes_the_canary():
    fleet = running_for_an_hour(2)
    for node, running in zip(fleet.nodes, (["old", "new"], ["new"]), strict=False):
        assert fleet.runs.find("old").run.witness == node.peer
        node.stop("old")
        node.start("new")
        fleet.wait(STEP)
        assert fleet.list_running() == running


@pytest.mark.parametrize("place", ["in place", "beside it", "on a spare machine", "on a fresh machine"])
def test_a_release_does_not_replace_a_canary_that_was_rolled_back(place):
    fleet = running_for_an_hour(1)
    worker, spare = fleet.nodes
    canary = spare if place == "on a spare machine" else worker
    if place == "in place":
        worker.stop("old")
    canary.start("bad")
    fleet.wait(MINUTE)
    canary.stop("bad")
    if place == "in place":
        worker.start("old")
    fleet.wait(20 * MINUTE if canary is spare else STEP)
    (spare if place == "on a fresh machine" else canary).start("next")
    fleet.wait(STEP)
    assert [each.replaces for each in fleet.runs.releases] == ["", "old", "old"]


def test_a_running_release_outlasts_many_canaries_and_evicted_ones_stay_away():
    fleet = running_for_an_hour(1, full_nodes=3)
    for number in range(2 * KEPT_RELEASES):
        fleet.nodes[1].start(f"canary-{number}")
        fleet.wait(MINUTE)
        fleet.nodes[1].stop(f"canary-{number}")
        fleet.wait(5 * MINUTE)
    assert (len(fleet.runs.releases), fleet.list_running()) == (KEPT_RELEASES, ["old"])
    fleet.writes = 0
    fleet.wait(HOUR)
    assert fleet.writes <= 6


def report(service, release="1.0", at=START, environment=""):
    return RunReport(service, environment, release, at, at, at, True)


def test_the_longest_names_fit_into_a_decision():
    table, long = RunTable(), "x" * NAME_BYTES
    for number in range(2 * KEPT_RELEASES):
        table.record([report(long, f"{number:0{NAME_BYTES}}", START + number, long)], "p" * 52, START)
    [(subject, runs)] = table.list_unwritten().items()
    decision = SharedState().decide(*kinds.RUNS.change(subject, value=runs), "p" * 52)
    assert kinds.is_valid_decision(decision)
    assert len(msgspec.msgpack.encode(decision)) < DECISION_BYTES - 100


def test_a_node_restores_the_release_that_a_concurrent_decision_lacks():
    one, other = RunTable(), RunTable()
    one.record([report("shop", "1.0")], "first", START)
    other.record([report("shop", "1.1")], "second", START)
    one.on_stored(*other.list_unwritten().popitem())
    subject, joined = one.list_unwritten().popitem()
    assert [each.name for each in joined.releases] == ["1.0", "1.1"]
    for table in (one, other):
        table.on_stored(subject, joined)
        assert not table.list_unwritten()


def test_at_the_limit_a_service_takes_over_the_decision_of_an_idle_service(monkeypatch):
    monkeypatch.setattr(run_table, "MOST_SERVICES", 2)
    table, later = RunTable(), START + 2 * DAY
    table.record([report("idle"), report("busy"), report("late")], "peer", START)
    before = table.list_unwritten()
    assert ([each.service for each in before.values()], table.refused) == (["idle", "busy"], 1)
    table.record([report("busy", at=later), report("late", at=later)], "peer", later)
    after = table.list_unwritten()
    assert after.keys() == before.keys()
    assert {each.service for each in after.values()} == {"busy", "late"}

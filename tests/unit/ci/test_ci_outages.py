"""When failed workflows are one outage, and when it ends."""

import msgspec
import pytest
from msgspec.structs import replace

from aggregator.ci.calls import AnalyzeLog, ListAnnotations, ListJobs
from aggregator.ci.issues.text import status_line
from aggregator.ci.logs.analyze import Analyzer
from aggregator.ci.runs import Job, Run
from aggregator.ci.states.outages import OutageFilter, end_if_over
from aggregator.ci.states.tracker import Tracker
from aggregator.cluster.replica import DECISION_BYTES
from aggregator.issues.task import FilingSettings
from aggregator.pulls.proposing.recurring import is_fixable
from aggregator.state import Decision, SharedState
from aggregator.state.ci import CiError
from tests.fleet.workflows import failing, job_log

START = 1_800_000_000
DOWN = job_log("npm error 503 Service Unavailable - GET https://pkg.example/a")
SILENT = job_log("curl: (6) Could not resolve host: pkg.example")
IN_TEST = failing("test_a", why="HTTPError: 503 Server Error for url: https://pkg.example/a")
UNPAID = ("The job was not started because recent account payments have failed",)


class Story:
    """Each poll starts from the stored state, as after a restart."""

    def __init__(self):
        self.errors, self.runs, self.found = {}, [], []

    def play(self, minute, workflows, log=DOWN, **fields):
        """One poll. `log`: empty for green runs, or the annotations of jobs that did not start."""
        at, first = START + 60 * minute, len(self.runs)
        for number, name in enumerate(workflows, first + 1):
            run = Run(
                repository="acme/shop", id=2**40 + number, number=number, path=f"{name}.yml", name=name,
                branch="main", commit=f"{minute}".ljust(40, "f"), started=at - 30, ended=at,
                conclusion="success" if log == "" else "failure",
            )  # fmt: skip
            self.runs.append((replace(run, **fields), log))
        return self.poll(self.runs[first:], minute)

    def poll(self, runs, minute):
        stored = msgspec.msgpack.decode(msgspec.msgpack.encode(self.errors), type=dict[str, CiError])
        tracker = Tracker(stored, {}, lambda _: Analyzer())
        outages = OutageFilter(tracker)
        for run, log in runs:
            outages.add(examine(tracker, run, log), self.found)
        now = START + 60 * minute
        self.errors = {group: end_if_over(each, now) for group, each in tracker.errors.items()}
        return self.list_open()

    def list_open(self):
        names = {run.workflow: run.name for run, _ in self.runs}
        return sorted(
            "outage " + "".join(hit.name for hit in each.outage.hits)
            if each.outage
            else names[each.workflow]
            for each in self.errors.values()
            if each.is_open
        )


def examine(tracker, run, log):
    steps, answer = tracker.examine(run, []), None
    while True:
        try:
            call = steps.send(answer)
        except StopIteration as end:
            return end.value
        match call:
            case ListJobs():
                answer = (
                    Job(
                        run.id,
                        "build",
                        run.conclusion,
                        has_run=isinstance(log, str),
                        runner=f"on {run.name}",
                    ),
                )
            case ListAnnotations():
                answer = log
            case AnalyzeLog():
                analyzer = Analyzer()
                analyzer.feed(log.encode())
                answer = analyzer.finish()
            case _:
                answer = call.work()


@pytest.fixture
def story():
    """Reading the runs again must change nothing at the end of any story."""
    story = Story()
    yield story
    before = story.errors
    for first in (0, len(story.runs) // 2, -1):
        story.poll(story.runs[first:], 0)
        assert story.errors == before


def test_failures_of_one_poll_are_only_the_outage_which_gets_no_pull_request(story):
    assert story.play(0, "abcd") == ["outage abcd"]
    ((group, error),) = story.errors.items()
    assert [each.group for each in story.found] == [group] * 4
    shared = SharedState()
    shared.put_decision(shared.decide("ci-error", group, msgspec.to_builtins(error), "filer"))
    assert not is_fixable(shared, group, "acme/shop")


@pytest.mark.long
def test_real_failure_between_those_of_an_outage_stays(story):
    source = Story()
    for minute, (name, log) in enumerate([("a", DOWN), ("x", failing("test_a")), ("bc", DOWN)]):
        source.play(minute, name, log)
    story.runs = source.runs
    assert story.poll(story.runs, 3) == ["outage abc", "x"]
    assert len(story.found) == 4


def test_outage_goes_on_if_a_run_fails_that_began_with_the_green_one(story):
    story.play(0, "abc")
    assert story.play(80, "a", "") == []
    assert story.play(85, "b", started=story.runs[-1][0].started) == ["outage abc"]


def test_commit_that_passes_after_an_outage_is_not_flaky():
    source, tracker = Story(), Tracker({}, {}, lambda _: Analyzer())
    source.play(0, "abc")
    again = [
        (replace(run, attempt=2, conclusion="success", started=START + 600, ended=START + 660), "")
        for run, _ in source.runs
    ]
    for run, log in source.runs + again:
        OutageFilter(tracker).add(examine(tracker, run, log), [])
    assert [each.phase for each in tracker.errors.values() if not each.outage] == ["fixed"] * 2
    assert [each.results[0].flaky for each in tracker.summaries.values()] == [False] * 3


def test_filed_errors_stay_and_close_as_usual(story):
    story.play(0, "a")
    assert story.play(30, "b", SILENT) == ["a", "b"]
    assert story.play(59, "cd") == ["a", "b", "outage abcd"]
    assert story.play(70, "ab", "") == ["outage abcd"]


@pytest.mark.long
def test_other_hosts_repeats_and_late_failures_make_no_outage(story):
    story.play(0, "a")
    story.play(70, "abbc")
    assert story.play(71, "d", DOWN.replace("pkg.", "other.")) == list("abcd")


@pytest.mark.parametrize(("annotations", "first"), [(UNPAID, "outage a"), (None, "a")])
def test_spending_limit_is_an_outage_at_once_if_the_token_can_read_it(story, annotations, first):
    assert story.play(0, "a", annotations) == [first]
    assert story.play(1, "bcd", annotations)[-1] == "outage abcd"


@pytest.mark.long
def test_outage_needs_a_quiet_hour_and_a_green_run_after_its_last_failure(story):
    story.play(0, "abc")
    story.play(5, "a", "")
    story.play(50, "b")
    story.play(50, "x", "")
    assert story.poll([], 300) == ["outage abc"]
    story.play(301, "c")
    story.play(302, "a", "")
    assert story.poll([], 360) == ["outage abc"]
    assert story.poll([], 361) == []


def test_workflow_that_fails_for_longer_or_for_another_reason_has_its_own_error(story):
    story.play(0, "abc")
    assert story.play(1, "b", failing("test_a")) == ["b", "outage abc"]
    story.play(2, "b", "")
    assert story.play(90, "c") == ["c"]


def test_workflow_that_was_broken_before_does_not_keep_the_outage_open(story):
    story.play(0, "x")
    story.play(100, "abc")
    story.play(110, "a", "")
    story.play(150, "x")
    assert story.poll([], 160) == ["x"]


@pytest.mark.long
def test_outage_returns_as_the_same_error_and_makes_no_test_flaky(story):
    for minute, workflows in ((0, "abc"), (500, "abd"), (1000, "abe")):
        assert story.play(minute, workflows, IN_TEST) == [f"outage {workflows}"]
        assert story.play(minute + 60, workflows, "") == []
    assert len(story.errors) == 1


@pytest.mark.long
def test_largest_outage_fits_into_a_decision(story):
    long = {"site": "h" * 200, "event": "e" * 99, "repository": "r" * 140}
    names, log = [f"{n} {'w ' * 50}" for n in range(70)], DOWN.replace("pkg.", "pkg." * 50)
    story.play(0, names, log, **long)
    story.play(70, "a", "", **long)
    for n in range(6):
        story.play(100 * (n + 1), [names[n]], log, **long)
    (error,) = (each for each in story.errors.values() if each.outage)
    decision = Decision("ci-error", "s" * 35, error, 2**40, "p" * 60)
    assert error.outage.has_more
    assert len(msgspec.msgpack.encode(decision)) <= DECISION_BYTES


def test_outage_names_the_runners_of_its_jobs(story):
    story.play(0, "abc")
    (error,) = (each for each in story.errors.values() if each.outage)
    line = status_line(error, FilingSettings(node="", login="", marker_key=b""), START, 0)
    assert "It occurred on the self-hosted runners `on c`, `on b` and `on a`." in line

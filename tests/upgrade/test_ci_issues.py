"""The issues that releases filed for CI still close, and get no twin. `record_ci.py` made the fixtures."""

import msgspec
import pytest

from aggregator.ci.logs.record import failed_job_of
from aggregator.state import kinds
from tests.month.plan import DAY
from tests.simulation.github import Stored
from tests.upgrade.ci_stories import CHANGED_PACKAGES, STORIES, Project, Recorded
from tests.upgrade.machine import FIXTURES
from tests.upgrade.stored import SINCE_0_18

# 7725e72 writes the same bytes as 0065cf7.
RELEASES = ("125679b", "0065cf7", "4f0f847", "0e419dd", "79bb508", "88f5eb5", "c99da51", "2620de2")
CASES = [
    (release, name)
    for release in RELEASES
    for name in STORIES
    if name != CHANGED_PACKAGES or release in SINCE_0_18
]
FEWER = "several tests, then fewer"


def upgraded(name, release="125679b"):
    lines = (FIXTURES / f"{release}-ci.jsonl").read_bytes()
    old = dict(msgspec.json.Decoder(tuple[str, Recorded]).decode_lines(lines))[name]
    project = Project(STORIES[name])
    github, known = project.github, project.filer.known
    for result in project.story.before.split():
        project.add_runs(result)
    for decision in old.decisions:
        known.shared.put_decision(decision)
    for key, fact in old.facts:
        known.shared.put_fact(key, fact)
    for issue, comments in old.issues:
        github.issues[issue.number] = Stored(issue, lambda: 0.0, lambda: github.world.now)
        github.issues[issue.number].comments = list(comments)
    github.refs = old.refs
    github.world.now += 600
    project.start_filer(known)
    project.filer.samples = old.samples
    project.file()
    shown = [(each.issue.open, each.comments) for each in github.issues.values()]
    assert shown == [(issue.open, comments) for issue, comments in old.issues], (
        "the upgrade changed an issue"
    )
    assert old.issues
    project.old_issues = len(old.issues)
    return project


def assert_old_issues_are(project, *, is_open):
    issues = [each.issue for each in project.github.issues.values()]
    assert [each.open for each in issues] == [is_open] * project.old_issues, [
        each.title for each in issues
    ]


def turn_green(project):
    project.add_runs("green")
    project.file()
    if "rerun" in project.story.before:
        project.github.world.now += 7 * DAY
        project.file()


@pytest.mark.long
@pytest.mark.parametrize(("release", "name"), CASES)
def test_old_issue_closes_when_the_next_run_is_green(name, release):
    project = upgraded(name, release)
    turn_green(project)
    assert_old_issues_are(project, is_open=False)


@pytest.mark.parametrize(("release", "name"), [each for each in CASES if FEWER not in each])
@pytest.mark.long
def test_old_issue_gets_no_twin_when_it_fails_again_and_then_closes(name, release):
    project = upgraded(name, release)
    for _ in range(3):  # so often that a flaky failure reopens, too
        project.add_runs("red", project.story.later)
        project.file()
    assert_old_issues_are(project, is_open=True)
    turn_green(project)
    assert_old_issues_are(project, is_open=False)


@pytest.mark.parametrize("release", SINCE_0_18)
def test_old_issue_keeps_the_packages_that_changed_since_the_last_green_run(release):
    project = upgraded(CHANGED_PACKAGES, release)
    ((group, sample),) = project.filer.samples.items()
    job, error = failed_job_of(sample), project.filer.known.shared.read(kinds.CI_ERROR, group)
    assert job.since_green == error.since_green
    assert [commit[0] for commit in error.commits] == ["1", "2"]
    assert (error.packages[0], len(error.packages), error.more_packages) == ("openai 1.0 → 2.0", 10, 2)
    (trace,) = job.stack_traces
    assert 'File "shop/chat.py", line 4, in reply' in trace

    project.story = project.story._replace(packages=())  # Now only the stored decision knows them.
    project.add_runs("red")
    project.file()
    (stored,) = project.github.issues.values()
    assert "It failed 2 times" in stored.issue.body
    assert "Since the last green run: openai 1.0 → 2.0, " in stored.issue.body
    assert ", and 2 more." in stored.issue.body


def test_tests_that_fail_without_the_one_that_names_an_old_issue_get_their_own():
    """125679bd did the same. It stored no tests, so these cannot be told from newly broken ones."""
    project = upgraded(FEWER)
    project.add_runs("red", project.story.later)
    project.file()
    assert [each.issue.open for each in project.github.issues.values()] == [True, True]
    turn_green(project)
    assert [each.issue.open for each in project.github.issues.values()] == [False, False]


@pytest.mark.long
def test_old_issue_of_a_docker_build_keeps_one_reason_and_hides_no_other():
    project = upgraded("a script in a Docker build")
    output = project.story.output
    for text, issues in (
        (output, 1),
        (output.replace("not found", "Permission denied"), 2),
        (output, 2),
    ):
        project.add_runs("red", text)
        project.file()
        assert len(project.github.issues) == issues

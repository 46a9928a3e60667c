"""The issues that releases filed for CI still close, and get no twin. `record_ci.py` made the fixtures."""

import msgspec
import pytest

from tests.month.plan import DAY
from tests.simulation.github import Stored
from tests.upgrade.ci_stories import STORIES, Project, Recorded
from tests.upgrade.machine import FIXTURES

RELEASES = ("125679b", "0065cf7", "4f0f847", "0e419dd")  # 7725e72 writes the same bytes as 0065cf7.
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
        github.issues[issue.number] = Stored(issue, lambda: 0.0)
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
@pytest.mark.parametrize("name", STORIES)
@pytest.mark.parametrize("release", RELEASES)
def test_old_issue_closes_when_the_next_run_is_green(name, release):
    project = upgraded(name, release)
    turn_green(project)
    assert_old_issues_are(project, is_open=False)


@pytest.mark.parametrize("name", [each for each in STORIES if each != FEWER])
@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.long
def test_old_issue_gets_no_twin_when_it_fails_again_and_then_closes(name, release):
    project = upgraded(name, release)
    for _ in range(3):  # so often that a flaky failure reopens, too
        project.add_runs("red", project.story.later)
        project.file()
    assert_old_issues_are(project, is_open=True)
    turn_green(project)
    assert_old_issues_are(project, is_open=False)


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

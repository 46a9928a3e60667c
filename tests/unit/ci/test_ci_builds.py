"""The key line is the reason inside a Docker build or below a heading."""

import pytest
from msgspec.structs import replace

from aggregator.ci.logs.failures import describe_job
from aggregator.ci.logs.record import name_failure
from aggregator.ci.runs import Job
from aggregator.ci.states.owners import Owners
from aggregator.signature import sign
from aggregator.state.ci import CiError
from tests.names.entrances import RUN
from tests.unit.build_logs import BUILDERS, BUILDS, HEADINGS, action, buildkit, classic
from tests.unit.ci_logs import analyze, failed_job, step


def key_line(output):
    return analyze(step("make", output)).key_lines[0].text


@pytest.mark.long
def test_each_reason_of_a_build_is_one_error_with_any_builder_step_and_time():
    names = set()
    for command, output, words in BUILDS:
        records = [
            failed_job("make", builder(command, output, *place))
            for builder in BUILDERS
            for place in ((7, "0.412"), (12, "31.07"))
        ]
        assert all(words in each.message for each in records), words
        (name,) = {sign(each).group for each in records}
        names.add(name)
    assert len(names) == len(BUILDS)


@pytest.mark.long
@pytest.mark.parametrize("builder", [buildkit, classic])
def test_first_diagnostic_counts_in_a_long_output(builder):
    assert key_line(builder("make", "a.c:1:1: error: no type\n" + "compiling b.c\n" * 300)).endswith(
        "no type"
    )


def test_a_script_may_go_on_after_a_failed_build():
    assert "Permission" in key_line(buildkit("make", "") + "\ncp: out: Permission denied")


@pytest.mark.long
@pytest.mark.parametrize(("output", "words"), HEADINGS)
def test_key_line_is_the_reason_below_a_heading(output, words):
    assert words in key_line(output)


@pytest.mark.parametrize(
    ("output", "cause"),
    [
        (HEADINGS[0][0], "test Build failed in"),
        (HEADINGS[2][0], "error during build:"),
        (
            action("make", "the licence has expired"),
            "failed to build: failed to solve: process <q> did not complete successfully: exit code: <n>",
        ),
    ],
    ids=["vite", "heading", "docker"],
)
def test_an_open_error_of_an_earlier_release_keeps_the_failure(output, cause):
    failure = describe_job(RUN, Job(1, "test", "failure"), analyze(step("make", output)))
    group = sign(name_failure(failure, cause)).group
    error = replace(CiError(RUN.repository, RUN.workflow), phase="broken")
    assert Owners(RUN, {}).share([failure])[0].group != group
    assert Owners(RUN, {group: error}).share([failure])[0].group == group

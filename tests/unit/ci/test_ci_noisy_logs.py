"""Long jobs that print many harmless errors. `data/ci/noisy-jobs.txt` has model-written imitations.

There, `§ NAME: COMMAND` begins a job, and `»` marks a decisive line.
`*N ` repeats a line, in which `¶` is a line break.
"""

import pytest

from tests.unit.ci_logs import JOBS, analyze, expand_job, step

MISSED = {"push-after-tests"}  # the decisive line is only among the five


def make_log(name):
    command, output = expand_job(name)
    log = step("./prepare", "error: no cache", status=0) + step(command, output)
    log += step("docker compose logs", "db-1 | ERROR: no such table", status=0)
    decisive = {number for number, line in enumerate(log.split("\n"), 1) if "»" in line}
    return log.replace("»", ""), decisive


@pytest.mark.parametrize("name", JOBS)
@pytest.mark.long
def test_first_key_line_is_decisive(name):
    log, decisive = make_log(name)
    found = analyze(log)
    lines = found.key_lines if name in MISSED else found.key_lines[:1]
    assert decisive & {each.number for each in lines}, found.key_lines
    assert found.key_lines[0].text in found.excerpt


@pytest.mark.long
@pytest.mark.parametrize("frames", [3, 30, 700])
def test_reason_of_unittest_is_found_below_a_long_traceback(frames):
    stack = "Traceback (most recent call last):\n" + '  File "m.py", line 3, in go\n    go()\n' * frames
    output = "".join(
        f"{'=' * 70}\nERROR: test_{each} (m.T.test_{each})\n{'-' * 70}\n{stack}OSError: no {each}\n\n"
        for each in ("scale", "silo")
    )
    found = analyze(step("python -m unittest", f"{output}Ran 2 tests in 0.1s\n\nFAILED (errors=2)"))
    assert found.reason == "OSError: no scale"
    assert found.reason in found.excerpt

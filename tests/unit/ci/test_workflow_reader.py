"""The settings of a job belong to that job, however people write the file."""

import pytest

from aggregator.ci.logs.failures import read_job_settings, read_time_limits

PLAIN = "jobs:\n  unit:\n    timeout-minutes: 5\n  nightly:\n    continue-on-error: true\n"


@pytest.mark.long
@pytest.mark.parametrize(
    "text",
    [
        PLAIN,
        PLAIN.replace("nightly", '"nightly"'),
        PLAIN.replace("jobs", "'jobs'").replace("continue-on-error", '"continue-on-error"'),
        PLAIN.replace("nightly:", "nightly : # may fail"),
        PLAIN.replace("    continue", "        continue"),
        PLAIN.replace(" true", "\n      true"),
        PLAIN.replace("5\n", "5\n    steps:\n    - run: make\n      continue-on-error: true\n"),
        PLAIN.replace("5\n", "5\t# minutes\n\t\n").replace(": true", ":\ttrue\t"),
        PLAIN + "on:\n  push:\n    branches: main\n",
        "env: {A: &yes true}\n" + PLAIN.replace("true", "*yes"),
        "\ufeff---\r\n" + PLAIN.replace("\n", "\r\n"),
        "jobs: {unit: {timeout-minutes: 5}, nightly: {continue-on-error: true}}",
    ],
)
def test_each_job_keeps_its_own_settings(text):
    assert read_job_settings(text) == [
        {"name": "unit", "timeout-minutes": "5"},
        {"name": "nightly", "continue-on-error": "true"},
    ]
    assert read_time_limits(text) == [("unit", 5)]


@pytest.mark.parametrize(
    "text",
    [
        "",
        "jobs: [",
        "- a",
        "jobs: 3",
        "jobs: &a {b: *a}",
        "%YAML 1.7\n---\n" + PLAIN,
        'a: "\\U00110000"',
    ],
)
def test_unreadable_file_excuses_no_job(text):
    assert read_job_settings(text) == []

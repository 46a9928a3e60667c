"""What the library measures about its machine, and how often."""

import time
from itertools import count

import pytest

from aggregator.client import cgroup, machine
from aggregator.client.capture import Capture

MIB = 2**20
MEMORY_INFO = "MemTotal: 8388608 kB\nMemFree: 1024 kB\nMemAvailable: 6291456 kB\nHugePages_Total: 0\n"


@pytest.fixture
def describe(tmp_path, monkeypatch):
    """Return a function that lists the facts of an error on a machine with these files."""
    monkeypatch.setattr(machine, "GAUGE", machine.MachineGauge())
    monkeypatch.setattr(machine, "MEMORY_INFO", f"{tmp_path}/meminfo")
    monkeypatch.setattr(machine, "GPU_DRIVER_FILES", {"nvidia": f"{tmp_path}/nvidia"})
    monkeypatch.setattr(cgroup, "CGROUP", f"{tmp_path}/{{}}")
    monkeypatch.setattr(cgroup, "CGROUPS", f"{tmp_path}/groups")

    def describe(files, age=0, **attributes):
        for name, text in ({"meminfo": MEMORY_INFO} | files).items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(f"{text}\n".replace("\n\n", "\n"))
        capture, record = Capture("id", time.time() - age, "", "failed", "Error"), {}
        for name, value in attributes.items():
            setattr(capture, name, value)
        machine.add_facts(record, capture)
        return record.get("machine_facts", {})

    return describe


VERSION_2 = {
    "self": "0::/job/task",
    "groups/job/task/memory.max": "max",
    "groups/job/memory.max": 1000 * MIB,
    "groups/job/memory.current": 1000 * MIB,
    "groups/job/memory.stat": f"file {900 * MIB}\nactive_file {20 * MIB}\ninactive_file {50 * MIB}",
}
VERSION_1_IN_CONTAINER = {
    "self": "5:cpu,cpuacct:/other\n4:memory:/docker/1f\n0::/",
    "groups/memory/memory.limit_in_bytes": 500 * MIB,
    "groups/memory/memory.usage_in_bytes": 400 * MIB,
    "groups/memory/memory.stat": f"inactive_file 1\ntotal_inactive_file {100 * MIB}",
}


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, ("25", "8192")),
        (VERSION_2, ("93", "1000")),
        (VERSION_1_IN_CONTAINER, ("60", "500")),
        (VERSION_1_IN_CONTAINER | {"groups/memory/memory.limit_in_bytes": 2**63 - 4096}, ("25", "8192")),
    ],
)
def test_memory_is_measured_against_the_limit_that_applies(describe, files, expected):
    facts = describe(files)
    assert (facts["memory"], facts["memory_limit_mib"]) == expected


def test_unreadable_file_costs_only_its_own_fact(describe):
    facts = describe({"meminfo": "nonsense", "nvidia": "550.54.15"})
    assert "memory" not in facts
    assert facts["gpu_driver"] == "nvidia 550.54.15"
    assert float(facts["load"]) >= 0 < int(facts["cores"])


def test_rank_comes_from_the_first_variable_with_a_number(describe, monkeypatch):
    monkeypatch.setenv("SLURM_JOB_ID", "81234")
    monkeypatch.setenv("SLURM_PROCID", "0")
    monkeypatch.setenv("RANK", "captain")
    assert describe({}).items() >= {"slurm_job": "81234", "rank": "0"}.items()
    monkeypatch.setenv("RANK", "5")
    machine.GAUGE.clear()
    assert describe({})["rank"] == "5"


def test_late_record_keeps_only_what_was_measured_with_its_error(describe):
    facts = describe({}, age=60, machine_facts={"disk": "100"})
    assert facts["disk"] == "100"
    assert facts.keys().isdisjoint({"memory", "load"})


def test_error_from_a_followed_log_has_no_facts(describe):
    assert describe({}, is_foreign=True) == {}


def test_figures_serve_for_five_seconds_unless_space_is_missing(monkeypatch):
    figures = count(1)
    monkeypatch.setattr(machine, "measure_fullest_disk", lambda **_: next(figures))
    gauge = machine.MachineGauge()
    assert [gauge.read(now)["disk"] for now in (0, 4.9, 5)] == ["1", "1", "2"]
    assert gauge.read_fresh_disk(5.001) == {"disk": "3"}
    assert gauge.read(5.002)["disk"] == "3"


def test_storm_of_errors_about_space_shares_measurements(monkeypatch):
    figures = count(1)
    monkeypatch.setattr(machine, "measure_fullest_disk", lambda **_: next(figures))
    gauge = machine.MachineGauge()
    found = [int(gauge.read_fresh_disk(number / 1000)["disk"]) for number in range(1000)]
    assert found[:11] == [*range(1, 11), 10]
    assert found[-1] == 14

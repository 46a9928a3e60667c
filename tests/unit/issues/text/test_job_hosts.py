"""Each job counts as a machine, so many machines share the name of one host."""

from aggregator.issues.text import content
from tests.unit.broken_machines.fleet import BrokenFleet


def test_issue_does_not_present_the_jobs_of_two_hosts_as_further_hosts(monkeypatch):
    monkeypatch.setattr(content, "NAMES_PER_STEP", 8)
    fleet = BrokenFleet()
    for job in range(30):
        fleet.fail(f"gpu-{job % 2}/{job}")
    fleet.titles()
    assert "on gpu-0 (15 machines) and gpu-1 (15 machines), " in fleet.issue("no devices").body

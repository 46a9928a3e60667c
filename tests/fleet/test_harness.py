"""Tests of the test harness: a node that does not start leaves no process behind."""

import os
from contextlib import ExitStack
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.issues.due.schedule import next_run
from tests.fleet.harness import DAY, DaemonProcess, interval_without_ticks
from tests.fleet.machines import Machine


class Deaf(DaemonProcess):
    """A node that runs but never listens."""

    started = 0

    def listens(self) -> bool:
        self.started = self.pid
        raise TimeoutError("it was waited for long enough")


def test_node_that_does_not_start_in_time_leaves_no_process(tmp_path: Path) -> None:
    node = Deaf(tmp_path)
    node.program = ("-c", "import time; time.sleep(600)")
    with pytest.raises(TimeoutError), node:
        pass
    with pytest.raises(ProcessLookupError):
        os.kill(node.started, 0)


@pytest.mark.long
def test_fleet_member_listens_on_its_network_port_before_it_counts_as_started(tmp_path: Path) -> None:
    with ExitStack() as stack:
        machine = Machine(tmp_path, stack).found()
        machine.stop()
    network, ingest = machine.lines("event=listening")
    assert "/tcp/" in network
    assert str(machine.socket) in ingest


@pytest.mark.long
@given(st.floats(1.6e9, 4e9))
def test_interval_without_ticks_has_none_for_half_a_day(now: float) -> None:
    interval = int(interval_without_ticks(now).removesuffix("ms")) / 1000
    assert interval <= DAY
    assert next_run((), now, interval) - now > DAY / 2

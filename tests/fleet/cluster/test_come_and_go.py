"""Real machines that stop for good, are cut off, or start from a copied disk."""

import shutil
import subprocess
import sys
from contextlib import ExitStack

import pytest

from node.identity import MACHINE
from tests.fleet.founding import reserve
from tests.fleet.machines import Machine, wait_for


@pytest.fixture
def new(tmp_path):
    with ExitStack() as stack:
        yield lambda name: Machine(tmp_path / name, stack)


def start_pair(new):
    first = new("first").found()
    worker = new("worker").join(first.invite())
    worker.start()
    first.wait_linked(worker)
    return first, worker


@pytest.mark.long
def test_machine_that_stops_leaves_its_errors_and_is_no_problem(new):
    first = new("first").found()
    worker = new("worker").join(first.invite())
    worker.crash("boot")
    worker.start()
    first.wait_linked(worker)
    worker.crash("luck")
    assert worker.stop() == 0
    assert not worker.lines("stay behind")
    assert first.has_stack_trace("boot")
    assert first.has_stack_trace("luck")
    wait_for(lambda: first.sees(worker, "left"))
    first.stop()
    first.start()
    assert first.sees(worker, "left")
    assert (first.warnings(), first.problems()) == ("", "")
    worker.start()
    first.wait_linked(worker)


@pytest.mark.long
def test_machine_behind_nat_without_a_free_link_leaves_its_last_error(new):
    first = new("first")
    first.environment["AGGREGATOR_NETWORK_MAX_LINKS"] = "2"
    invitation = first.found().invite("--uses", "3")
    workers = [new(name).join(invitation) for name in ("one", "two", "three")]
    with ExitStack() as stack:
        closed = f"/ip4/127.0.0.1/tcp/{reserve(stack)}"
        for worker in workers:
            worker.environment["AGGREGATOR_NETWORK_ANNOUNCE"] = closed
            worker.start()
            worker.crash(worker.directory.name)
        wait_for(lambda: first.lines("too many links"))
        cut_off = wait_for(lambda: [each for each in workers if not each.control.status().peers])[0]
        for worker in sorted(workers, key=lambda each: each is not cut_off):
            assert worker.stop() == 0
            assert first.has_stack_trace(worker.directory.name)


@pytest.mark.long
def test_machine_that_shuts_down_while_its_node_loads_leaves_its_errors(new):
    first = new("first").found()
    worker = new("worker").join(first.invite())
    worker.crash("time")
    program = (
        "import os, sys; from aggregator.__main__ import main\n"
        "sys.addaudithook(lambda event, it: event == 'import' and it[0] == 'trio' and os.kill(os.getpid(), 15))\n"
        "main()"
    )
    command = [sys.executable, "-c", program, "node", "--config", worker.config]
    subprocess.run(command, env=worker.environment, cwd=worker.directory, check=True, timeout=180)
    assert first.has_stack_trace("time")


@pytest.mark.long
def test_errors_that_stay_behind_are_logged_and_handed_over_later(new):
    first, worker = start_pair(new)
    first.kill()
    wait_for(lambda: "went offline" in worker.warnings())
    worker.crash("network")
    assert worker.stop() == 0
    assert worker.lines("some errors stay behind")
    first.start()
    worker.start()
    first.wait_linked(worker)
    assert worker.warnings() == ""
    worker.stop()
    assert first.has_stack_trace("network")


@pytest.mark.long
def test_invitation_works_without_the_inviter_and_stack_traces_outlive_their_keepers(new):
    first, worker = start_pair(new)
    wait_for(lambda: first.control.peers()[1].listens and worker.control.status().settled)
    invitation = first.invite()
    first.crash("founder")
    first.stop()
    late = new("late").join(invitation)
    late.start()
    late.wait_linked(worker)
    wait_for(lambda: late.control.errors() and late.sees(first, "left"))
    worker.stop()
    assert late.has_stack_trace("founder")


@pytest.mark.long
def test_machine_that_missed_a_new_network_key_says_so_until_it_joins_again(new):
    first, worker = start_pair(new)
    worker.stop()
    first.run("rotate-key", "--now", check=False)
    wait_for(lambda: first.lines("new network key in use"))
    worker.start()
    wait_for(lambda: "network key" in worker.warnings())
    assert "do not reach the fleet" in worker.problems()
    worker.stop()
    worker.join(first.invite()).start()
    first.wait_linked(worker)
    assert (worker.warnings(), worker.problems()) == ("", "")


@pytest.mark.long
def test_machine_whose_invitation_expired_before_its_first_boot_says_so(new):
    first = new("first")
    first.run("init")
    worker = new("worker").join(first.invite("--expires", "15s"), "--untested")
    worker.start()
    wait_for(lambda: "invitation expired" in worker.warnings())
    assert "aggregator join" in worker.run("status")
    assert "invitation expired" in worker.problems()


@pytest.mark.long
def test_copy_of_a_running_machine_is_found_and_can_take_a_new_identity(new):
    first = new("first").found()
    worker = new("worker").join(first.invite())
    copy = new("copy").copy_disk(worker)
    worker.start()
    copy.start()
    wait_for(lambda: "same identity" in first.warnings())
    wait_for(lambda: "same identity" in worker.warnings() + copy.warnings())
    copy.stop()
    copy.join(first.invite(), "--new-identity").start()
    assert copy.peer != worker.peer
    first.wait_linked(copy)


@pytest.mark.long
def test_join_on_the_disk_of_another_machine_takes_a_new_identity(new):
    first = new("first").found()
    invitation = first.invite("--uses", "2")
    worker = new("worker").join(invitation)
    original = worker.peer
    assert worker.join(invitation).peer == original
    (worker.state / MACHINE).write_text("another machine")
    assert worker.join(invitation).peer != original
    assert "another machine" not in worker.problems()


@pytest.mark.long
@pytest.mark.parametrize("machines", [4, pytest.param(20, marks=pytest.mark.slow)])
def test_machines_in_turn_leave_their_crash_behind(new, machines):
    first = new("first").found()
    invitation = first.invite("--uses", str(machines))
    words = [f"{letter}ight" for letter in "abcdefghijklmnopqrst"[:machines]]
    for number, word in enumerate(words):
        worker = new(word).join(invitation)
        if number % 2:
            worker.crash(word)
        worker.start()
        if not number % 2:
            worker.crash(word)
        assert worker.stop() == 0
        shutil.rmtree(worker.directory)
    assert [word for word in words if not first.has_stack_trace(word)] == []
    assert (first.warnings(), first.problems()) == ("", "")

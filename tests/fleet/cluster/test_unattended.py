"""Nodes join by themselves, with an invitation in a file or a credential."""

from contextlib import ExitStack

import pytest

from tests.fleet.fleet import name
from tests.fleet.machines import Machine, wait_for
from tests.sender import error


@pytest.fixture
def machines(tmp_path):
    with ExitStack() as stack:
        first, *others = (Machine(tmp_path / each, stack) for each in "abc")
        yield first.found(), *others


def logged(machine, text):
    return sum(text in line for line in machine.log_lines())


def wait_counts(machine, counts):
    wait_for(lambda: machine.counts() == {name(number): count for number, count in counts.items()})


@pytest.mark.long
def test_node_counts_and_explains_until_an_invitation_works(machines):
    first, second, third = machines
    expired, once, good = first.invite("--expires", "1s"), first.invite(), first.invite()
    third.join(once)
    file = second.directory / "invitation"
    file.write_text("ea1_nonsense")
    second.start()
    assert f"put a new invitation into {file}" in second.warnings()
    status = second.run("status", check=False)
    assert "waits to join a fleet" in status
    assert "aggregator init" not in status
    for text, cause in ((once, "used up"), (expired, "expired"), (good, "no machine answers")):
        if text == good:
            first.stop()
        file.write_text(f'"{text.strip()}"\r\n', encoding="utf-16")
        wait_for(lambda cause=cause: cause in second.warnings() and logged(second, cause))
        second.report_now([error(1)])
    assert "no machine answers" in second.problems()

    first.start()
    third.start()  # the first machine admits nobody until it has caught up
    wait_counts(first, {1: 3})
    wait_for(lambda: logged(second, "node started") == 2)
    assert "not joined" not in second.warnings()
    second.report_now([error(2)])
    wait_counts(first, {1: 3, 2: 1})
    assert not logged(second, good[20:60])
    assert second.stop() == 0


@pytest.mark.long
def test_member_ignores_further_invitations(machines, tmp_path):
    first, second, _ = machines
    second.environment["CREDENTIALS_DIRECTORY"] = str(tmp_path)
    (tmp_path / "invitation").write_text(first.invite())
    second.start()
    wait_for(lambda: logged(second, "joined the fleet") and first.control.status().peers)
    second.stop()
    joined = (second.state / "fleet.json").read_bytes()

    (second.directory / "invitation").write_text(first.invite())
    second.start()
    assert "not joined" not in second.warnings()
    assert logged(second, "joined the fleet") == 1
    assert (second.state / "fleet.json").read_bytes() == joined
    assert len(first.control.peers()) == 2

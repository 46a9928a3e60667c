"""Machines join as light nodes, join through a DNS name, and change their role."""

import json
import socket
import sqlite3
import sys
from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest
import trio

from node import identity
from node.clock import SystemClock
from node.cluster import admission, fleet_file
from node.cluster.unattended import Joiner, Source, find_sources
from node.config import Config
from tests import forked
from tests.fleet.fleet import name
from tests.fleet.machines import Machine, wait_for
from tests.sender import error
from tests.unit.people import key


@pytest.fixture
def machines(tmp_path):
    """The first one has founded a fleet. None runs."""
    with ExitStack() as stack:
        first, *others = (Machine(tmp_path / each, stack) for each in "abc")
        first.peer = json.loads(first.run("init", "--json"))["node"]
        yield first, *others


def refusal(machine, *arguments, given=""):
    command = [sys.executable, "-m", "node.cli", "--config", str(machine.config), *arguments]
    done = forked.run(command, env=machine.environment, cwd=machine.directory, given=given)
    assert done.returncode in (1, 2)
    assert "Traceback" not in done.stderr
    return done.stderr


def fleet_of(machine):
    return fleet_file.read(machine.state / fleet_file.NAME)


def name_of(machine):
    return "localhost:" + machine.config.read_text().partition("/tcp/")[2].partition('"')[0]


def wait_counts(machine, counts):
    wait_for(lambda: machine.counts() == {name(number): count for number, count in counts.items()})


def offer(machine, invitation):
    """Let the joiner of a stopped node try this invitation."""
    path = machine.directory / "invitation"
    path.write_text(invitation)
    joiner = Joiner(machine.state, [Source(path, "")], SystemClock())
    trio.run(joiner.join_at_start)
    return joiner


@pytest.mark.long
def test_commands_name_the_remedy_for_each_mistake(machines):
    first, second, _ = machines
    assert "leave out --uses" in refusal(first, "invite", "--light", "--uses", "1")
    for wrong in ("127.0.0.1", "localhost:0", "localhost:x", "two words", "", "/dns/"):
        assert "expected a name" in refusal(first, "invite", "--dns", wrong)
    invitation = first.invite("--light")
    assert "fleet.key" in refusal(first, "join", given=invitation)
    assert "--untested" in refusal(second, "join", given=invitation)
    second.join(invitation, "--untested")
    assert "full node" in refusal(second, "invite")


@pytest.mark.parametrize(("service", "is_read"), [(None, True), (999, False)])
def test_root_without_settings_reads_its_own_invitation_unless_a_service_exists(
    monkeypatch, tmp_path, service, is_read
):
    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.setattr("node.cluster.unattended.service_user", lambda: service)
    sources = find_sources(SimpleNamespace(config=Config(), path=None), {"HOME": str(tmp_path)})
    assert (
        tmp_path / ".config/error-aggregator/invitation" in [each.path for each in sources]
    ) == is_read


@pytest.mark.long
def test_only_a_light_invitation_drops_the_peer_id_of_a_given_address(machines):
    first, *_ = machines
    for options, end in (([], f"/p2p/{first.peer}"), (["--light"], "")):
        text = first.invite("--address", "localhost:4718", *options)
        assert admission.read_invitation(text).addresses == [f"/dns/localhost/tcp/4718{end}"]
        assert text.startswith("ea2_" if options else "ea1_")


@pytest.mark.long
async def test_thirty_join_at_once_without_waiting_for_a_silent_address(machines, monkeypatch):
    first, *_ = machines
    monkeypatch.setattr("node.cluster.light.admission.TEST_SECONDS", 120.0)
    results = []

    async def join(number):
        results.append(await admission.ask_fleet(token, key(f"worker {number}"), None))

    with socket.create_server(("127.0.0.1", 0)) as silent:
        names = ["--dns", f"localhost:{silent.getsockname()[1]}", "--dns", "localhost"]
        token = admission.read_invitation(first.invite("--light", *names))
        first.start()
        async with trio.open_nursery() as nursery:
            for number in range(30):
                nursery.start_soon(join, number)
    for file, tested in results:
        assert (file.member.voucher, file.why_not()) == (first.peer, None)
        assert [each.address for each in tested] == token.addresses[1:]


@pytest.mark.long
def test_node_that_was_alone_delivers_its_errors_after_an_untested_join(machines):
    first, second, _ = machines
    second.start()
    second.report_now([error(1)] * 2)
    second.join(first.invite("--light"), "--untested").stop()
    first.start()
    second.start()
    wait_counts(first, {1: 2})
    assert not (second.state / "marker.key").exists()


@pytest.mark.long
def test_worker_that_found_no_full_node_at_its_start_joins_and_delivers_at_its_stop(machines):
    first, second, _ = machines
    (second.directory / "invitation").write_text(first.invite("--light"))
    second.start()
    second.report_now([error(1)])
    second.freeze()
    first.start()
    second.thaw()
    assert second.stop() == 0
    assert first.counts() == {name(1): 1}


@pytest.mark.long
def test_change_of_role_in_both_directions_counts_each_error_once(machines):
    first, second, _ = machines
    light, full = first.invite("--light"), first.invite("--uses", "2", "--dns", "localhost")
    first.start()
    first.report_now([error(9)])
    second.join(full).start()
    peers = {second.peer}
    second.report_now([error(1)])
    wait_counts(second, {1: 1, 9: 1})
    second.run("mute", name(1))
    assert "Stop it" in refusal(second, "join", given=light)
    second.kill()
    assert "would lose 1 occurrence" in refusal(second, "join", given=light)
    second.start()
    second.wait_linked(first)
    second.stop()
    (second.state / "fleet.json").unlink()
    assert "joined as a full node" in offer(second, light).troubles()[0][0]
    (second.state / "state.db.v7.backup").write_text(name(9))

    peers.add(second.join(light).peer)
    disk = b"".join(each.read_bytes() for each in second.state.rglob("*") if each.is_file())
    assert name(9).encode() not in disk
    assert (first.state / "marker.key").read_bytes() not in disk
    with closing(sqlite3.connect(second.database)) as db:
        assert db.execute("SELECT 1 FROM sessions, audit").fetchall()
    second.start()
    second.report_now([error(1)] * 2)
    second.stop()

    peers.add(second.join(full).peer)
    second.start()
    second.report_now([error(1)] * 4)
    for each in (first, second):
        wait_counts(each, {1: 7, 9: 1})
    assert len(peers) == 3


@pytest.mark.long
def test_light_node_keeps_undelivered_errors_unless_they_are_given_up(machines):
    first, second, _ = machines
    second.join(first.invite("--light"), "--untested").start()
    second.report_now([error(1)] * 3)
    second.kill()
    full = first.invite()
    assert "would lose 3 occurrences" in refusal(second, "join", "--untested", given=full)
    assert "did not join" in refusal(second, "join", "--new-identity", given=full)
    assert second.counts() == {name(1): 3}
    assert second.join(full, "--untested", "--new-identity").counts() == {}


@pytest.mark.long
def test_copied_disk_takes_a_new_identity_and_does_not_repeat_its_counts(
    machines, monkeypatch, tmp_path
):
    first, second, third = machines
    invitation = first.invite("--light")
    first.start()
    second.join(invitation).start()
    second.report_now([error(1)])
    second.stop()
    (third.copy_disk(second).state / "machine").write_text("another")
    monkeypatch.setattr(identity, "MACHINE_ID", tmp_path / "machine-id")
    identity.MACHINE_ID.write_text("1")
    assert offer(third, invitation).expects_light
    assert fleet_of(third).member.peer != second.peer
    third.start()
    third.report_now([error(1)] * 2)
    third.stop()
    assert (first.counts(), third.counts()) == ({name(1): 3}, {name(1): 2})


@pytest.mark.long
def test_light_member_takes_a_new_invitation_only_when_it_is_shut_out(machines):
    first, second, _ = machines
    first.start()
    old, new = json.loads(first.invite("--light", "--json")), first.invite("--light")
    second.join(old["token"])
    assert not offer(second, new).troubles()
    assert fleet_of(second).member.invitation.key.hex() == old["id"]
    first.run("ban", old["id"])
    refused = refusal(second, "join", given=old["token"])
    assert "banned" in refused
    assert "--light" in refused
    second.start()
    assert fleet_of(second).member.invitation == admission.read_invitation(new).invitation
    second.report_now([error(1)])
    second.stop()

    assert "All light nodes are locked out" in first.run("rotate-key", "--now")
    wait_for(lambda: any("new network key in use" in line for line in first.log_lines()))
    (second.directory / "invitation").write_text(first.invite("--light"))
    second.start()
    second.report_now([error(1)])
    wait_counts(first, {1: 2})


@pytest.mark.long
def test_name_outlives_the_machine_that_invited(machines):
    first, second, third = machines
    light = first.invite("--light", "--dns", name_of(second))
    first.start()
    second.join(first.invite()).start()
    wait_for(lambda: second.control.peers()[0].settled)
    first.kill()
    assert fleet_of(third.join(light)).member.voucher == second.peer


@pytest.mark.long
def test_new_full_node_finds_the_others_although_its_voucher_has_gone(machines):
    first, second, third = machines
    invitation = first.invite("--uses", "2")
    first.start()
    second.join(invitation)
    second.start()
    wait_for(lambda: len(admission.read_invitation(first.invite()).addresses) == 2)
    third.join(invitation)
    first.stop()
    third.start()
    third.report_now([error(1)])
    wait_counts(second, {1: 1})

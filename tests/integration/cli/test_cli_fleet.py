"""`init`, `invite` and `join` with real files, and a node that really listens."""

import contextlib
import os
import subprocess
import sys
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import trio

from aggregator.base.reason import Reason
from aggregator.redact import redact_text
from node.cli.fleet.init import init
from node.cli.fleet.invite import invite
from node.cli.fleet.join import join
from node.cli.settings.config import set_setting
from node.cluster import fleet_file
from node.cluster.network import Network, NetworkSettings
from tests.integration.command_line import CommandLine
from tests.integration.run_cli import Ran

WHERE = "192.0.2.7:4001"


@asynccontextmanager
async def listening(desk: CommandLine) -> AsyncGenerator[Network]:
    """Run the network of the node whose files are on this machine."""
    settings = NetworkSettings(psk=desk.fleet.network_keys[0].psk, listen=("/ip4/127.0.0.1/tcp/0",))
    key = (desk.state / fleet_file.NODE_KEY).read_bytes()
    network = Network(settings, key, desk.path / "book.json")
    async with trio.open_nursery() as nursery:
        await nursery.start(network.run)
        yield network
        nursery.cancel_scope.cancel()


@asynccontextmanager
async def another_program() -> AsyncGenerator[str]:
    """Run a program that is not a node and listens at this address."""

    async def talk(stream: trio.SocketStream) -> None:
        async with stream:
            await stream.send_all(b"x" * 200)

    async with trio.open_nursery() as nursery:
        listeners = await nursery.start(trio.serve_tcp, talk, 0)
        yield f"127.0.0.1:{listeners[0].socket.getsockname()[1]}"
        nursery.cancel_scope.cancel()


def founded(path: Path) -> CommandLine:
    desk = CommandLine(path)
    ran = desk.do(init)
    assert ran.code == 0, ran.err
    return desk


def token(desk: CommandLine, *addresses: str, loopback: bool = False) -> str:
    ran = desk.do(invite, address=list(addresses) or [WHERE], allow_loopback=loopback)
    assert ran.code == 0, ran.err
    return ran.out


async def joins(desk: CommandLine, given: str) -> Ran:
    """A thread for `join`, because it runs its own event loop."""
    return await trio.to_thread.run_sync(lambda: desk.do(join, stdin=given, as_json=True))


@pytest.mark.long
async def test_two_machines_become_a_fleet(tmp_path: Path):
    alice, bob = (
        CommandLine(tmp_path / "alice", AGGREGATOR_BUNDLE_WINDOW="5m"),
        CommandLine(tmp_path / "bob"),
    )
    assert (await alice.run("init", "--name", "shop")).code == 0
    async with listening(alice) as network:
        there = network.addresses[0]
        dead = there.replace("127.0.0.1", "127.0.0.2")
        asked = await alice.run(
            "invite", "--address", dead, "--address", there, "--allow-loopback", "--json"
        )
        assert asked.json["addresses"] == [dead, there]
        ran = await bob.run("join", "--json", given=asked.json["token"].encode())
    assert ran.code == 0, ran.err
    assert [each["answered"] for each in ran.json["addresses"]] == [False, True]
    assert "nothing is listening" in ran.json["addresses"][0]["why"]
    assert (ran.json["name"], ran.json["window"], ran.json["running"]) == ("shop", 300, False)
    assert (bob.fleet.id, bob.fleet.length) == (alice.fleet.id, 300)
    assert bob.fleet.seeds == [there, dead]
    assert alice.fleet.roster().add(bob.fleet.member) is Reason.NOT_LET_IN
    assert bob.fleet.member.peer == ran.json["node"]
    assert bob.config.exists()
    for each in bob.state.iterdir():
        assert each.stat().st_mode & 0o777 == 0o600


@pytest.mark.long
async def test_join_hides_the_log_of_the_network_library(tmp_path: Path):
    alice, bob = founded(tmp_path / "alice"), CommandLine(tmp_path / "bob")
    async with another_program() as where:
        ran = await bob.run("join", given=token(alice, where, loopback=True).encode())
    assert (ran.code, ran.out) == (1, "")
    assert ran.err.startswith("aggregator: no machine in the fleet responded"), ran.err
    assert "libp2p" not in ran.err
    assert "multiselect" not in ran.err.lower()


@pytest.mark.long
async def test_join_names_another_network_key(tmp_path: Path):
    alice, other = founded(tmp_path / "alice"), founded(tmp_path / "other")
    async with listening(other) as network:
        where = network.addresses[0].partition("/p2p/")[0]
        ran = await joins(CommandLine(tmp_path / "bob"), token(alice, where, loopback=True))
    assert ran.code == 1
    assert "different network key" in ran.err


def test_invite_prints_only_the_invitation_to_standard_output(tmp_path: Path):
    alice = founded(tmp_path / "alice")
    ran = alice.do(invite, expires="2h", uses=3, address=[WHERE])
    assert (ran.code, ran.out.count("\n")) == (0, 1)
    assert ran.out.startswith("ea1_")
    assert redact_text(ran.out.strip()) == "[redacted]"
    assert "secret" in ran.err
    assert "valid for 3 machines" in ran.err
    assert f"/ip4/192.0.2.7/tcp/4001/p2p/{alice.fleet.member.peer}" in ran.err
    assert ran.out.strip() not in ran.err
    assert alice.do(invite, expires="soon").code == alice.do(invite, expires="yesterday").code == 2
    assert alice.do(invite, expires="1 month", address=[WHERE]).code == 0


def test_join_needs_an_answer_unless_it_is_untested(tmp_path: Path):
    alice, bob = founded(tmp_path / "alice"), CommandLine(tmp_path / "bob")
    line = token(alice, "127.0.0.1:9", loopback=True)
    ran = bob.do(join, stdin=line)
    assert ran.code == 1
    assert "nothing is listening" in ran.err
    assert "aggregator invite --address" in ran.err
    assert line[4:40] not in ran.err
    assert not (bob.state / fleet_file.NAME).exists()
    joined = bob.do(join, stdin=f"  {line[:50]}\n{line[50:]}\n", untested=True)
    assert joined.code == 0
    assert "has joined the fleet" in joined.out
    assert "must reach a fleet member" in joined.out
    assert "was already in the fleet" in bob.do(join, stdin=line, untested=True).out


def test_join_refuses_a_member_of_another_fleet(tmp_path: Path):
    alice, bob = founded(tmp_path / "alice"), founded(tmp_path / "bob")
    before = bob.fleet
    ran = bob.do(join, stdin=token(alice))
    assert ran.code == 1
    assert "another fleet" in ran.err
    assert "fleet.json away" in ran.err
    assert bob.fleet == before


def test_a_damaged_invitation_is_refused(tmp_path: Path):
    alice, bob = founded(tmp_path / "alice"), CommandLine(tmp_path / "bob")
    line = token(alice).strip()
    for wrong, says in (
        (line[:-9], "cut off"),
        ("hello", "must begin with ea1_"),
        ("ea7_" + line[4:], "upgrade"),
    ):
        ran = bob.do(join, stdin=wrong)
        assert (ran.code, says in ran.err) == (1, True), ran.err
    assert bob.do(join).code == 2
    assert not bob.state.exists()


@pytest.mark.long
async def test_an_invitation_as_an_argument_is_refused_and_not_repeated(tmp_path: Path):
    line = token(founded(tmp_path / "alice")).strip()
    for arguments in ((line,), (line[:90], f"-{line[90:]}"), ("--untested", line)):
        ran = await CommandLine(tmp_path / "bob").run("join", *arguments, given=line.encode())
        assert (ran.code, ran.out) == (2, "")
        assert "Create a new one (aggregator invite)" in ran.err
        assert line[10:40] not in ran.err
    assert not (tmp_path / "bob" / "state").exists()


@pytest.mark.long
def test_an_invitation_is_pasted_into_a_terminal_that_does_not_show_it(tmp_path: Path):
    """The invitation has several lines, as after a line break in a mail."""
    line, bob = (
        token(founded(tmp_path / "alice"), "127.0.0.1:9", loopback=True).strip(),
        CommandLine(tmp_path / "bob"),
    )
    command = [sys.executable, "-m", "aggregator", "--config", str(bob.config), "join", "--untested"]
    ours, theirs = os.openpty()
    with subprocess.Popen(
        command, env=bob.environment(), stdin=theirs, stdout=theirs, stderr=theirs
    ) as process:
        os.close(theirs)
        shown = b""
        while b"not shown" not in shown:
            shown += os.read(ours, 4096)
        os.write(ours, f"{line[:300]}\n  {line[300:]}\n".encode())
        with contextlib.suppress(OSError):  # the end of a terminal
            while data := os.read(ours, 4096):
                shown += data
    os.close(ours)
    assert process.returncode == 0, shown
    assert b"has joined the fleet" in shown
    assert line[10:40].encode() not in shown


@pytest.mark.long
@pytest.mark.parametrize(
    "address",
    [
        "127.0.0.1:4001",
        "0.0.0.0:4001",
        "/ip4/169.254.1.1/tcp/4001",
        "/ip6/::1/tcp/4001",
        "/dns/localhost/tcp/1",
    ],
)
def test_invite_refuses_an_address_that_others_cannot_reach(tmp_path: Path, address: str):
    ran = founded(tmp_path / "alice").do(invite, address=[address])
    assert (ran.code, "cannot reach" in ran.err) == (2, True)


@pytest.mark.long
@pytest.mark.parametrize(
    "address", ["4001", "/ip4/192.0.2.1/udp/4001", "192.0.2.1:0", "/ip4/192.0.2.1/tcp/4001/p2p/nobody"]
)
def test_invite_refuses_a_malformed_address(tmp_path: Path, address: str):
    assert founded(tmp_path / "alice").do(invite, address=[address]).code == 2


def test_invite_offers_all_interfaces_and_loopback_only_on_request(tmp_path: Path):
    alice = founded(tmp_path / "alice")
    asked = alice.do(invite, as_json=True, allow_loopback=True).json["addresses"]
    assert any("/127.0.0.1/" in each for each in asked)
    assert not any("/0.0.0.0/" in each for each in asked)
    others = alice.do(invite, as_json=True)  # a machine may have no other interface
    assert "127.0.0.1" not in others.out
    assert others.code == 0 or "network.announce" in others.err


def test_a_new_fleet_leaves_the_ports_of_ipfs_free(tmp_path: Path):
    addresses = (
        founded(tmp_path / "alice").do(invite, as_json=True, allow_loopback=True).json["addresses"]
    )
    assert {each.split("/")[4] for each in addresses} == {"4718"}


def test_invite_offers_the_announced_addresses(tmp_path: Path):
    alice = founded(tmp_path / "alice")
    alice.do(set_setting, key="network.announce", value="/dns/shop.example/tcp/4001")
    named = alice.do(invite, as_json=True).json["addresses"]
    assert named == [f"/dns/shop.example/tcp/4001/p2p/{alice.fleet.member.peer}"]


@pytest.mark.long
def test_invite_without_a_usable_address_names_the_remedy(tmp_path: Path):
    alice = founded(tmp_path / "alice")
    for listen, remedy in (
        ("/ip4/0.0.0.0/tcp/0", "--address"),
        ("/ip4/127.0.0.1/tcp/4001", "network.announce"),
    ):
        alice.do(set_setting, key="network.listen", value=listen)
        ran = alice.do(invite)
        assert (ran.code, remedy in ran.err) == (1, True)


@pytest.mark.long
def test_only_the_machine_with_the_fleet_key_can_invite(tmp_path: Path):
    alice, bob = founded(tmp_path / "alice"), CommandLine(tmp_path / "bob")
    assert bob.do(invite).code == 1
    assert bob.do(join, stdin=token(alice, "127.0.0.1:9", loopback=True), untested=True).code == 0
    ran = bob.do(invite, address=[WHERE])
    assert (ran.code, "aggregator init" in ran.err) == (1, True)

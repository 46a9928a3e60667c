"""A new network key reaches all members, and only them, before it is used."""

from pathlib import Path

import msgspec
import pytest
import trio
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from aggregator.cluster.invitation import make_key
from node.clock import SystemClock
from node.cluster import fleet_file, key_rotation
from node.identity import IdentityError
from tests.integration.meshes import Founders, MeshNode, node
from tests.integration.network_fleet import until

LONG = 1_000.0  # seconds; the test ends earlier


def give_fleet_key(founders: Founders, directory: Path) -> None:
    """Only the machine that created the fleet has this key."""
    path = directory / fleet_file.KEY_NAME
    path.touch(0o600)
    path.write_bytes(founders.fleet_key.private_bytes_raw())


def generation(one: MeshNode) -> int:
    return one.mesh.rotation.keys[0].generation


def key_of(one: MeshNode) -> str | None:
    """The key that this node uses for connections."""
    return one.mesh.network.stack.swarm.psk if one.mesh.network.stack else None


@pytest.mark.long
async def test_all_members_get_a_new_key_and_use_it_from_the_same_moment(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(key_rotation, "NOTICE", 5.0)
    monkeypatch.setattr(key_rotation, "CONFIRM", LONG)
    founders = Founders()
    with trio.fail_after(180):
        async with (
            node(founders, tmp_path / "alice") as alice,
            node(founders, tmp_path / "bob", alice.address) as bob,
            node(founders, tmp_path / "carol", bob.address) as carol,
        ):
            give_fleet_key(founders, tmp_path / "alice")
            await until(lambda: len(alice.mesh.replica.peers.here(SystemClock().elapsed())) == 2)
            before = {link.peer_id: link.connected_since for link in bob.mesh.network.peers()}
            rotated, unconfirmed = await alice.mesh.rotation.rotate(at_once=False)
            assert (rotated.generation, unconfirmed) == (2, [])
            new = alice.mesh.rotation.keys[0].psk
            await until(lambda: all(key_of(each) == new for each in (alice, bob, carol)))
            after = {link.peer_id: link.connected_since for link in bob.mesh.network.peers()}
            assert before.items() <= after.items(), "no link was cut"
    for name in ("alice", "bob", "carol"):
        file = fleet_file.read(tmp_path / name / fleet_file.NAME)
        assert file is not None
        assert file.network_keys[0].psk == new


async def test_the_command_lists_members_that_have_not_confirmed_and_makes_no_second_key(
    tmp_path: Path,
) -> None:
    founders = Founders()
    async with node(founders, tmp_path / "alice") as alice:
        give_fleet_key(founders, tmp_path / "alice")
        away = founders.file("12D3KooWPT98FXMfDQYavZm66EeVjqQP9Nnehn1gyaydqV8L8BQw").member
        alice.mesh.replica.roster.add(away)
        first, unconfirmed = await alice.mesh.rotation.rotate(at_once=False)
        assert (first.generation, unconfirmed) == (2, [away.peer])
        assert await alice.mesh.rotation.rotate(at_once=False) == (first, unconfirmed)
        assert await alice.mesh.rotation.rotate(at_once=False, former={away.peer}) == (first, [])
        assert key_of(alice) == founders.network_key.psk
        assert (await alice.mesh.rotation.rotate(at_once=True))[0].generation == 3
        await until(lambda: key_of(alice) == alice.mesh.rotation.keys[0].psk)


@pytest.mark.long
async def test_a_banned_node_does_not_get_the_new_key(tmp_path: Path) -> None:
    founders = Founders()
    with trio.fail_after(180):
        async with (
            node(founders, tmp_path / "alice") as alice,
            node(founders, tmp_path / "bob", alice.address) as bob,
        ):
            give_fleet_key(founders, tmp_path / "alice")
            peer = bob.mesh.replica.peer
            await until(lambda: peer in alice.mesh.neighbours())
            await alice.state.decide_for_operator(
                "ban", peer, [("ban", peer, int(SystemClock().now()))], founders.ban
            )
            assert (await alice.mesh.rotation.rotate(at_once=True))[1] == []
            await until(lambda: not alice.mesh.network.peers())
            assert generation(bob) == 1


@pytest.mark.long
async def test_a_member_cannot_make_a_network_key(tmp_path: Path) -> None:
    founders, mallory = Founders(), Ed25519PrivateKey.generate()
    with trio.fail_after(180):
        async with (
            node(founders, tmp_path / "alice") as alice,
            node(founders, tmp_path / "bob", alice.address) as bob,
        ):
            peer = bob.mesh.replica.peer
            await until(lambda: peer in alice.mesh.neighbours())
            forged = make_key(2, 0.0, b"x" * 32, mallory.sign)
            await alice.mesh.rotation.handle(peer, msgspec.msgpack.encode([forged]))
            assert generation(alice) == 1
            with pytest.raises(IdentityError, match="aggregator init"):
                await bob.mesh.rotation.rotate(at_once=True)


@pytest.mark.long
async def test_a_key_that_cannot_be_saved_is_not_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: object) -> None:
        raise IdentityError(
            "fleet.json: cannot be written (No space left on device): check owner and space"
        )

    founders = Founders()
    async with node(founders, tmp_path / "alice") as alice:
        give_fleet_key(founders, tmp_path / "alice")
        monkeypatch.setattr(key_rotation, "save_keys", full)
        with pytest.raises(IdentityError, match="No space"):
            await alice.mesh.rotation.rotate(at_once=True)
        assert generation(alice) == 1

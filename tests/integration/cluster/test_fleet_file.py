"""The fleet file can be created by `init` and `join`, and read back. Every error names its remedy."""

from pathlib import Path

import msgspec
import pytest

from aggregator.base.reason import Reason
from aggregator.cluster.invitation import Token, make_key, read_token
from node.cluster import fleet_file
from node.cluster.fleet_file import FleetFile
from node.cluster.join import (
    check_joinable,
    make_fleet,
    make_invitation,
    membership_for,
    own_fleet,
    save_fleet,
)
from node.identity import MARKER_KEY, Identity, IdentityError, load_or_make, verify_key
from tests.unit.people import ADDRESS

NOW = 1_800_000_000.0
HOUR = 3_600.0


def node(directory: Path) -> Identity:
    directory.mkdir(mode=0o700, exist_ok=True)
    return load_or_make(directory / fleet_file.NODE_KEY)


def founded(directory: Path, length: int = 900) -> FleetFile:
    return make_fleet(directory, node(directory), "shop", length, NOW)


def joined(directory: Path, by: Path, uses: int = 1) -> FleetFile:
    line = make_invitation(by, own_fleet(by, node(by)), NOW + HOUR, uses, [f"{ADDRESS}/p2p/x"])
    return joins(directory, read_token(line, verify_key, lambda _: True), NOW + 60)


def joins(directory: Path, token: Token, now: float) -> FleetFile:
    before = check_joinable(directory, token, now)
    return save_fleet(directory, token, membership_for(node(directory), token, before), [], now)


def test_a_founder_is_a_member_of_its_own_fleet(tmp_path: Path) -> None:
    made, peer = founded(tmp_path, 300), node(tmp_path).peer
    assert fleet_file.load_fleet(tmp_path, peer) == made
    assert made.roster().why_not(peer) is None
    assert made.length == 300
    assert len(made.psk(NOW)) == 64
    for name in (fleet_file.NAME, fleet_file.KEY_NAME, MARKER_KEY):
        assert (tmp_path / name).stat().st_mode & 0o777 == 0o600


def test_node_without_a_fleet_file_is_alone(tmp_path: Path) -> None:
    assert fleet_file.load_fleet(tmp_path, node(tmp_path).peer) is None
    with pytest.raises(IdentityError, match="is not in a fleet"):
        own_fleet(tmp_path, node(tmp_path))


def test_new_member_gets_all_shared_data_of_the_fleet(tmp_path: Path) -> None:
    alice, bob = tmp_path / "alice", tmp_path / "bob"
    first = founded(alice, 300)
    second = joined(bob, alice)
    assert (second.id, second.length, second.network_keys, second.marker) == (
        first.id,
        first.length,
        first.network_keys,
        first.marker,
    )
    assert (bob / MARKER_KEY).read_bytes() == (alice / MARKER_KEY).read_bytes()
    assert first.roster().add(second.member) is Reason.NOT_LET_IN
    assert second.why_not() is None
    assert not (bob / fleet_file.KEY_NAME).exists()
    assert fleet_file.load_fleet(bob, node(bob).peer) == second


def test_only_a_node_with_the_fleet_key_can_invite(tmp_path: Path) -> None:
    alice, bob, carol = tmp_path / "alice", tmp_path / "bob", tmp_path / "carol"
    founded(alice)
    joined(bob, alice)
    with pytest.raises(IdentityError, match="aggregator init"):
        joined(carol, bob)
    load_or_make(bob / fleet_file.KEY_NAME)
    with pytest.raises(IdentityError, match="another fleet"):
        joined(carol, bob)


def test_an_expired_invitation_is_refused(tmp_path: Path) -> None:
    founded(tmp_path / "alice")
    by = own_fleet(tmp_path / "alice", node(tmp_path / "alice"))
    line = make_invitation(tmp_path / "alice", by, NOW, 1, [])
    token = read_token(line, verify_key, lambda _: True)
    with pytest.raises(IdentityError, match=r"expired at 2027.*ask for a new one"):
        joins(tmp_path / "bob", token, NOW + 3 * HOUR)
    assert not (tmp_path / "bob" / fleet_file.NAME).exists()


def test_join_tells_a_member_of_another_fleet_how_to_leave_it(tmp_path: Path) -> None:
    founded(tmp_path / "alice")
    before = founded(tmp_path / "bob")
    with pytest.raises(IdentityError, match=r"another fleet.*move .*fleet\.json away"):
        joined(tmp_path / "bob", tmp_path / "alice")
    assert fleet_file.load_fleet(tmp_path / "bob", node(tmp_path / "bob").peer) == before


def test_joining_again_with_the_same_invitation_uses_it_once(tmp_path: Path) -> None:
    alice, bob = tmp_path / "alice", tmp_path / "bob"
    by = founded(alice)
    token = read_token(make_invitation(alice, by, NOW + HOUR, 1, []), verify_key, lambda _: True)
    first = joins(bob, token, NOW + 60)
    assert joins(bob, token, NOW + 90).member == first.member


def test_joining_again_brings_a_missed_network_key(tmp_path: Path) -> None:
    alice, bob = tmp_path / "alice", tmp_path / "bob"
    by = founded(alice)
    joined(bob, alice)
    key = fleet_file.load_fleet_key(alice, by.id)
    newer = make_key(2, NOW + 70, b"2" * 32, key.sign)
    fleet_file.save_keys(alice, [newer])
    again = joined(bob, alice)
    assert [each.generation for each in again.network_keys] == [2, 1]
    assert again.psk(NOW + 80) == newer.psk


def spoil(directory: Path, how: str) -> None:
    file, marker, key = (directory / name for name in (fleet_file.NAME, MARKER_KEY, fleet_file.NODE_KEY))
    match how:
        case "readable":
            file.chmod(0o640)
        case "cut off":
            file.write_text("{")
        case "another shape":
            file.write_text("[]")
        case "no marker key":
            marker.unlink()
        case "another marker key":
            marker.write_bytes(b"x" * 32)
        case "half a marker key":
            marker.write_bytes(b"x")
        case _:
            key.unlink()


@pytest.mark.long
@pytest.mark.parametrize(
    ("how", "says"),
    [
        ("readable", "chmod 600"),
        ("cut off", "damaged"),
        ("another shape", "damaged"),
        ("no marker key", "copy the file from another node"),
        ("another marker key", "create duplicate issues"),
        ("half a marker key", "marker key is damaged"),
        ("no node key", "belongs to the node"),
    ],
)
def test_invalid_fleet_file_is_refused_with_a_remedy(tmp_path: Path, how: str, says: str) -> None:
    founded(tmp_path)
    spoil(tmp_path, how)
    with pytest.raises(IdentityError, match=says) as error:
        fleet_file.load_fleet(tmp_path, node(tmp_path).peer)
    assert str(tmp_path) in str(error.value)


@pytest.mark.long
@pytest.mark.parametrize("part", ["id", "network_keys", "member", "length"])
def test_changed_fleet_file_is_refused(tmp_path: Path, part: str) -> None:
    other = msgspec.json.decode(msgspec.json.encode(founded(tmp_path / "other")))
    founded(tmp_path)
    held = msgspec.json.decode((tmp_path / fleet_file.NAME).read_bytes())
    held[part] = {"length": 0}.get(part, other[part])
    (tmp_path / fleet_file.NAME).write_bytes(msgspec.json.encode(held))
    with pytest.raises(IdentityError, match=r"fleet\.json"):
        fleet_file.load_fleet(tmp_path, node(tmp_path).peer)


def test_failed_write_keeps_the_old_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    before = founded(tmp_path)

    def full(*_: object) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr("os.fsync", full)
    with pytest.raises(IdentityError, match="No space"):
        fleet_file.save(tmp_path, msgspec.structs.replace(before, name="other"))
    assert fleet_file.read(tmp_path / fleet_file.NAME) == before
    assert {each.name for each in tmp_path.iterdir()} == {"key", "marker.key", "fleet.key", "fleet.json"}


def test_no_secret_is_shown(tmp_path: Path) -> None:
    made = founded(tmp_path)
    assert made.network_keys[0].psk not in repr(made)
    assert repr(made.network_keys[0].secret)[2:-1] not in repr(made)

"""The key of a node is created once, stays private, and is compatible with libp2p."""

from pathlib import Path

import pytest

from node import identity
from node.identity import (
    MARKER_KEY,
    IdentityError,
    load_or_make,
    load_or_make_marker_key,
    public_key,
    verify,
)


def test_key_is_created_once_and_only_its_owner_can_read_it(tmp_path: Path) -> None:
    path = tmp_path / "key"
    first = load_or_make(path)
    assert load_or_make(path).peer == first.peer
    assert path.stat().st_mode & 0o777 == 0o600
    assert [each.name for each in tmp_path.iterdir()] == ["key"]


def test_peer_id_is_enough_to_check_a_signature(tmp_path: Path) -> None:
    alice, bob = load_or_make(tmp_path / "alice"), load_or_make(tmp_path / "bob")
    signature = alice.sign(b"page")
    assert verify(alice.peer, b"page", signature)
    assert not verify(alice.peer, b"other page", signature)
    assert not verify(bob.peer, b"page", signature)
    assert not verify("not a peer id", b"page", signature)
    assert not verify(alice.peer, b"page", b"short")


def test_peer_id_equals_the_one_of_libp2p(tmp_path: Path) -> None:
    from libp2p.crypto.ed25519 import Ed25519PrivateKey
    from libp2p.peer.id import ID

    own = load_or_make(tmp_path / "key")
    theirs = ID.from_pubkey(Ed25519PrivateKey.new(own.private_bytes()).get_public_key())
    assert own.peer == str(theirs)
    assert own.peer.startswith("12D3KooW")
    assert len(public_key(own.peer)) == 32


def test_readable_or_invalid_key_is_refused_with_a_remedy(tmp_path: Path) -> None:
    path = tmp_path / "key"
    load_or_make(path)
    path.chmod(0o644)
    with pytest.raises(IdentityError, match="chmod 600"):
        load_or_make(path)
    path.chmod(0o600)
    path.write_bytes(b"short")
    with pytest.raises(IdentityError, match="restore it"):
        load_or_make(path)


def test_state_directory_of_another_machine_is_detected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(identity, "MACHINE_ID", tmp_path / "machine-id")
    for here, copied in (
        ("first", False),
        ("first", False),
        ("second", True),
        ("second", True),
        ("first", False),
    ):
        identity.MACHINE_ID.write_text(here)
        identity.remember_machine(tmp_path)
        assert bool(identity.remedy_for_copy(tmp_path)) == copied
    identity.MACHINE_ID.unlink()
    assert identity.remedy_for_copy(tmp_path) == ""


def test_a_key_is_never_shown(tmp_path: Path) -> None:
    own = load_or_make(tmp_path / "key")
    assert own.private_bytes().hex() not in repr(own)


def test_marker_key_is_created_once_and_kept(tmp_path: Path) -> None:
    path = tmp_path / MARKER_KEY
    key = load_or_make_marker_key(path)
    assert (len(key), path.stat().st_mode & 0o777) == (32, 0o600)
    assert load_or_make_marker_key(path) == key
    path.chmod(0o644)
    with pytest.raises(IdentityError, match="chmod 600"):
        load_or_make_marker_key(path)
    path.chmod(0o600)
    path.write_bytes(b"short")
    with pytest.raises(IdentityError, match="marker key is damaged"):
        load_or_make_marker_key(path)

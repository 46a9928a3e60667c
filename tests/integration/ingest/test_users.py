"""All ids of a user count as one user, including those for containers."""

import os
import pwd
import socket
import struct
from collections.abc import Iterator
from pathlib import Path

import pytest

from node import identity
from node.ingest.sockets import peer_in, peer_of
from node.ingest.spool import find_spools


@pytest.fixture(autouse=True)
def _subordinate(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Assign all subordinate ids to user 7."""
    path = tmp_path / "subuid"
    path.write_text(f"nobody-has-this-name:5:5\nbroken\n::\n7:{os.getuid()}:1\nroot:100000:65536\n")
    monkeypatch.setattr(identity, "SUBORDINATE", path)
    identity._subordinate_ids.cache_clear()  # pyright: ignore[reportPrivateUsage]
    yield
    identity._subordinate_ids.cache_clear()  # pyright: ignore[reportPrivateUsage]


def test_user_ids_for_containers_belong_to_their_user() -> None:
    assert [identity.user_behind(uid) for uid in (99_999, 100_000, 165_535, 165_536, 6)] == [
        99_999,
        0,
        0,
        165_536,
        6,
    ]


def test_connections_datagrams_and_spool_files_are_those_of_the_user(tmp_path: Path) -> None:
    ours, theirs = socket.socketpair()
    with ours, theirs:
        assert peer_of(ours).uid == 7
    for uid, user in ((100_001, 0), (3_000_000_000, 3_000_000_000)):
        sent = struct.pack("iII", 1, uid, 1)
        assert peer_in([(socket.SOL_SOCKET, socket.SCM_CREDENTIALS, sent)]).uid == user
    path = tmp_path / f"{'a' * 32}.spool"
    path.touch()
    assert find_spools([tmp_path]) == {7: [path]}


def test_kernel_names_the_user_of_a_tcp_connection_until_the_client_closes_it() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        connection = socket.create_connection(listener.getsockname())
        with connection, listener.accept()[0] as accepted:
            connection.shutdown(socket.SHUT_WR)
            assert identity.user_of_tcp(accepted) == identity.user_behind(os.geteuid())
            connection.close()
            assert identity.user_of_tcp(accepted) == identity.UNKNOWN_USER


def test_client_that_hides_its_socket_cannot_pose_as_a_real_user() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.socket() as connection:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
        connection.connect(listener.getsockname())
        with listener.accept()[0] as accepted:
            user = identity.user_of_tcp(accepted)
    assert user not in {each.pw_uid for each in pwd.getpwall()} - {os.geteuid()}


@pytest.mark.parametrize("listens", [False, True])
def test_connection_that_was_reset_does_not_belong_to_the_next_user_of_its_port(listens: bool) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        server = listener.getsockname()
        # Without a bind, the kernel may choose a port that connections of other tests use, too.
        with socket.create_connection(server, source_address=("127.0.0.1", 0)) as connection:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            client = connection.getsockname()
        with listener.accept()[0] as accepted, socket.socket() as successor:
            successor.bind(client)
            if listens:
                successor.listen()
            else:
                successor.connect(server)
            assert identity.user_of_tcp(accepted) == identity.UNKNOWN_USER


def test_ids_of_a_user_who_is_added_while_the_node_runs_belong_to_that_user() -> None:
    assert identity.user_behind(200_000) == 200_000
    with identity.SUBORDINATE.open("a") as file:
        file.write("8:200000:65536\n")
    assert identity.user_behind(200_000) == 8

"""Addresses from other nodes are checked and limited. A node forwards them only if it has reached them."""

from pathlib import Path

import msgspec
import pytest
from zeroconf import DNSIncoming  # pyright: ignore[reportPrivateImportUsage]

from node.cluster.network.addressbook import (
    ADDRESSES_PER_PEER,
    GIVE_UP_FAILURES,
    MOST_PEERS,
    AddressBook,
)
from node.cluster.network.discovery import (
    FEW_PEERS,
    Addresses,
    Multicast,
    PeerExchange,
    dialable,
    learn_announced,
)
from node.cluster.network.links import Links
from node.config.values import checked, multiaddr_of, split_peer
from node.identity import from_seed
from tests.integration.network_fleet import fleet_in, id_of, linked, until

ME, ALICE, BOB = id_of("me"), id_of("alice"), id_of("bob")
HERE = "/ip4/10.0.0.1/tcp/4001"
THERE = "/ip4/10.0.0.2/tcp/4001"


def book_in(directory: Path, *seeds: str) -> AddressBook:
    return AddressBook(directory / "book.json", ME, seeds)


def test_only_plain_tcp_addresses_are_addresses() -> None:
    for good in (HERE, "/ip6/fe80::1/tcp/1", "/dns4/node.example.com/tcp/65535"):
        assert checked(good) == good
        assert split_peer(f"{good}/p2p/{ALICE}") == (good, ALICE)
    bad = [
        "",
        f"{HERE}\n",
        f"{HERE}/p2p-circuit",
        "/ip4/10.0.0.1/udp/1/quic-v1",
        "/ip4/10.0.0.256/tcp/1",
    ]
    bad += ["/ip4/10.0.0.1/tcp/0", "/ip4/10.0.0.1/tcp/65536", "/ip4/::1/tcp/1", "/dns/-bad/tcp/1"]
    for each in (*bad, "/dns/" + "a" * 300 + "/tcp/1"):
        assert checked(each) is None
        assert split_peer(f"{each}/p2p/{ALICE}") is None


def test_host_and_port_become_a_multiaddr() -> None:
    assert multiaddr_of("10.0.0.1:4001") == multiaddr_of(HERE) == HERE
    assert multiaddr_of("[::1]:4001") == "/ip6/::1/tcp/4001"
    assert multiaddr_of("node.example.com:1") == "/dns/node.example.com/tcp/1"


@pytest.mark.parametrize(
    ("announced", "remote", "dialled"),
    [
        (THERE, HERE, THERE),
        ("/ip4/0.0.0.0/tcp/7", HERE, "/ip4/10.0.0.1/tcp/7"),
        ("/ip6/::/tcp/7", "/ip6/2001:db8::7/tcp/5", "/ip6/2001:db8::7/tcp/7"),
        ("/ip4/127.0.0.1/tcp/7", HERE, None),
        ("/ip4/127.0.0.1/tcp/7", "/ip4/127.0.0.1/tcp/5", "/ip4/127.0.0.1/tcp/7"),
        ("nonsense", HERE, None),
        (THERE, "", None),
    ],
)
def test_node_connects_to_the_address_that_a_neighbour_sees(
    announced: str, remote: str, dialled: str | None
) -> None:
    assert dialable(announced, remote) == dialled


@pytest.mark.long
async def test_node_without_any_link_forgets_no_address(tmp_path: Path) -> None:
    """A laptop that wakes without a network must find its fleet again, also under a new address of its own."""
    book = AddressBook(tmp_path / "alice.json", ALICE)
    book.learn(BOB, ["/ip4/127.0.0.1/tcp/1"])  # he called her; she never reached him
    book.save()
    async with fleet_in(tmp_path) as fleet:
        alice = await fleet.start("alice", redial_first=0.001, redial_longest=0.002)
        await until(
            lambda: not alice.others or len(fleet.events("cannot reach peer")) > GIVE_UP_FAILURES
        )
        assert alice.others == [f"/ip4/127.0.0.1/tcp/1/p2p/{BOB}"]


def test_reached_address_stays_first(tmp_path: Path) -> None:
    book = book_in(tmp_path)
    book.learn(ALICE, [HERE])
    book.reached(ALICE, HERE)
    book.learn(ALICE, [THERE])
    assert book.addresses(ALICE) == [HERE, THERE]
    book.learn(ME, [HERE])
    book.learn("12D3KooWnonsense", [HERE])
    book.learn(BOB, ["/ip4/10.0.0.1/udp/1"])
    assert list(book.peers) == [ALICE]


@pytest.mark.long
def test_the_book_is_bounded_and_keeps_seeds_and_reached_peers(tmp_path: Path) -> None:
    book = book_in(tmp_path, f"{HERE}/p2p/{ALICE}")
    book.learn(BOB, [THERE])
    book.reached(BOB, THERE)
    for number in range(MOST_PEERS + 5):
        book.learn(id_of(str(number)), [HERE])
    assert len(book.peers) == MOST_PEERS
    assert {ALICE, BOB} <= book.peers.keys()


def test_a_peer_that_never_answers_is_forgotten_unless_it_is_a_seed(tmp_path: Path) -> None:
    book = book_in(tmp_path, f"{HERE}/p2p/{ALICE}")
    book.learn(BOB, [THERE])
    for peer_id in (ALICE, BOB):
        book.peers[peer_id].failures = GIVE_UP_FAILURES
        book.forget_lost(peer_id)
    assert list(book.peers) == [ALICE]


def test_a_seed_keeps_its_address_whatever_others_say(tmp_path: Path) -> None:
    book = book_in(tmp_path, f"{HERE}/p2p/{ALICE}")
    book.learn(ALICE, [f"/ip4/10.0.1.{number}/tcp/1" for number in range(2 * ADDRESSES_PER_PEER)])
    assert HERE in book.addresses(ALICE)
    assert len(book.addresses(ALICE)) == ADDRESSES_PER_PEER + 1


def test_the_book_survives_a_restart_and_a_damaged_file(tmp_path: Path) -> None:
    book = book_in(tmp_path)
    book.learn(BOB, [THERE])
    book.reached(ALICE, HERE)
    book.save()
    again = book_in(tmp_path)
    again.load()
    assert again.addresses(ALICE) == [HERE]
    assert again.peers[ALICE].reached == book.peers[ALICE].reached > 0
    assert again.peers[BOB].reached == 0
    for damaged in (b"", b"\xff" * 100, b'[{"id": 1}]', b'{"peers": "all"}'):
        (tmp_path / "book.json").write_bytes(damaged)
        after = book_in(tmp_path, f"{HERE}/p2p/{ALICE}")
        after.load()
        assert list(after.peers) == [ALICE]


async def test_only_reached_peers_are_sent_to_others(tmp_path: Path) -> None:
    book = book_in(tmp_path)
    book.learn(BOB, [THERE])
    book.reached(ALICE, HERE)
    exchange = PeerExchange(book, Links(ME, 16), lambda: [HERE])
    for asker, expected in ((BOB, [ALICE]), (ALICE, [])):
        answer = await exchange.answer(asker, msgspec.json.encode(Addresses([])))
        assert [peer.id for peer in msgspec.json.decode(answer, type=Addresses).peers] == expected


def test_announcements_of_a_stranger_do_not_fill_the_address_book(tmp_path: Path) -> None:
    book = book_in(tmp_path)
    invented = [from_seed(bytes([number]) * 32).peer for number in range(50)]
    for peer in (*invented, BOB):
        learn_announced(book, BOB.__eq__, peer, [THERE])
    assert list(book.peers) == [*invented[:FEW_PEERS], BOB]


@pytest.mark.long
async def test_nodes_find_each_other_by_multicast(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("socket.if_nameindex", lambda: [(1, "lo")])
    async with fleet_in(tmp_path) as fleet:
        alice = await fleet.start("alice", mdns=True, realm=str(tmp_path))
        bob = await fleet.start("bob", mdns=True, realm=str(tmp_path))
        await linked(alice, bob)


def test_multicast_is_valid_dns_and_other_fleets_ignore_it() -> None:
    ours, theirs = Multicast("ours", lambda: "key"), Multicast("theirs", lambda: "key")
    addresses = [f"{HERE}/p2p/{ALICE}", f"{THERE}/p2p/{ALICE}"]
    answer = ours.encode_answer(addresses, "10.0.0.1")
    (question,), (record,) = DNSIncoming(ours.question).questions, DNSIncoming(answer).answers()
    assert (question.name, question.type) == (record.name, record.type)
    assert ours.decode_answer(answer, "10.0.0.1") == addresses
    assert theirs.decode_answer(answer, "10.0.0.1") == []
    assert ours.decode_answer(ours.question, "10.0.0.1") == []


def test_a_stranger_can_neither_change_nor_replay_an_announcement() -> None:
    multicast = Multicast("ours", lambda: "key")
    answer = multicast.encode_answer([f"/ip4/0.0.0.0/tcp/4718/p2p/{ALICE}"], "10.0.0.1")
    assert multicast.decode_answer(answer, "10.0.0.1")
    assert not multicast.decode_answer(answer, "10.0.0.66")
    assert not multicast.decode_answer(answer.replace(b"/4718/", b"/6666/"), "10.0.0.1")
    assert not Multicast("ours", lambda: "next key").decode_answer(answer, "10.0.0.1")


def test_an_address_that_always_answers_does_not_hide_the_others(tmp_path: Path) -> None:
    book = book_in(tmp_path, f"{HERE}/p2p/{ALICE}")
    book.reached(ALICE, THERE)
    first = [book.next_addresses(ALICE)[0] for _ in range(100)]
    assert set(first[::2]) == {THERE}
    assert HERE in first

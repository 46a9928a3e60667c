"""The network keeps nothing for each machine that has left."""

from pathlib import Path

import pytest

from node.cluster.network.addressbook import MOST_GONE, AddressBook
from tests.integration.network_fleet import id_of

ADDRESS = "/ip4/127.0.0.1/tcp/1"


@pytest.mark.long
def test_address_book_keeps_few_former_machines_and_passes_on_none(tmp_path: Path) -> None:
    seed, guest, online, *workers = (id_of(str(number)) for number in range(300))
    book = AddressBook(tmp_path / "book", id_of("alice"), (f"{ADDRESS}/p2p/{seed}",))
    book.reached(online, ADDRESS)
    for number, peer in enumerate((seed, guest, *workers)):
        book.reached(peer, ADDRESS)
        if number % 2:
            book.absent.add(peer)
        else:
            book.peers[peer].reasons.add("no answer")
        book.forget_gone({guest})
    assert len(book.peers) == MOST_GONE + 3
    assert {seed, guest, online, workers[-1]} <= book.peers.keys()
    assert book.proven({guest}).keys() == {guest, online}

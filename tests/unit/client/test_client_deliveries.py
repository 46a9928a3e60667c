"""The client counts its losses in occurrences, not in records."""

from pathlib import Path
from typing import Any

import pytest

from aggregator.client.capture import Answer
from aggregator.client.connection import JsonLines
from aggregator.client.counters import Counters
from aggregator.client.outbox import Outbox
from aggregator.client.transport import make_session

COUNTS = (1, 7, 1, 30)


class Client:
    """An outbox with one record for each of COUNTS."""

    def __init__(self, directory: str = "") -> None:
        self.counters = Counters()
        self.outbox = Outbox(JsonLines(), self.counters, make_session, lambda: directory)
        self.answer = Answer()
        for number, count in enumerate(COUNTS):
            record: dict[str, Any] = {"message": str(number), "count": count}
            self.outbox.add(record, self.answer if number == 0 else None)


def test_settled_records_are_acknowledged_or_refused() -> None:
    client = Client()
    assert client.outbox.settle(3, {2: "count is 0"}, {1: {"signature": "s1-0"}})
    assert (client.counters.acknowledged, client.counters.refused) == (2, {"count is 0": 7})
    assert client.outbox.count_in_memory() == 30
    assert client.answer.wait(0)
    assert client.answer.signature == "s1-0"


def test_a_new_session_keeps_all_records() -> None:
    client = Client()
    client.outbox.settle(1, {}, {})
    session = client.outbox.session
    client.outbox.renew()
    assert client.outbox.session != session
    assert JsonLines().load(client.outbox.next_frame()) == {"message": "1", "count": 7, "seq": 1}
    assert client.outbox.count_in_memory() == sum(COUNTS[1:])


def test_a_record_that_is_given_up_counts_for_all_its_occurrences() -> None:
    client = Client()
    for _ in range(2):
        client.outbox.drop_first("bad frame")
    assert client.counters.dropped == {"bad frame": sum(COUNTS[:2])}
    assert client.outbox.held() == len(COUNTS) - 2
    assert not client.answer.wait(0)


def test_a_damaged_spool_is_lost_with_all_occurrences(tmp_path: Path) -> None:
    client = Client(str(tmp_path))
    assert client.outbox.spill()
    assert client.outbox.count_in_memory() == 0
    (spool,) = tmp_path.glob("*.spool")
    spool.write_bytes(b"")
    with pytest.raises(OSError, match="changed"):
        client.outbox.next_frame()
    client.outbox.renew()
    assert client.counters.dropped == {"spool damaged": sum(COUNTS)}

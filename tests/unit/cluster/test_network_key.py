"""Network keys: signed by the fleet key, merged in any order, each used from its start."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.cluster.invitation import KEPT, NetworkKey, key_in_use, merge_keys
from node.identity import verify_key
from tests.unit.people import FLEET, NOW, key, network_key

FIRST, SECOND, TWIN, THIRD = (
    network_key(generation=number, starts=NOW + start)
    for number, start in ((1, 0), (2, 100), (2, 101), (3, 50))
)
ENCODED = msgspec.msgpack.encode(FIRST)


@pytest.mark.long
@given(st.integers(0, len(ENCODED) - 1), st.integers(1, 255))
def test_no_byte_of_a_key_can_be_changed(place: int, change: int) -> None:
    assert FIRST.is_genuine(FLEET.public, verify_key)
    assert not FIRST.is_genuine(key("other").public, verify_key)
    data = bytearray(ENCODED)
    data[place] ^= change
    try:
        changed = msgspec.msgpack.decode(bytes(data), type=NetworkKey)
    except msgspec.DecodeError, UnicodeDecodeError:
        return
    assert not changed.is_genuine(FLEET.public, verify_key)


some_keys = st.lists(st.sampled_from([FIRST, SECOND, TWIN, THIRD]))


@pytest.mark.long
@given(some_keys, some_keys)
def test_the_order_of_merging_does_not_matter(one: list[NetworkKey], two: list[NetworkKey]) -> None:
    both = merge_keys(one, two)
    assert both == merge_keys(two, one) == merge_keys(both, one) == merge_keys(both, both)
    assert len(both) <= KEPT


def test_a_key_is_used_from_its_start() -> None:
    keys = merge_keys([FIRST], [SECOND])
    assert [key_in_use(keys, NOW + after) for after in (-5, 99, 100)] == [FIRST, FIRST, SECOND]


def test_one_of_two_simultaneous_keys_remains() -> None:
    keys = merge_keys([FIRST, SECOND], [TWIN])
    assert [key_in_use(keys, NOW + after) for after in (99, 101)] == [FIRST, TWIN]


def test_a_key_that_replaces_a_stolen_one_also_replaces_a_key_that_waits() -> None:
    keys = merge_keys([FIRST, SECOND], [THIRD])
    assert [key_in_use(keys, NOW + after) for after in (49, 50, 100)] == [FIRST, THIRD, THIRD]

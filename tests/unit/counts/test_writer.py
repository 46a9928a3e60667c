"""Pages add up to all counted occurrences, and an error storm leaves space for others."""

from collections import Counter
from collections.abc import Iterable

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from aggregator.counts import affected
from aggregator.counts.ledger import Ledger
from aggregator.counts.page import BODY_BYTES, PAGES, TALLIES, Page, read_body, write_body
from aggregator.counts.tally import NAMES, OTHER, Seen, Tally, group_of
from aggregator.counts.writer import (
    CRITICAL,
    LANES,
    LEAST_REFILL,
    MEMBERS,
    OVERFLOW,
    PLACES,
    ROOM,
    SERVICES,
    Memory,
    PageWriter,
)
from tests.unit.factories import ALICE, name, seen

LENGTH = 900
NOW = 1_000_000.0


class Pages:
    """A writer with the newest version of each of its pages."""

    def __init__(self) -> None:
        self.writer = PageWriter(ALICE, LENGTH)
        self.pages: dict[tuple[int, int], list[Tally]] = {}

    def write(
        self,
        batch: Iterable[Seen],
        now: float = NOW,
        known: frozenset[str] = frozenset(),
        memory: Memory | None = None,
    ) -> list[Page]:
        written = self.writer.write(batch, now, known.__contains__, memory)
        for page, tallies in written:
            assert read_body(page.body) == tallies
            assert page.key.number < PAGES
            self.pages[page.key.window, page.key.number] = tallies
        return [page for page, _ in written]

    def tallies(self) -> list[Tally]:
        return [tally for tallies in self.pages.values() for tally in tallies]

    def counts(self) -> Counter[str]:
        found = Counter[str]()
        for tally in self.tallies():
            found[tally.signature] += tally.count
        return found

    def places(self, now: float = NOW) -> Counter[tuple[int, str]]:
        """The number of errors that each service of a user has under their own signatures in the window of `now`."""
        window = int(now // LENGTH) * LENGTH
        tallies = [tally for (start, _), some in self.pages.items() for tally in some if start == window]
        return Counter(
            (tally.user, tally.service) for tally in tallies if not tally.signature.startswith(OVERFLOW)
        )


def storm(count: int = 10_000, start: int = 0, **changes: object) -> list[Seen]:
    return [seen(number, 1, **changes) for number in range(start, start + count)]


@given(st.lists(st.lists(st.tuples(st.integers(1, 200), st.integers(1, 9)), max_size=80), max_size=5))
@pytest.mark.long
def test_pages_add_up_to_all_occurrences(batches: list[list[tuple[int, int]]]) -> None:
    pages, expected = Pages(), Counter[str]()
    for batch in batches:
        pages.write([seen(number, count) for number, count in batch])
        for number, count in batch:
            expected[name(number)] += count
    assert pages.counts() == expected


def test_an_error_keeps_its_page_and_the_sequence_rises() -> None:
    pages = Pages()
    pages.write(storm(100))
    again = pages.write([seen(0), seen(99)])
    assert [(page.key.number, page.sequence) for page in again] == [(0, 2), (3, 2)]


def test_a_new_window_starts_new_pages_and_no_window_is_opened_again() -> None:
    pages = Pages()
    pages.write([seen(1)])
    (later,) = pages.write([seen(1)], NOW + LENGTH)
    assert later.sequence == 1
    (again,) = pages.write([seen(1)], NOW)
    assert (again.key.window, again.sequence) == (later.key.window, 2)


@pytest.mark.long
def test_errors_without_space_are_counted_together() -> None:
    pages = Pages()
    pages.write(storm(10_000, title="x" * 120, service="web", release="y" * 48))
    counts = pages.counts()
    assert 2_000 < len(counts) < ROOM
    assert sum(counts.values()) == 10_000
    assert sum(signature.startswith(OVERFLOW) for signature in counts) == 1


@pytest.mark.long
def test_storm_leaves_space_for_other_users_and_for_known_and_critical_errors() -> None:
    pages = Pages()
    pages.write(storm(service="crawler"))
    pages.write(storm(50, 10_000, service="web"))
    pages.write(storm(10_000, 20_000, user=7))
    pages.write(storm(50, 30_000, user=8))
    known = storm(20, 40_000, service="crawler")
    critical = storm(20, 50_000, service="crawler", severity=CRITICAL)
    before = pages.places()
    pages.write(known, known=frozenset(each.signature for each in known))
    pages.write(critical)
    assert before[0, "web"] == before[8, ""] == 50
    assert before[7, ""] > 500
    assert pages.places()[0, "crawler"] == before[0, "crawler"] + 40


@pytest.mark.long
def test_long_storm_gets_less_space_in_each_window() -> None:
    pages = Pages()
    taken: list[int] = []
    for window in range(10):
        now = NOW + window * LENGTH
        pages.write(storm(start=window * 10_000), now)
        taken.append(pages.places(now)[0, ""])
    assert taken[-1] < taken[0] / 3
    pages.write(storm(start=900_000), NOW + 100 * LENGTH)
    assert pages.places(NOW + 100 * LENGTH)[0, ""] == taken[0]


def test_error_of_many_services_uses_little_space_and_keeps_its_count() -> None:
    pages = Pages()
    pages.write([seen(1, service=f"job {number}", samples=("x",)) for number in range(1000)])
    tallies = {tally.service: tally for tally in pages.tallies()}
    assert len(tallies) == SERVICES + 1
    assert (tallies[OTHER].count, tallies[OTHER].samples) == (1000 - SERVICES, ())


def test_a_group_gets_few_signatures_from_one_user_and_keeps_its_count() -> None:
    """All of them are added up whenever somebody asks for the group."""
    pages = Pages()
    pages.write([seen(0, 1, group="m1-1", user=1), *storm(1_000, 1, group="m1-1", user=2)])
    assert len(pages.tallies()) == 1 + MEMBERS + 1
    assert {group_of(tally) for tally in pages.tallies()} == {"m1-1"}
    assert (pages.counts().total(), pages.counts()["m1-1"]) == (1_001, 1_000 - MEMBERS)


def test_releases_beyond_the_first_few_are_counted_together() -> None:
    pages = Pages()
    pages.write([seen(1, release=f"r{number}", last=NOW) for number in range(10)])
    (tally,) = pages.tallies()
    assert (len(tally.releases), tally.releases[OTHER]) == (NAMES + 1, 10 - NAMES)


@pytest.mark.long
def test_long_storm_of_critical_errors_leaves_space_for_the_known_errors_of_another_user() -> None:
    pages, usual = Pages(), storm(100, user=8)
    for window in range(8):
        now = NOW + window * LENGTH
        pages.write(storm(ROOM, 10_000, user=7, severity=CRITICAL), now)
        pages.write(usual, now, frozenset(each.signature for each in usual))
        assert pages.places(now)[8, ""] == 100


@pytest.mark.long
def test_storms_of_two_users_leave_space_to_a_third() -> None:
    pages, usual = Pages(), storm(300, user=8)
    for window in range(8):
        now = NOW + window * LENGTH
        for user in (6, 7):
            pages.write(storm(ROOM, 10_000, user=user, severity=CRITICAL), now)
        pages.write([*usual, *storm(200, 1_000 * (window + 1), user=8)], now)
        assert pages.places(now)[8, ""] == 500


@pytest.mark.long
def test_storms_of_two_users_take_no_space_from_critical_errors() -> None:
    pages = Pages()
    for window in range(15):
        now = NOW + window * LENGTH
        for user in (6, 7):
            pages.write(storm(2_000, window * 2_000, user=user, service="crawler"), now)
        pages.write(storm(5, 900_000, user=7, service="web", severity=CRITICAL), now)
        assert pages.places(now)[7, "web"] == 5


@pytest.mark.long
def test_storms_of_two_users_leave_space_to_a_user_who_has_many_errors_already() -> None:
    pages = Pages()
    pages.write(storm(900, user=8))
    for user in (6, 7):
        pages.write(storm(start=10_000, user=user, severity=CRITICAL))
    pages.write(storm(250, 1_000, user=8))
    assert pages.places()[8, ""] == 1_150


@pytest.mark.long
def test_storm_of_a_day_on_twenty_machines_fits_into_memory_and_leaves_space_for_others() -> None:
    """One writer stands for each of the machines."""
    pages, ledger = Pages(), Ledger()
    usual = storm(10, 900_000, user=8)
    for window in range(104):
        now, memory = (
            NOW + window * LENGTH,
            {
                (f"{peer}{copy or ''}", user): size
                for (peer, user), size in ledger.memory.items()
                for copy in range(20)
            },
        )
        batch = [*storm(1_000, window * 1_000, user=7, service="crawler", release="1.2"), *usual]
        for page in pages.write(batch, now, memory=memory):
            ledger.put(page, read_body(page.body))
        assert pages.places(now)[8, ""] == 10
    assert 20 * ledger.memory.total() < 1.75 * 2**30  # the service stops a node at 2 GiB
    pages.write(storm(100, 500_000, user=7, service="web"), NOW + 103 * LENGTH)
    assert pages.places(NOW + 103 * LENGTH)[7, "web"] == 100
    ledger.drop([page.key for page in ledger.pages()])
    assert not ledger.memory


@pytest.mark.long
def test_memory_of_one_user_does_not_slow_another() -> None:
    pages, usual = Pages(), storm(600, user=8)
    memory = {(ALICE.peer, 7): 800 * 2**20, (ALICE.peer, 8): 100 * 2**20}
    for window in range(20):
        now = NOW + window * LENGTH
        pages.write([*storm(1_000, 10_000, user=7), *usual], now, memory=memory)
    assert pages.places(NOW + 19 * LENGTH)[8, ""] == 600
    assert pages.places(NOW + 19 * LENGTH)[7, ""] <= LEAST_REFILL + 1


@pytest.mark.long
def test_storms_on_many_machines_do_not_slow_a_user_who_needs_far_less_memory() -> None:
    pages, usual = Pages(), storm(100, user=8)
    storms = {(f"machine {number}", 7): 60 * 2**20 for number in range(20)}
    quiet = {(f"machine {number}", 0): 10_000 for number in range(200)}
    for window in range(104):
        pages.write(
            usual, NOW + window * LENGTH, memory={**storms, **quiet, (ALICE.peer, 8): 20 * 2**20}
        )
    assert pages.places(NOW + 103 * LENGTH)[8, ""] == 100


@pytest.mark.long
def test_other_service_loses_nothing_after_a_storm_has_used_up_the_memory() -> None:
    pages, usual = Pages(), storm(30, user=7, service="web")
    memory = {(f"{ALICE.peer}{number or ''}", 7): 20 * 2**20 for number in range(100)}
    pages.write(storm(start=10_000, user=7, service="crawler"))
    for window in range(1, 104):
        now, new = NOW + window * LENGTH, storm(2, 100 + 2 * window, user=7, service="web")
        pages.write([*usual, *new], now, frozenset(each.signature for each in usual), memory)
        assert pages.places(now)[7, "web"] == 32


@pytest.mark.long
def test_storms_of_very_many_users_fit_into_the_pages() -> None:
    """`Pages` reads each page as another node would."""
    pages = Pages()
    for user in range(30):
        pages.write(storm(600, user=user))
    assert PLACES <= len(pages.tallies()) <= PAGES * TALLIES
    assert pages.counts().total() == 30 * 600


def test_full_page_of_the_largest_tallies_can_be_read() -> None:
    pages = Pages()
    largest = {"title": "t" * 120, "group": "g" * 64, "samples": ("s" * 64,) * 2, "service": "s" * 48}
    names = [f"{number:048}" for number in range(NAMES + 1)]
    pages.write([seen(1, 2**40, release=each, environment=each, last=NOW, **largest) for each in names])
    (tally,) = pages.tallies()
    assert len(write_body([replace(tally, affected=bytes(affected.BYTES))] * TALLIES)) <= BODY_BYTES


def test_late_occurrences_have_a_tally_for_each_release() -> None:
    pages, friday = Pages(), NOW - 3 * 86_400
    for at, release in ((friday, "1.0"), (NOW, "1.1"), (friday + 60, "1.1"), (friday + 90, "1.0")):
        pages.write([seen(1, release=release, first=at, last=at)])
    assert sorted((each.first, each.last, each.releases) for each in pages.tallies()) == [
        (friday, friday + 90, {"1.0": 2}),
        (friday + 60, friday + 60, {"1.1": 1}),
        (NOW, NOW, {"1.1": 1}),
    ]


@pytest.mark.parametrize(("errors", "releases"), [(1, 200), (2_500, 3)])
def test_late_releases_beyond_the_room_lose_no_count(errors: int, releases: int) -> None:
    pages = Pages()
    pages.write(seen(number, release=f"r{each}") for each in range(releases) for number in range(errors))
    assert pages.counts() == {name(number): releases for number in range(errors)}
    assert len(pages.tallies()) <= errors + LANES

"""A release is found under each of its names, and under no other."""

import pytest

from aggregator.counts.release_names import is_same_release, read_release
from aggregator.counts.tally import counted_name

COMMIT = "4f9c2ab07d1e55c3b6a8d90e12f3a4b5c6d7e8f9"
DECIMAL = "12345678" + COMMIT[8:]


@pytest.mark.parametrize(
    ("typed", "sent"),
    [
        ("2.5.0", "shop@2.5.0"),
        ("v2.5.0", "shop@2.5.0"),
        ("2.5.0", "@acme/shop@v2.5.0"),
        (COMMIT[:7], COMMIT),
        (COMMIT[:12].upper(), f"shop@{COMMIT}"),
        (COMMIT, f"billing-service@{COMMIT}"),
        (COMMIT[:7], COMMIT + "0" * 24),
        (DECIMAL[:7], DECIMAL),
    ],
)
def test_two_names_of_one_release_match_in_both_directions(typed, sent):
    typed, sent = counted_name(typed), counted_name(sent)
    assert is_same_release(typed, sent)
    assert is_same_release(sent, typed)
    assert read_release(typed).key == read_release(sent).key


@pytest.mark.parametrize(
    ("typed", "sent"),
    [
        ("2.5", "2.5.0"),
        ("2.5.0", "2.5.0-rc.1"),
        ("web@2.5.0", "shop@2.5.0"),
        (COMMIT[:6], COMMIT),
        (COMMIT[:7] + "1", COMMIT),
        ("2026123", "2026123001"),
        ("shop@", ""),
        ("ersion-1", "version-1"),
    ],
)
def test_names_of_different_releases_do_not_match(typed, sent):
    assert not is_same_release(typed, sent)

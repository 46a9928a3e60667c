"""A release is found under each of its names, and under no other."""

import pytest

from aggregator.counts.release_names import is_same_release, read_release, shorten_release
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
        ("7.1.0", "7.1.0\n"),
        ("7.1.0", "\ufeffshop@7.1.0\r\n"),
        (COMMIT[:7], f"{COMMIT}\n"),
        ("refs/tags/v3.2.0", "3.2.0"),
        ("refs/tags/shop@3.2.0", "3.2.0"),
        (f"relay@24.2.0+{COMMIT}", f"24.2.0+{COMMIT}"),
        (f"24.2.0+{COMMIT[:7]}", f"relay@24.2.0+{COMMIT}"),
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
        ("2.5.0+41", "2.5.0+42"),
        ("2026123", "2.5.0+20261231"),
        (f"2.5.0+{COMMIT}", f"2.6.0+{COMMIT}"),
        (f"2.5.0+{COMMIT[:7]}1", f"2.5.0+{COMMIT}"),
        (f"2.5.0-3-g{COMMIT[:7]}", f"2.5.0-3-g{COMMIT[:7]}-dirty"),
    ],
)
def test_names_of_different_releases_do_not_match(typed, sent):
    assert not is_same_release(typed, sent)


def test_a_commit_of_decimal_digits_selects_the_release_that_ends_with_it():
    for sent in (f"2.5.0+{DECIMAL[:7]}", f"main-{DECIMAL[:7]}"):
        assert is_same_release(DECIMAL[:7], sent)
        assert is_same_release(DECIMAL, sent)


@pytest.mark.parametrize(
    ("sent", "shown", "bare"),
    [
        (f"relay@24.2.0+{COMMIT}", "relay@24.2.0+4f9c2ab", "24.2.0"),
        (f"v2.5.0-{COMMIT[:9]}\n", "v2.5.0-4f9c2ab", "2.5.0"),
        (f"2.5.0+sha.{COMMIT[:8]}", "2.5.0+sha.4f9c2ab", "2.5.0"),
        (f"2.5.0-3-g{COMMIT[:8]}-dirty", "2.5.0-3-g4f9c2ab-dirty", "2.5.0-3"),
        (f"2.5.dev3+g{COMMIT[:9]}.d20261231", "2.5.dev3+g4f9c2ab.d20261231", "2.5.dev3"),
        (f"main-{COMMIT}", "main-4f9c2ab", "main"),
    ],
)
def test_a_commit_selects_the_release_that_ends_with_it(sent, shown, bare):
    sent = counted_name(sent)
    assert all(is_same_release(typed, sent) for typed in (COMMIT, COMMIT[:7].upper(), shown))
    assert not is_same_release(COMMIT[:6] + "0", sent)
    assert (shorten_release(sent), read_release(sent).bare_version) == (shown, bare)

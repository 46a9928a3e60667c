"""Claims and markers can be read back, and nobody without the key can forge them."""

import json
from typing import cast

import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.github.claims import Claim, State, read_claim
from aggregator.github.markers import (
    event_marker,
    has_event,
    has_marker,
    issue_marker,
    read_issue_marker,
)
from tests.unit.factories import name
from tests.unit.strategies import hostile

KEY = b"k" * 32
states: st.SearchStrategy[State] = st.sampled_from(["creating", "released"])
texts = st.text(st.characters(codec="utf-8"), max_size=20)
claims = st.builds(
    Claim,
    repository=texts,
    group=texts,
    nonce=texts.filter(bool),
    node=texts,
    login=texts,
    attempt=st.integers(1, 99),
    state=states,
    floor=st.integers(0, 10**9),
    at=st.floats(0, 1e12),
    generation=st.integers(0, 99),
    sha=st.just("abc"),
)


@pytest.mark.long
@given(claims)
def test_a_claim_is_read_back_as_it_was_written(claim: Claim) -> None:
    assert read_claim(claim.message(), "abc") == claim
    assert read_claim(f"\n{claim.message()}\n", "abc") == claim


@pytest.mark.long
@given(claims, st.integers(1, 10**9))
def test_a_filed_claim_keeps_its_number(claim: Claim, number: int) -> None:
    filed = claim.filed(number, claim.at)
    read = read_claim(filed.message(), "def")
    assert read is not None
    assert (read.state, read.number, read.floor) == ("filed", number, claim.floor)


def changed(**fields: object) -> str:
    base = Claim(
        repository="acme/app",
        group=name(1),
        nonce="n",
        node="alice",
        login="bot",
        attempt=1,
        state="creating",
        floor=0,
        at=1.0,
    )
    return json.dumps(json.loads(base.message()) | fields)


@pytest.mark.long
@pytest.mark.parametrize(
    "message",
    [
        "",
        "Merge branch main",
        "[]",
        "{}",
        "{" * 5000,
        "\ud800",
        changed(attempt=0),
        changed(floor=-1),
        changed(generation=-1),
        changed(state="done"),
        changed(state="filed"),
        changed(number=5),
        changed(nonce=""),
    ],
)
def test_other_commit_messages_are_not_read_as_claims(message: str) -> None:
    assert read_claim(message, "abc") is None


def test_claim_with_unknown_fields_of_a_later_version_is_read() -> None:
    assert read_claim(changed(novelty=[1, 2]), "abc") is not None


@pytest.mark.long
@given(st.integers(0, 99), hostile, hostile)
def test_marker_is_found_in_any_text_of_people(generation: int, before: str, after: str) -> None:
    body = f"{before}\n{issue_marker(KEY, 'Acme/App', name(1), generation)}\n{after}"
    assert read_issue_marker(KEY, body) == (name(1), generation)


def test_marker_with_an_absurd_generation_is_ignored() -> None:
    """Each invitation contains the key of the markers."""
    assert (
        read_issue_marker(KEY, issue_marker(KEY, "acme/app", name(1), cast("int", "9" * 5_000))) is None
    )


@pytest.mark.long
@given(hostile)
def test_markers_cannot_be_forged_without_the_key(text: str) -> None:
    assert read_issue_marker(KEY, text) is None


MARKER = issue_marker(KEY, "acme/app", name(1), 0)


@pytest.mark.parametrize(
    "forged",
    [
        issue_marker(b"x" * 32, "acme/app", name(1), 0),
        MARKER.replace(name(1), name(2)),
        MARKER.replace("generation=0", "generation=1"),
        MARKER.replace("acme/app", "acme/other"),
        MARKER[:-8] + "0 -->",
        event_marker(KEY, "e"),
    ],
)
def test_invented_or_changed_marker_is_ignored(forged: str) -> None:
    assert read_issue_marker(KEY, forged) is None
    assert read_issue_marker(KEY, f"{forged}\n{MARKER}") == (name(1), 0)


def test_a_marker_survives_another_spelling_of_the_repository() -> None:
    assert read_issue_marker(KEY, MARKER.replace("acme/app", "Acme/APP")) == (name(1), 0)


def test_marker_of_another_fleet_is_recognised() -> None:
    assert has_marker(issue_marker(b"x" * 32, "acme/app", name(1), 0))
    assert not has_marker("just words")


def test_event_is_recognised_only_by_its_own_marker() -> None:
    body = f"words\n{event_marker(KEY, 'recurred-1')}\n{event_marker(b'x', 'recurred-2')}"
    assert has_event(KEY, body, "recurred-1")
    assert not has_event(KEY, body, "recurred-2")
    assert not has_event(KEY, body.replace("recurred-1", "recurred-3"), "recurred-3")

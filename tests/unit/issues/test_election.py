"""The order of candidates, and the waiting time of each.

`tests/integration/cluster/test_election.py` tests whole nodes.
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.issues.creating.election import ranked


@given(st.sets(st.text(min_size=1), min_size=1, max_size=9), st.text())
@pytest.mark.long
def test_all_nodes_compute_the_same_order(peers: set[str], repository: str) -> None:
    order = ranked(repository, peers)
    assert set(order) == peers
    assert (
        order == ranked(repository.upper().lower(), sorted(peers))
        or repository.lower() != repository.upper().lower()
    )


def test_removing_a_candidate_keeps_the_order_of_the_others() -> None:
    peers = [f"peer {n}" for n in range(20)]
    order = ranked("acme/app", peers)
    assert ranked("acme/app", [p for p in peers if p != order[3]]) == [p for p in order if p != order[3]]


def test_repositories_spread_over_the_candidates() -> None:
    peers = [f"peer {n}" for n in range(5)]
    firsts = [ranked(f"acme/{n}", peers)[0] for n in range(500)]
    assert all(60 <= firsts.count(peer) <= 140 for peer in peers)

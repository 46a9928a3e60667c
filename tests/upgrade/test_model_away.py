"""The attempt of a coding agent that could not reach its model, as earlier releases stored it."""

from contextlib import closing

import pytest
from msgspec.msgpack import decode

from aggregator.pulls.agent.absence import is_retry_due, read_absence
from aggregator.pulls.proposing.choose import due_groups
from aggregator.state.entries import Decision
from aggregator.state.fixes import Absence
from aggregator.state.kinds import is_valid_decision
from aggregator.state.shared import SharedState
from node.store.database import open_writer
from node.store.store import read_entries
from tests.upgrade.stored import SINCE_0_29, unpack


@pytest.mark.parametrize("release", SINCE_0_29)
def test_error_whose_model_was_away_gets_its_next_attempt_after_an_hour(release, tmp_path):
    before, shared = unpack(release, tmp_path)["absence"], SharedState()
    group, repository, tried = before["group"], before["repository"], before["tried"]
    with closing(open_writer(tmp_path / "fixer/state/state.db")) as db:
        decisions = [decode(each, type=Decision) for each in read_entries(db, "decision")]
    assert all(map(is_valid_decision, decisions))
    for each in decisions:
        shared.put_decision(each)

    absence = read_absence(shared, group, repository)
    assert absence == Absence(before["since"], tried)
    assert [is_retry_due(absence, tried + seconds) for seconds in (3_599, 3_600)] == [False, True]
    assert list(due_groups(shared, repository, (), tried + 3_600)) == [group]

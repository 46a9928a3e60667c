"""What an issue hears after its fix was merged."""

import pytest
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.times import DAY
from aggregator.counts.history import History
from aggregator.counts.ledger import Ledger
from aggregator.knowledge.totals import Knowledge
from tests.integration.mender import mending
from tests.integration.merged_fix import ISSUE, PULL, fail, merge_fix, pass_time, said
from tests.unit.pull_desk import FIX

QUIET, RETURNED = "not seen for seven days", "returned despite the fix in #2"


@pytest.fixture
async def node(tmp_path):
    async with mending(tmp_path) as made:
        yield made


async def outcomes_after(node, days, release=None):
    await node.work()
    await pass_time(node, days * DAY)
    await (node.work() if release is None else fail(node, release))
    return [words for words in (QUIET, RETURNED) for _ in await said(node, words)]


def list_worked(node):
    return [each.number for each in node.news if each.reason is Reason.PULL_WORKED]


@pytest.mark.long
async def test_quiet_week_is_told_once_despite_a_lost_answer_and_a_restart(node):
    await merge_fix(node)
    assert await outcomes_after(node, 6.9) == []
    await node.world.fault("FLT-01", "POST", "*/issues/1/comments")
    assert await outcomes_after(node, 0.2) == [QUIET]
    node.start()
    assert await outcomes_after(node, 1) == [QUIET]
    assert (await node.world.issues())[0]["state"] == "closed"
    assert await outcomes_after(node, 1, "2.0") == [QUIET]
    assert list_worked(node) == [PULL]


@pytest.mark.parametrize("release", ["2.0", ""])
@pytest.mark.long
async def test_return_is_told_once_and_offers_both_commands(node, release):
    await merge_fix(node)
    assert await outcomes_after(node, 2, release) == [RETURNED]
    assert await outcomes_after(node, 8) == [RETURNED]
    (text,) = await said(node, RETURNED)
    assert "`/fix`" in text
    assert "`/revert`" in text
    assert list_worked(node) == []


@pytest.mark.long
async def test_old_release_that_still_fails_is_neither_a_return_nor_quiet(node):
    await merge_fix(node)
    assert await outcomes_after(node, 5, "1.0") == []
    assert await outcomes_after(node, 3) == []
    assert await outcomes_after(node, 1, "1.0") == []
    assert await outcomes_after(node, 7.1) == [QUIET]


@pytest.mark.long
async def test_error_may_go_on_after_a_fix_that_needs_a_person(node):
    await merge_fix(node, fix=replace(FIX, fixer="environment-example", closes=False))
    assert await outcomes_after(node, 2, "2.0") == []
    assert await outcomes_after(node, 7.1) == [QUIET]


@pytest.mark.long
async def test_muted_error_returns_in_silence(node):
    await merge_fix(node)
    await node.act("comment", body="/mute")
    assert await outcomes_after(node, 2, "2.0") == []


@pytest.mark.long
async def test_new_filer_without_the_counts_claims_nothing(node):
    await merge_fix(node)
    await node.work()
    node.known = Knowledge(Ledger(), History(), node.state.shared)
    node.start()
    assert await outcomes_after(node, 8) == []


@pytest.mark.long
async def test_old_merge_gets_no_comment_but_can_be_reverted(node):
    await merge_fix(node)
    await pass_time(node, 15 * DAY)
    assert await outcomes_after(node, 1) == []
    await node.act("comment", body="/revert")
    assert len(await node.drafts()) == 1


@pytest.mark.long
async def test_issue_of_a_person_gets_no_claim_but_can_be_reverted(node):
    await node.world.person("open")
    await node.act("comment", body="/fix")
    await node.act("merge", PULL)
    assert await outcomes_after(node, 8) == []
    await node.act("comment", body="/revert")
    assert len(await node.drafts()) == 1


@pytest.mark.long
async def test_reverted_fix_has_no_outcome(node):
    await merge_fix(node)
    await node.act("comment", body="/revert")
    await node.act("merge", 3)
    assert await outcomes_after(node, 2, "2.0") == []
    assert await node.drafts() == []


@pytest.mark.long
async def test_pull_request_hears_the_outcome_if_the_issue_is_deleted(node):
    await merge_fix(node)
    await node.act("delete", ISSUE, permission="admin")
    await pass_time(node, 8 * DAY)
    await node.work()
    assert await said(node, QUIET, PULL)

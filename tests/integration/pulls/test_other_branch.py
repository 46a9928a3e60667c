"""`/fix` for a CI failure on a release branch, from the request to the outcome of the merge."""

import msgspec
import pytest
from msgspec.structs import replace

from aggregator.base.times import DAY
from aggregator.ci.runs import Run
from aggregator.ci.states.flaky import add_failure, end_without_run
from aggregator.pulls.calls import ReadPull
from aggregator.pulls.fix import Change
from aggregator.state import kinds
from aggregator.state.ci import CiError
from node.pulls.github.pulls import download_archive
from node.sandbox import read_checkout
from tests.integration.github_world import SHOP
from tests.integration.mender import Mender, mending
from tests.integration.merged_fix import PULL, pass_time, push, said
from tests.unit.factories import name
from tests.unit.pull_desk import FIX

pytestmark = pytest.mark.long

RELEASE = "release/1.2"


class ReleaseMender(Mender):
    """Its fixes append a line to app.py, so that a draft shows from which branch it was made."""

    watches_ci = "true"
    runs = 0

    async def check(self, fix, archive, *more):
        text = f"{read_checkout(archive).files['app.py']}# fix {len(self.checked)}\n"
        checked = await super().check(fix, archive, *more)
        return replace(checked, changes=(Change("app.py", text.encode()),))

    def error(self, number=1):
        return self.state.shared.read(kinds.CI_ERROR, name(number)) or CiError(SHOP, "ci")

    async def store_error(self, error, number=1):
        await self.state.decide("ci-error", name(number), msgspec.to_builtins(error))
        await self.work(number)

    async def fail_on(self, branch, number=1, **fields):
        self.runs += 1
        # The first run must not seem to begin after a merge that follows within the same second.
        now = int(self.clock.now()) + (1 if self.runs > 1 else 0)
        times = {"id": self.runs, "number": self.runs, "started": now, "ended": now}
        place = {"repository": SHOP, "path": "ci.yml", "branch": branch, "on_default": branch == "main"}
        run = Run(commit=f"{self.runs:x>40}", conclusion="failure", **times, **place, **fields)
        await self.store_error(add_failure(self.error(number), run, [(1, "test")], ("", "")), number)

    async def pull(self, number=PULL):
        return await self.issues.github.github.perform(ReadPull(SHOP, number))

    async def text_of(self, pull):
        await download_archive(self.issues.github.github.polls, SHOP, pull.head, self.folder / pull.head)
        return read_checkout(self.folder / pull.head).files["app.py"]


@pytest.fixture
async def node(tmp_path):
    async with mending(tmp_path, ReleaseMender) as made:
        await push(made, {"app.py": "release\n"}, branch=RELEASE)
        await push(made, {"app.py": "main\n"})
        made.fix = FIX
        await made.fail_on(RELEASE)
        yield made


async def test_draft_and_its_rounds_use_the_branch_of_the_request(node):
    assert node.checked == []
    await node.act("comment", body="/fix")
    pull = await node.pull()
    assert (pull.base, await node.text_of(pull)) == (RELEASE, "release\n# fix 0\n")
    await node.fail_on("main")
    await node.act("comment", PULL, body="/fix use another name")
    assert await node.text_of(await node.pull()) == "release\n# fix 1\n"

    await push(node, {"app.py": "newer release\n"}, branch=RELEASE)
    await node.act("comment", PULL, body="/fix")
    replacement = await node.pull(3)
    assert (replacement.base, await node.text_of(replacement)) == (RELEASE, "newer release\n# fix 2\n")
    assert len(node.checked) == 3


async def test_fixer_repeats_a_red_fix_from_the_same_branch(node):
    node.start(model="")
    await node.act("comment", body="/fix")
    await node.world.control("POST", "/runs", sha=node.record().head, conclusion="failure")
    await node.work()
    assert await node.text_of(await node.pull()) == "release\n# fix 1\n"


async def test_drafts_against_different_branches_may_change_the_same_file(node):
    await node.act("comment", body="/fix")
    await node.fail_on("main", 2)
    assert (await node.pull(node.record(2).number)).base == "main"
    await node.fail_on(RELEASE, 3)
    await node.act("comment", 5, body="/fix")
    assert node.record(3).after == PULL


async def test_old_request_starts_no_fix_for_a_later_failure(node):
    await node.act("comment", body="/fix")
    await node.act("merge", PULL)
    await node.store_error(end_without_run(node.error()))
    await node.fail_on(RELEASE)
    assert (len(node.checked), await node.drafts()) == (1, [])


async def test_outcome_and_revert_concern_the_branch_of_the_merge(node):
    await node.act("comment", body="/fix")
    await node.act("merge", PULL)
    await pass_time(node, DAY)
    node.start(drafts_per_day=0)
    await node.fail_on("main")
    assert await said(node, "returned despite") == []
    await node.fail_on(RELEASE)
    assert await said(node, "returned despite the fix in #2")
    node.start()
    await node.act("comment", body="/revert")
    revert = await node.pull(3)
    assert (revert.base, await node.text_of(revert)) == (RELEASE, "release\n")


async def test_copilot_gets_no_failure_of_another_branch(node):
    node.fix = None
    node.start(model="", copilot=SHOP)
    await node.act("comment", body="/fix")
    assert node.record().state == "none"
    assert await said(node, "names no coding agent")


async def test_tag_and_deleted_branch_get_a_reason(node):
    await node.fail_on("v1.2.0", is_tag=True)
    await node.act("comment", body="/fix")
    assert await said(node, "not if it is flaky or on a tag")
    await node.fail_on("release/gone")
    await node.act("comment", body="/fix")
    assert await said(node, "the branch release/gone no longer exists")
    assert node.checked == []

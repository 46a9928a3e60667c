"""The steps of `doctor --live` that test what fixes assume about GitHub.

To learn whether ordinary fixes need the permission to write workflows, first add a workflow file to the scratch
repository, and change that file in a second commit.
"""

import tempfile
from functools import partial
from pathlib import Path

import trio

from aggregator.base.reason import Reason
from aggregator.base.text import plural
from aggregator.github.calls import EditIssue
from aggregator.github.failures import Rejected
from aggregator.pulls.calls import CreatePull, ListPulls, PushCommit, ReadPull
from aggregator.pulls.fix import Change
from node.ops.live.scratch import Mismatch, Scratch, Skip, Step, expect
from node.ops.live.steps import CONTENTS, TEXT, read_repository
from node.pulls.github.files import MODES, compare_archive, list_tree
from node.pulls.github.pulls import download_archive
from node.pulls.github.trees import find_parent_of_change

_NEEDS_WORKFLOWS = (
    "Give the token the permission Workflows: write, or a classic token the scope workflow. "
    "Without it, a fix is refused if a workflow file changes before the fix is pushed."
)


async def read_archive(scratch: Scratch) -> str:
    _, entries = await list_tree(scratch.github, scratch.name, scratch.head.sha)
    files = {each.path: each for each in entries if each.mode in MODES}
    with tempfile.TemporaryDirectory(prefix="error-aggregator-") as folder:
        archive = Path(folder, "archive.tar.gz")
        await download_archive(scratch.github.polls, scratch.name, scratch.head.sha, archive)
        right, _ = await trio.to_thread.run_sync(compare_archive, archive, files)
    found = f"{len(right)} of {plural(len(files), 'file')}"
    may_hide = any(path.endswith(".gitattributes") for path in files)
    expect(len(right) == len(files) or may_hide, f"the archive has only {found} of its commit")
    return found


async def push_branch(scratch: Scratch) -> str:
    if not (await scratch.github.facts(scratch.name)).has_pulls:
        raise Skip("the repository has pull requests disabled")
    await _push_commit(scratch, scratch.branch, scratch.head.sha)
    return ""


async def _push_older_branch(scratch: Scratch) -> str:
    """The default branch may move on while a fix is checked, or waits for an approval."""
    find_parent = partial(find_parent_of_change, scratch.github, scratch.name, scratch.head.sha)
    with_other_workflows = await find_parent(".github/workflows")
    base = with_other_workflows or await find_parent()
    if not base:
        raise Skip("the repository has only one commit")
    try:
        await _push_commit(scratch, scratch.older_branch, base)
    except Rejected as failure:
        # GitHub answers a classic token with 404.
        if failure.reason not in (Reason.FORBIDDEN, Reason.REPOSITORY_MISSING):
            raise
        raise Mismatch(f"GitHub refuses a branch on {base[:7]}", _NEEDS_WORKFLOWS) from None
    return f"{base[:7]} has {'other' if with_other_workflows else 'the same'} workflow files"


async def _push_commit(scratch: Scratch, branch: str, base: str) -> None:
    push = PushCommit(
        scratch.name,
        branch,
        base=base,
        previous="",
        changes=(Change(f"{scratch.group}.md", f"{TEXT}\n".encode()),),
        message=f"{scratch.title} [skip ci]",
        at=int(scratch.github.clock.now()),
    )
    with scratch.creating(f"refs/heads/{branch}"):
        await scratch.github.perform(push)


async def open_draft(scratch: Scratch) -> str:
    create = CreatePull(scratch.name, scratch.title, TEXT, scratch.branch, scratch.head.branch)
    try:
        pull = await scratch.github.perform(create)
    except Rejected as failure:
        if "draft pull requests are not supported" in failure.text.lower():
            raise Skip("the repository's plan has no drafts, so it cannot get fixes") from None
        raise
    scratch.pull = pull.number
    expect(pull.draft, f"#{pull.number} is not a draft")
    return f"#{pull.number}"


async def find_draft(scratch: Scratch) -> str:
    return await scratch.wait_shown(
        "the draft in the list of pull requests",
        ListPulls(scratch.name),
        lambda listed: any(each.branch == scratch.branch for each in listed.pulls),
    )


async def close_draft(scratch: Scratch) -> str:
    await scratch.github.perform(EditIssue(scratch.name, scratch.pull, open=False))
    read = ReadPull(scratch.name, scratch.pull)
    return await scratch.wait_shown("the draft as closed", read, lambda pull: not pull.open)


PULLS = "Pull requests: write"
PULL_STEPS = (
    Step("read the archive", read_archive, CONTENTS, read_repository),
    Step("push a branch", push_branch, CONTENTS, read_repository),
    Step("open a draft", open_draft, PULLS, push_branch, only_for="fixes"),
    Step("find the draft", find_draft, PULLS, open_draft),
    Step("close the draft", close_draft, PULLS, open_draft),
    Step("branch from an older commit", _push_older_branch, "Workflows: write", open_draft),
)

"""The steps of `doctor --live` that test what fixes assume about GitHub."""

import tempfile
from pathlib import Path

import trio

from aggregator.github import EditIssue, Rejected
from aggregator.pulls.calls import CreatePull, ListPulls, PushCommit, ReadPull
from aggregator.pulls.fix import Change
from aggregator.text import plural
from node.ops.live.scratch import Scratch, Skip, Step, expect
from node.ops.live.steps import CONTENTS, TEXT, read_repository
from node.pulls.github.files import MODES, compare_archive, list_tree


async def read_archive(scratch: Scratch) -> str:
    _, entries = await list_tree(scratch.github, scratch.name, scratch.head.sha)
    files = {each.path: each for each in entries if each.mode in MODES}
    with tempfile.TemporaryDirectory(prefix="error-aggregator-") as folder:
        archive = Path(folder, "archive.tar.gz")
        await scratch.github.download_archive(scratch.name, scratch.head.sha, archive)
        right, _ = await trio.to_thread.run_sync(compare_archive, archive, files)
    found = f"{len(right)} of {plural(len(files), 'file')}"
    may_hide = any(path.endswith(".gitattributes") for path in files)
    expect(len(right) == len(files) or may_hide, f"the archive has only {found} of its commit")
    return found


async def push_branch(scratch: Scratch) -> str:
    if not (await scratch.github.facts(scratch.name)).has_pulls:
        raise Skip("the repository has pull requests disabled")
    push = PushCommit(
        scratch.name,
        scratch.branch,
        base=scratch.head.sha,
        previous="",
        changes=(Change(f"{scratch.group}.md", f"{TEXT}\n".encode()),),
        message=f"{scratch.title} [skip ci]",
        at=int(scratch.github.clock.now()),
    )
    with scratch.creating(scratch.branch_ref):
        await scratch.github.perform(push)
    return ""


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
)

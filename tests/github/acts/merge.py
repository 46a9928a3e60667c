"""Merging a pull request, as a person (or a test that plays one) does."""

from __future__ import annotations

from tests.github.acts import pulls, refs
from tests.github.git import commits
from tests.github.git.commits import Person
from tests.github.git.merge import merged_tree
from tests.github.git.refs import Change
from tests.github.git.store import Store
from tests.github.model.issues import Issue
from tests.github.model.pulls import Pull
from tests.github.model.users import User
from tests.github.model.world import World
from tests.github.view.pull import the_pull
from tests.github.wire.problem import Problem


def check(issue: Issue, pull: Pull, wanted: str | None) -> None:
    if issue.state == "closed":
        raise Problem(405, "Pull Request is not mergeable")
    if pull.draft:
        raise Problem(405, "Pull Request is still a draft")
    if wanted is not None and wanted != pull.head_sha:
        raise Problem(409, "Head branch was modified. Review and try the merge again.")


async def rebase(git: Store, pull: Pull, committer: Person) -> str:
    """Copy each commit onto the base, with its author and message. Returns the last copy."""
    head = pull.base_sha
    for sha in await commits.history(git, "--reverse", "--no-merges", pull.head_sha, f"^{head}"):
        commit, tree = await commits.read_commit(git, sha), await merged_tree(git, pull.base_sha, sha)
        if commit is None or tree is None:
            raise Problem(405, "This branch can't be rebased")
        head = await commits.write_commit(git, tree, (head,), commit.author, committer, commit.message)
    return head


async def merge_pull(
    world: World,
    issue: Issue,
    actor: User,
    method: str = "merge",
    message: str | None = None,
    wanted: str | None = None,
) -> str:
    """The sha of the commit that the base branch has afterwards. Raises 405 or 409 when it cannot be merged."""
    pull, repository = the_pull(issue), issue.repository
    async with repository.ref_lock:
        check(issue, pull, wanted)
        tree = await merged_tree(repository.git, pull.base_sha, pull.head_sha)
        if tree is None:
            raise Problem(405, "Pull Request is not mergeable")
        person = Person(actor.login, actor.email, int(world.now()))
        parents = (pull.base_sha, pull.head_sha) if method == "merge" else (pull.base_sha,)
        text = message or f"Merge pull request #{issue.number} from {repository.owner.login}/{pull.head}"
        if method == "rebase":
            sha = await rebase(repository.git, pull, person)
        else:
            sha = await commits.write_commit(repository.git, tree, parents, person, person, text)
        change = Change(f"refs/heads/{pull.base}", pull.base_sha, sha)
        await refs.apply(world, repository, actor, world.now(), [change])
        # Moving the base has marked it, unless its own commits are not in the base: after a squash.
        pulls.merged(world, issue, actor, world.now(), sha)
    return sha

"""The merged fixes of a repository, and the commit that each of them changed."""

from collections.abc import Mapping
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.ci.states.shared import find_error
from aggregator.github.calls import Call, Issue, ReadHead, ReadIssue, Steps, ask, try_ask
from aggregator.issues.listing import comment_once
from aggregator.issues.task import FilingSettings
from aggregator.knowledge.totals import filed_number
from aggregator.pulls.calls import Pulls, ReadPull
from aggregator.pulls.causes.report import find_merged
from aggregator.pulls.comments.requests import read_request
from aggregator.pulls.proposing.restraint import OPEN
from aggregator.pulls.reverts.reverted import hash_title, read_aftermath, revert_group, save_aftermath
from aggregator.state import PullRecord, SharedState, canonical, joined, kinds
from aggregator.state.aftermath import Aftermath
from aggregator.state.fixes import MergedFix


class GitCommit(NamedTuple):
    sha: str
    parents: tuple[str, ...]
    identity: tuple[str, ...]  # author, author's date and message, which a rebase keeps


class TreeFile(NamedTuple):
    mode: str
    sha: str
    size: int = 0


class ReadCommit(Call[GitCommit], frozen=True):
    repository: str
    sha: str


class ListPullCommits(Call[tuple[GitCommit, ...]], frozen=True):
    """The oldest first. Raises `Rejected` if there are 100 or more."""

    repository: str
    number: int


class ListTreeFiles(Call[Mapping[str, TreeFile]], frozen=True):
    """The files, links and submodules of a commit, by path."""

    repository: str
    commit: str


class ReadBlob(Call[bytes], frozen=True):
    repository: str
    sha: str


class Merge(NamedTuple):
    """A merged fix. Its properties show the shared state of this moment."""

    shared: SharedState
    repository: str
    number: int
    fix: MergedFix

    @property
    def group(self) -> str:
        return canonical(self.shared, self.fix.group)

    @property
    def issue(self) -> int:
        request = read_request(self.shared, self.group, self.repository)
        return filed_number(self.group, self.repository, self.shared) or (
            request.number if request else 0
        )

    @property
    def aftermath(self) -> Aftermath:
        if saved := read_aftermath(self.shared, self.repository, self.number):
            return saved
        record = self._read_record(self.fix.group)
        if record.number != self.number:
            return Aftermath()
        return Aftermath(title=hash_title(record.title), releases=record.releases)

    @property
    def revert(self) -> PullRecord:
        return self._read_record(revert_group(self.number))

    def note(self, **changes: object) -> Steps[None]:
        """Change fields of its aftermath."""
        return save_aftermath(self.repository, self.number, replace(self.aftermath, **changes))

    def tell(self, thread: int, event: str, text: str, settings: FilingSettings) -> Steps[None]:
        """Comment once, also on a closed issue. If that is deleted or moved, the pull request gets the comment."""
        if issue := (yield from self.read_thread(thread)):
            event = f"merge-{issue.number}-{self.number}-{event}"
            yield from comment_once(settings, issue, event, text, set())

    def read_thread(self, thread: int) -> Steps[Issue | None]:
        for number in filter(None, (thread, self.number)):
            issue = yield from try_ask(ReadIssue(self.repository, number))
            if issue and issue.repository.lower() == self.repository.lower():
                return issue
        return None

    def _read_record(self, group: str) -> PullRecord:
        return self.shared.read(kinds.PULL, group, self.repository) or PullRecord("none")


def list_merges(shared: SharedState, repository: str) -> list[Merge]:
    """The oldest first. Reverts are not among them."""
    found = (
        Merge(shared, repository, number, fix)
        for (number, place), fix in find_merged(shared).items()
        if number and place == repository.lower()
    )
    return sorted(found, key=lambda each: (each.fix.at, each.number))


def why_reverting(shared: SharedState, repository: str, group: str) -> str:
    """Why the agent leaves a CI error alone: the fleet has proposed to revert its cause. Else empty."""
    if error := find_error(shared, joined(shared, group)):
        for merge in list_merges(shared, repository):
            after, revert = merge.aftermath, merge.revert
            if (
                revert.state in OPEN
                and after.revert
                and after.revert.evidence
                and error.has_occurred_on(after.commit)
            ):
                return f"#{revert.number} proposes to revert #{merge.number}, which broke CI"
    return ""


def note_commit(merge: Merge, listed: Pulls) -> Steps[None]:
    """Begin to follow a merge."""
    pull = next((each for each in listed.pulls if each.number == merge.number), None)
    pull = pull or (yield from ask(ReadPull(merge.repository, merge.number)))
    if pull.merge_commit:
        default = yield from ask(ReadHead(merge.repository))
        branch = "" if pull.base == default.branch else pull.base
        yield from merge.note(commit=pull.merge_commit, branch=branch)


def find_parent(repository: str, number: int, merge_commit: str) -> Steps[str]:
    """The head of the branch before a pull request was merged.

    GitHub does not say how it merged. A merge or a squash adds one commit. A rebase adds a copy of each commit, and a
    fast-forward adds the commits themselves.
    """
    own = yield from ask(ListPullCommits(repository, number))
    shas, left = {each.sha for each in own}, [each.identity for each in own]
    commit = yield from ask(ReadCommit(repository, merge_commit))
    if commit.identity not in left:
        return commit.parents[0]
    while commit.identity in left and commit.parents:
        left.remove(commit.identity)
        # If the branch has merged its base, that parent was the head.
        parent = next((each for each in commit.parents if each not in shas), commit.parents[0])
        commit = yield from ask(ReadCommit(repository, parent))
    return commit.sha

"""Find our pull requests that the shared state lacks, for example after a lost answer."""

from collections.abc import Iterator

from aggregator.issues.due import filed_number
from aggregator.pulls.calls import BRANCHES, Pulls, branch_of
from aggregator.pulls.follow import resume
from aggregator.pulls.rounds import read_round
from aggregator.state import PullRecord, SharedState, issue_subject, read_pull


def find_lost(
    shared: SharedState, repository: str, listed: Pulls, login: str
) -> Iterator[tuple[str, PullRecord]]:
    """The groups and records of the pull requests that the node would not follow otherwise."""
    for pull in listed.pulls:
        group = pull.branch.removeprefix(BRANCHES).partition(".")[0]
        current = branch_of(group, read_round(shared, group, repository).number)
        if pull.branch != current or pull.is_by_stranger(login):
            continue
        old = read_pull(shared.value("pull", issue_subject(group, repository)))
        if filed_number(group, repository, shared) and (
            found := resume(old or PullRecord("none"), pull)
        ):
            yield group, found

"""Find our pull requests that the shared state lacks, for example after a lost answer."""

from collections.abc import Iterator

from msgspec.structs import replace

from aggregator.knowledge.totals import filed_number
from aggregator.pulls.calls import BRANCHES, Pulls, branch_of
from aggregator.pulls.comments.requests import read_request
from aggregator.pulls.following.follow import resume
from aggregator.pulls.proposing.copilot import COPILOT
from aggregator.pulls.proposing.recurring import read_round
from aggregator.pulls.proposing.restraint import records
from aggregator.pulls.reverts.reverted import is_revert
from aggregator.state import PullRecord, SharedState, kinds


def find_lost(
    shared: SharedState, repository: str, listed: Pulls, login: str
) -> Iterator[tuple[str, PullRecord]]:
    """The groups and records of the pull requests that the node would not follow otherwise."""
    for pull in listed.pulls:
        group = pull.branch.removeprefix(BRANCHES).partition(".")[0]
        current = branch_of(group, read_round(shared, group, repository).number)
        if pull.branch != current or pull.is_by_stranger(login):
            continue
        old = shared.read(kinds.PULL, group, repository)
        has_issue = filed_number(group, repository, shared) or read_request(shared, group, repository)
        if (has_issue or is_revert(group)) and (found := resume(old or PullRecord("none"), pull)):
            yield group, found
    by_number = {pull.number: pull for pull in listed.pulls}
    for group, record in records(shared, repository).items():
        if record.fixer == COPILOT and (pull := by_number.get(record.number)):
            has_ended = record.state == "ignored" and not pull.open
            if has_ended or (record.state == "rejected" and (pull.open or pull.merged)):
                yield group, replace(record, state="assigned")

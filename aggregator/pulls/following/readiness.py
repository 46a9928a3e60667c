"""What the checks and the reviews of a pull request amount to."""

from collections.abc import Collection, Iterable, Sequence

from aggregator.github.calls import ReadRights, Steps, ask
from aggregator.pulls.calls import GOOD, UNDECIDED, CommitCheck, Review

DECISIVE = frozenset({"APPROVED", "CHANGES_REQUESTED", "DISMISSED"})


def judge_checks(results: Collection[str]) -> str:
    """`green`, `red`, or nothing if that is not decided. No check at all is not green."""
    if set(results) - GOOD - UNDECIDED:
        return "red"
    return "green" if "success" in results and GOOD.issuperset(results) else ""


def choose_run(runs: Sequence[CommitCheck]) -> CommitCheck:
    """The run of one check that counts. `runs`: on one commit, the oldest first."""
    chosen = runs[0]
    for run in runs[1:]:
        if _replaces(run, chosen):
            chosen = run
    return chosen


def _replaces(later: CommitCheck, earlier: CommitCheck) -> bool:
    """A label or an edit can start a workflow again, which then skips its work. That proves nothing."""
    if later.result == "skipped":
        return False
    if later.result in ("cancelled", "stale"):
        return not earlier.is_red and earlier.result != "pending"
    if earlier.result == "pending" and later.skipped_jobs:
        return False
    return not any(_covers(name, job) for name in later.skipped_jobs for job in earlier.failed_jobs)


def _covers(skipped: str, job: str) -> bool:
    """GitHub does not expand the matrix, the expressions or the called workflow in the name of a skipped job."""
    start, expression, _ = skipped.partition("${{")
    if expression and start:
        return job.startswith(start)
    return job == skipped or job.startswith((f"{skipped} (", f"{skipped} / "))


def find_change_requests(repository: str, reviews: Iterable[Review]) -> Steps[list[Review]]:
    """The requests for changes that still stand, by people with write access. `reviews`: the oldest first."""
    latest = {each.author.lower(): each for each in reviews if each.state in DECISIVE}
    found = list[Review]()
    for review in latest.values():
        is_request = review.requests_changes and not review.is_app
        if is_request and (yield from ask(ReadRights(repository, review.author))).write:
            found.append(review)
    return found

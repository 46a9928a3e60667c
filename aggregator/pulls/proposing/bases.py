"""Chooses the base of a fix, which is the branch that it changes. An empty name means the default branch.

A CI failure on another watched branch gets a fix only if a person asks for one. That request names the branch, and
holds until the failure ends, so an old `/fix` never starts a fix for a later failure there.
"""

from collections.abc import Iterator

from aggregator.base.reason import Reason
from aggregator.ci.calls import ReadRef
from aggregator.ci.runs import JOB_CHARS, hash_branch
from aggregator.ci.states.shared import find_error
from aggregator.github.calls import Head, ReadHead, Steps, ask
from aggregator.github.failures import Rejected
from aggregator.pulls.proposing.restraint import OPEN, records
from aggregator.schedules.entries import is_job
from aggregator.state import PullRecord, SharedState, joined, kinds
from aggregator.state.ci import CiError, Position


def find_base(shared: SharedState, group: str, repository: str) -> str | None:
    """Returns the base of an error's next fix, or None if the error can get no fix now."""
    if is_job(shared, group):
        return None
    error = find_error(shared, joined(shared, group))
    if error is None:
        return ""
    if not _is_broken_in(error, repository):
        return None
    request = shared.read(kinds.REQUEST, group, repository)
    if request and request.turn == error.turn and list_red(error, request.branch):
        return request.branch
    is_red_only_elsewhere = error.red and not list_red(error, "")
    return "" if error.on_default and not is_red_only_elsewhere else None


def choose_base(shared: SharedState, group: str, repository: str, branch: str = "") -> tuple[str, int]:
    """Returns the `branch` and the `turn` of a new `FixRequest`.

    It is about the branch of the latest failure, unless the caller names another `branch`.
    """
    error = find_error(shared, joined(shared, group))
    if error is None or not _is_broken_in(error, repository):
        return "", 0
    branch = branch or error.branch
    return (branch if list_red(error, branch) else ""), error.turn


def describe_base(base: str) -> str:
    """Returns a note for a draft against another branch, where GitHub ignores the word "Fixes"."""
    return (
        f"This fix is for the branch `{base}`. The next green run there closes the issue, not the merge."
    )


def list_rivals(shared: SharedState, group: str, repository: str) -> Iterator[PullRecord]:
    """Yields our other open pull requests with the same base. Only these can conflict with an error's fix."""
    base = find_base(shared, group, repository) or ""
    for other, record in records(shared, repository).items():
        if (
            other != group
            and record.state in OPEN
            and (find_base(shared, other, repository) or "") == base
        ):
            yield record


def list_red(error: CiError, base: str) -> list[Position]:
    """Returns the last failed run of each red job on a base. The name of a tag or the default branch finds none."""
    prefix = base and hash_branch(base)
    return [run for job, run in error.red.items() if job[:-JOB_CHARS] == prefix]


def _is_broken_in(error: CiError, repository: str) -> bool:
    is_outage = not error.workflow
    return error.repository == repository.lower() and error.phase == "broken" and not is_outage


def read_base(repository: str, base: str) -> Steps[Head]:
    """Returns the newest commit of a base. Raises `Rejected` if that branch was deleted."""
    default = yield from ask(ReadHead(repository))
    if base in ("", default.branch):
        return default
    if sha := (yield from ask(ReadRef(repository, f"heads/{base}"))):
        return Head(base, sha)
    raise Rejected(Reason.REJECTED, f"the branch {base} no longer exists")

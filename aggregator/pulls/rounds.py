"""A CI failure that returns after a merged fix may get a new pull request: formatting breaks again and again.

Each further round has its own branch, and its own generation of the claim.
"""

from collections.abc import Iterable, Mapping

import msgspec

from aggregator.ci.shared import find_error
from aggregator.github import SaveDecision, Steps, ask
from aggregator.schedules.entries import is_job
from aggregator.state import PullRecord, SharedState, issue_subject, joined, read_pull
from aggregator.state.ci import PullRound

KIND = "pull-round"
MERGED = ("merged", "merged-changed")


def read_round(shared: SharedState, group: str, repository: str) -> PullRound:
    return msgspec.convert(shared.value(KIND, issue_subject(group, repository)) or {}, PullRound)


def is_fixable(shared: SharedState, group: str, repository: str) -> bool:
    """False for a missed run, and for a CI failure that is flaky, over, or not in the files that a fix changes."""
    if is_job(shared, group):
        return False
    error = find_error(shared, joined(shared, group))
    return error is None or (error.phase, error.repository, error.on_default) == (
        "broken",
        repository.lower(),
        True,
    )


def find_broken(shared: SharedState, groups: Iterable[str]) -> dict[str, int]:
    """The turn of each broken CI error. Ask before reading the pull requests, so that no earlier merge is missed."""
    errors = ((group, find_error(shared, joined(shared, group))) for group in groups)
    return {group: error.turn for group, error in errors if error and error.phase == "broken"}


def begin_rounds(shared: SharedState, repository: str, broken: Mapping[str, int]) -> Steps[None]:
    """Let the fixers look again at the errors that have returned. A rejected fix stays rejected."""
    for group, turn in broken.items():
        last, subject = read_round(shared, group, repository), issue_subject(group, repository)
        if turn == last.turn:
            continue
        record = read_pull(shared.value("pull", subject)) or PullRecord("none")
        begun = PullRound(turn, last.number + (record.state in MERGED))
        yield from ask(SaveDecision(KIND, subject, msgspec.to_builtins(begun)))
        if record.state in MERGED or (last.turn and record.state in ("none", "refused")):
            yield from ask(SaveDecision("pull", subject, None))

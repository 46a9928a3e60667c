"""Keeps the checks, the conflict and the reviews of an open pull request, so that every machine can show them."""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from aggregator.base.text import escape_controls, truncate
from aggregator.github.calls import Steps, save_decision
from aggregator.pulls.calls import GOOD, CommitCheck, Pull
from aggregator.pulls.following.readiness import judge_checks
from aggregator.pulls.proposing.restraint import OPEN
from aggregator.redact import redact_text
from aggregator.state import PullRecord, SharedState, kinds
from aggregator.state.standing import Standing

NAMES, NAME_BYTES = 10, 80  # in each list, because other nodes refuse a large decision
UNKNOWN = Standing()


def read_standing(shared: SharedState, group: str, repository: str) -> Standing:
    """It may be about an earlier pull request of that group."""
    return shared.read(kinds.STANDING, group, repository) or Standing()


def save_standing(group: str, repository: str, standing: Standing) -> Steps[None]:
    return save_decision(kinds.STANDING, group, repository, value=standing)


def standing_of(record: PullRecord, stored: Standing) -> Standing:
    """The part of `stored` that still holds. An earlier release may have changed only the record."""
    is_outdated = record.state == "ready" and stored.is_blocked
    if record.state not in OPEN or stored.number != record.number or is_outdated:
        return Standing(record.number, checks="red" if record.state == "failed" else record.checks)
    if stored.attempt != record.attempt:
        return replace(stored, checks="", failed=(), skipped=())
    return stored


def first_standing(record: PullRecord) -> Standing:
    """An earlier release may have marked the pull request as ready."""
    was_ready = record.state == "ready"
    announced = record.attempt if was_ready else None
    return Standing(record.number, record.head, was_ready=was_ready, announced=announced)


def with_pull(old: Standing, pull: Pull, conflict: bool | None, now: float) -> Standing:
    """GitHub forgets a conflict whenever the base moves, so the last answer about this commit holds until the next."""
    is_same = pull.head == old.head
    return replace(
        old,
        head=pull.head,
        pushed_at=old.pushed_at if is_same or not old.head else int(now),
        conflict=(is_same and old.conflict) if conflict is None else conflict,
        was_ready=old.was_ready or not pull.draft,
        turned_back=old.was_ready and pull.draft,
    )


def with_checks(old: Standing, checks: Sequence[CommitCheck]) -> Standing:
    results = {each.result for each in checks}
    are_skipped = "skipped" in results and results <= GOOD
    are_cancelled = "cancelled" in results and "pending" not in results
    red = [each for each in checks if each.is_red]
    return replace(
        old,
        checks=judge_checks(results)
        or ("skipped" if are_skipped else "cancelled" if are_cancelled else ""),
        failed=limit_names(name for each in red for name in _name_jobs(each, each.failed_jobs)),
        only_apps_failed=bool(red) and not any(each.run for each in red),
        skipped=limit_names(name_skipped(checks)),
    )


def name_skipped(checks: Iterable[CommitCheck]) -> list[str]:
    """The skipped checks, and the skipped jobs of green workflows."""
    skipped = (each for each in checks if each.result == "skipped" or each.skipped_jobs)
    return [name for each in skipped for name in _name_jobs(each, each.skipped_jobs)]


def _name_jobs(check: CommitCheck, jobs: Iterable[str]) -> list[str]:
    return [f"{check.name} / {job}" for job in jobs] or [check.name]


def limit_names(names: Iterable[str], most: int = NAMES) -> tuple[str, ...]:
    """Sorted, each once. The last entry may be `3 more`."""
    every = sorted(set(names))
    shown = tuple(truncate(escape_controls(redact_text(name)), NAME_BYTES) for name in every[:most])
    return (*shown, f"{len(every) - most} more") if len(every) > most else shown

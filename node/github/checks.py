"""The checks of a commit. GitHub has three kinds, each behind a permission of its own.

A workflow that waits for an approval has no check runs, so workflows are judged by their runs. A fine-grained token can
never read the check runs of a private repository.
"""

from collections.abc import Iterable
from typing import TypeVar

import msgspec

from aggregator.github import Rejected
from aggregator.pulls.calls import HIDDEN, ReadChecks
from aggregator.reason import Reason
from node.github.issues import read_list
from node.github.repository import Session

T = TypeVar("T")

MOST_PAGES = 10


class WireId(msgspec.Struct, frozen=True):
    id: int


class WireWorkflowRun(msgspec.Struct, frozen=True):
    id: int
    workflow_id: int
    event: str
    conclusion: str | None = None
    check_suite_id: int = 0
    run_started_at: str | None = None  # of its newest attempt


class WireCheckRun(msgspec.Struct, frozen=True):
    id: int
    name: str
    conclusion: str | None = None
    app: WireId | None = None
    check_suite: WireId | None = None


class WireStatus(msgspec.Struct, frozen=True):
    state: str


async def read_checks(session: Session, call: ReadChecks) -> tuple[str, ...]:
    repository = await session.readable(call.repository)
    results = list[str]()

    async def read(permission: str, path: str, field: str, kind: type[T], **query: str) -> list[T]:
        def convert(text: str) -> list[T]:
            return [msgspec.convert(each, kind) for each in msgspec.json.decode(text)[field]]

        try:
            part = await read_list(
                session.client, f"{repository.url}/{path}", query, convert, MOST_PAGES
            )
        except Rejected as failure:  # a server without Actions answers 404
            if failure.reason not in (Reason.FORBIDDEN, Reason.REPOSITORY_MISSING):
                raise
            results.append(HIDDEN + permission)
            return []
        return part.items

    commit = f"commits/{call.sha}"
    runs = await read("Actions", "actions/runs", "workflow_runs", WireWorkflowRun, head_sha=call.sha)
    checks = await read("Checks", f"{commit}/check-runs", "check_runs", WireCheckRun)
    statuses = await read("Commit statuses", f"{commit}/status", "statuses", WireStatus)
    of_workflows = {WireId(run.check_suite_id) for run in runs}
    others = (each for each in checks if each.check_suite not in of_workflows)
    newest = {(each.app, each.name): each for each in sorted(others, key=lambda each: each.id)}
    results.extend(each.conclusion or "pending" for each in (*newest_runs(runs), *newest.values()))
    return (*results, *(each.state for each in statuses))


def newest_runs(runs: Iterable[WireWorkflowRun]) -> list[WireWorkflowRun]:
    """A push and its pull request may each start a workflow. Both count, unless one has cancelled the other."""
    ordered = sorted(runs, key=lambda run: (run.run_started_at or "", run.id))
    newest = {(run.workflow_id, run.event): run for run in ordered}.values()
    went_on = {run.workflow_id for run in newest if run.conclusion not in ("cancelled", "skipped")}
    return [run for run in newest if run.conclusion != "cancelled" or run.workflow_id not in went_on]

"""The answers and decisions of the control socket about fixes."""

import trio

from aggregator.base.text import rfc3339
from aggregator.knowledge.totals import known_total
from aggregator.pulls.causes.figures import FixReport
from aggregator.pulls.causes.report import list_groups, make_report, proven_causes
from aggregator.pulls.comments.approval import approve_error, why_waiting
from aggregator.pulls.comments.requests import find_requests, read_request
from aggregator.pulls.fixers import FIXERS
from aggregator.pulls.fixers.ci.own import find_own_fixer
from aggregator.pulls.fixers.ci.workflow import WORKFLOW_FIXERS
from aggregator.pulls.following.standing import read_standing, standing_of
from aggregator.pulls.proposing.restraint import records, why_off, why_rest
from aggregator.pulls.reverts.reverted import read_outcome
from aggregator.state import SharedState, kinds
from aggregator.state.declaration import Change
from node.api.errors.index import ErrorIndex
from node.api.reader import Reader
from node.api.refusals import BadRequestError, check_further
from node.api.schemas.decisions import DecisionRequest, Ruled
from node.api.schemas.status import Finding
from node.api.services import Services
from node.api.triage.deeds import local_deed
from node.clock import run_in_slices
from node.config import places
from node.pulls.agent.trial import try_models
from node.pulls.categories import OwnCategories, log_problem
from node.pulls.classifier import load_model
from node.pulls.schemas import PullRow

_QUEUED = "the fix is approved and queued; pulls.drafts_per_hour and pulls.drafts_per_day may delay it"

SAMPLE_SECONDS, SAMPLES_SECONDS = 3.0, 60.0  # for one sample of a report, and for all


class PullQueries(Reader):
    async def pulls(self) -> list[PullRow]:
        """The pull requests of all repositories, the newest last."""
        rows: list[PullRow] = []
        for group, repository, record in list(self._state.items(kinds.PULL)):
            total = await run_in_slices(known_total(self._errors.canonical(group), self._known))
            is_approved = record.why == self._state.read(kinds.APPROVE, group, repository)
            request = read_request(self._state, group, repository)
            standing = standing_of(record, read_standing(self._state, group, repository))
            waiting = why_waiting(self._state, group, repository)  # a further round may wait, too
            row = PullRow(
                repository=repository,
                group=group,
                title=total.title if total else request.title if request else record.title,
                state=record.state,
                number=record.number,
                url=self._errors.issue_url(repository, record.number) if record.number else "",
                fixer=record.fixer,
                at=rfc3339(record.at),
                attempt=record.attempt,
                checks=standing.checks,
                failed_checks=standing.failed,
                skipped_checks=standing.skipped,
                conflict=standing.conflict,
                changes_requested_by=standing.reviewers,
                turned_back=standing.turned_back,
                outcome=read_outcome(self._state, repository, record.number),
                files=record.files,
                why=waiting or (_QUEUED if is_approved else record.why),
                needs_approval=bool(waiting)
                or (record.state == "waiting" and not record.after and not is_approved),
            )
            rows.append(row)
        return sorted(rows, key=lambda row: row.at)

    async def fix_report(self) -> FixReport:
        directory = places(self._settings.config, self._settings.environment).directory
        own = await self._find_own_categories()
        return await run_in_slices(make_report(self._known, load_model(directory), own))

    async def _find_own_categories(self) -> dict[str, str]:
        """By group. A title lacks the values that a pattern may name, so it only replaces a missing sample."""
        categories = OwnCategories(lambda: self._settings.loaded, log_problem)
        if not await trio.to_thread.run_sync(categories.read):
            return {}
        found, end = dict[str, str](), trio.current_time() + SAMPLES_SECONDS
        for group in list_groups(self._known):
            if total := await run_in_slices(known_total(group, self._known)):
                sample = None
                with trio.move_on_at(min(end, trio.current_time() + SAMPLE_SECONDS)):
                    sample = await self._issues.read_sample(total)
                found[group] = await trio.to_thread.run_sync(
                    categories.name_category, sample or total.title
                )
        return found

    async def try_models(self) -> list[Finding]:
        return await try_models(self._settings.config.pulls, self._settings.environment)

    async def proven_causes(self) -> dict[str, str]:
        return dict(proven_causes(self._state))


def warn_of_fixers(services: Services) -> list[str]:
    shared, now = services.known.shared, services.context.clock.now()
    fixers = sorted({each.fixer for each in records(shared).values()} - {""})
    causes = (why_off(each, shared) or why_rest(each, shared, now) for each in fixers)
    return [f"a fixer has stopped: {cause}" for cause in causes if cause]


async def decide_on_fix(services: Services, request: DecisionRequest, user: str) -> Ruled:
    """`approve` allows the fix that waits. `reset` looks for a fix again, or starts a stopped fixer."""
    shared, action = services.known.shared, request.action
    if action == "reset" and (fixer := _find_fixer(shared, request.subject)):
        since = int(services.context.clock.now())
        await services.state.decide_for_operator(
            "reset", fixer, [kinds.BREAKER.change(fixer, value=since)]
        )
        return Ruled("reset", fixer, since, [f"breaker {fixer}"])
    if subjects := find_requests(shared, request.subject):  # a person wrote the issue
        if len(subjects) > 1:
            raise BadRequestError("several repositories have that issue: write OWNER/REPOSITORY#NUMBER")
        group, repository = kinds.PULL.subject.split(subjects[0])
    else:
        check_further(request)
        errors = ErrorIndex(services)
        group, repository = errors.canonical(errors.find(request.subject)), ""
    changes, deed = _change_pull(shared, group, action, repository), local_deed(services, action, user)
    await services.state.decide_for_operator(action, group, changes, deed=deed, groups=[group])
    return Ruled(action, group, changes[0][2], [f"{kind} {subject}" for kind, subject, _ in changes])


def _find_fixer(shared: SharedState, name: str) -> str:
    return name if name in (*FIXERS, *WORKFLOW_FIXERS, "engine") else find_own_fixer(shared, name)


def _change_pull(shared: SharedState, group: str, action: str, repository: str = "") -> list[Change]:
    """Approve the pull requests of an error that wait, or forget why it has none."""
    changes: list[Change] = []
    for name, place, record in shared.items(kinds.PULL):
        if name != group or repository not in ("", place):
            continue
        if action == "approve":
            changes += approve_error(shared, place, group)
        elif record.state in ("none", "refused", "waiting"):
            changes.append(kinds.PULL.change(group, place, value=None))
    if not changes:
        raise BadRequestError(
            f"{group} has no fix to {action}: `aggregator pulls list` shows the state of each fix"
        )
    return changes

"""`merge --like`, and `split`, which undoes any merge."""

from aggregator.grouping.patterns.members import split_groups
from aggregator.grouping.patterns.words import BadPattern
from aggregator.grouping.renames.ending import unmute_split_errors
from aggregator.issues.patterns.pattern_plan import Plan
from aggregator.issues.triage.duplicate_merges import restore_mutes
from aggregator.issues.triage.orders import groups_of_issue, read_issue_name
from aggregator.knowledge.totals import filed_number
from aggregator.state import SharedState, canonical, generation_of, joined, kinds
from aggregator.state.lookups import find_head, has_callers, pattern_of, patterns_of
from node.api.errors.index import ErrorIndex
from node.api.refusals import BadRequestError
from node.api.schemas.decisions import Ruled
from node.api.schemas.patterns import Match, PatternMerge, PatternRequest
from node.api.services import Services
from node.api.triage.deeds import local_deed
from node.api.triage.pattern_list import PatternList
from node.api.words.callers import explain_split


class PatternCommands:
    def __init__(self, services: Services) -> None:
        self._services, self._state = services, services.known.shared
        self._errors, self._list = ErrorIndex(services), PatternList(services)

    async def merge_like(self, request: PatternRequest, user: str = "") -> PatternMerge:
        """Raises `BadRequestError` and `StoreError`."""
        assert self._services.patterns is not None
        try:
            plan = await self._services.patterns.plan(request.text, request.service)
        except BadPattern as error:
            raise BadRequestError(str(error)) from None
        if plan.changes and not request.dry_run:
            name, deed = plan.pattern.name, local_deed(self._services, "merge", user)
            await self._services.state.decide_for_operator(
                "merge", name, plan.changes, deed=deed, groups=[name]
            )
        return self._describe(plan, request.dry_run)

    def _describe(self, plan: Plan, dry_run: bool) -> PatternMerge:
        state, name, ledger = self._state, plan.pattern.name, self._services.known.ledger
        matches = [
            Match(
                each.group,
                each.title,
                each.service,
                self._list.count(ledger.all_signatures_of(each.group)),
            )
            for each in plan.members
        ]
        wholes = {canonical(state, each) for each in (name, *(match.group for match in matches))}
        issues = _find_issues(state, wholes)
        oldest = {f"{place}#{min(found)}": found[min(found)] for place, found in sorted(issues.items())}
        mutes = (value for kind, _, value in plan.changes if kind == kinds.MUTE.name)
        return PatternMerge(
            pattern=self._list.describe(plan.pattern),
            dry_run=dry_run,
            changed=bool(plan.changes),
            matches=sorted(matches, key=lambda each: (-each.total, each.title)),
            left=plan.left,
            mute=next(mutes, state.value(kinds.MUTE.name, canonical(state, name))),
            issues=list(oldest),
            declined=[issue for issue, is_declined in oldest.items() if is_declined],
            duplicates=sum(len(found) - 1 for found in issues.values()),
        )

    async def split(self, subject: str, other: str, user: str = "") -> Ruled:
        """Raises `UnknownNameError`, `BadRequestError` and `StoreError`."""
        state = self._state
        group, second = self._errors.find(subject), other and self._errors.find(other)
        if not (second and split_groups(state, group, second)):
            group, second = self._find_row(subject), other and self._find_row(other)
        if group == second:
            raise BadRequestError(f"{subject} and {other} name the same error: give only one")
        changes, pattern = split_groups(state, group, second), pattern_of(state, group)
        if not changes and not second and pattern:
            raise BadRequestError(f"the pattern {group} is already split; its counts keep that name")
        if not changes:
            raise BadRequestError(f"{group} was not merged with {second or 'any other error'}")
        merges = [about.split(" ") for kind, about, _ in changes if kind == kinds.MERGE.name]
        joins = sum(find_head(state, a) == b or find_head(state, b) == a for a, b in merges)
        changes += unmute_split_errors(state, changes) + restore_mutes(state, changes)
        if second and pattern and group == pattern.name:
            group = second  # the answer names the error that leaves
        deed, groups = (
            local_deed(self._services, "split", user),
            [group, second or canonical(state, group)],
        )
        await self._services.state.decide_for_operator("split", group, changes, deed=deed, groups=groups)
        if any(kind == kinds.PATTERN.name for kind, _, _ in changes):
            pattern = patterns_of(state)[group]
        decisions = [f"{kind} {about}" for kind, about, _ in changes]
        has_joins = any(has_callers(state, name) for names in merges for name in names)
        notes = explain_split(joins, has_joins=has_joins)
        return Ruled(
            "split", group, None, decisions, pattern and self._list.describe(pattern), notes=notes
        )

    def _find_row(self, name: str) -> str:
        """The issue of a pattern stands for the pattern, also if it was created for one of its members."""
        group, issue = self._errors.find(name), read_issue_name(name)
        pattern = pattern_of(self._state, group)
        if not issue or not pattern or pattern.split:
            return group
        numbers = {
            filed_number(group, each, self._state) for each in groups_of_issue(self._state, *issue)
        }
        return pattern.name if issue[1] in numbers else group


def _find_issues(shared: SharedState, wholes: set[str]) -> dict[str, dict[int, bool]]:
    """Whether each issue of these canonical groups was declined, by repository and number."""
    issues: dict[str, dict[int, bool]] = {}
    for whole in wholes:
        for group in joined(shared, whole):
            for key, fact in shared.facts_about(group):
                place = key.repository
                if fact.number and key.generation == generation_of(shared, group, place):
                    found = issues.setdefault(place, {})
                    found[fact.number] = found.get(fact.number) or any(
                        shared.read(kinds.SUPPRESS, each, place) for each in (group, whole)
                    )
    return issues

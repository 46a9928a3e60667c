"""The command `merge --like`."""

from aggregator.grouping.patterns.words import BadPattern
from aggregator.issues.patterns.pattern_plan import Plan
from aggregator.issues.triage.mutes import choose_longest, read_mute_terms
from aggregator.state import SharedState, canonical, generation_of, joined, kinds
from node.api.refusals import BadRequestError
from node.api.schemas.patterns import Match, PatternMerge, PatternRequest
from node.api.services import Services
from node.api.triage.deeds import local_deed
from node.api.triage.pattern_list import PatternList


class PatternCommands:
    def __init__(self, services: Services) -> None:
        self._services, self._state = services, services.known.shared
        self._list = PatternList(services)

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
        mute = choose_longest(read_mute_terms(state, each) for each in wholes)
        return PatternMerge(
            pattern=self._list.describe(plan.pattern),
            dry_run=dry_run,
            changed=bool(plan.changes),
            matches=sorted(matches, key=lambda each: (-each.total, each.title)),
            left=plan.left,
            mute=mute and dict(mute),
            issues=list(oldest),
            declined=[issue for issue, is_declined in oldest.items() if is_declined],
            duplicates=sum(len(found) - 1 for found in issues.values()),
        )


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

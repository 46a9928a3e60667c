"""An error moves to another repository when the setting or route of its services changes.

Its issue stays behind. Until it has a new one, that issue says whether it is declined or resolved (see `returns`).

The fleet may not notice later changes to the former issue, so undoing a decline takes `aggregator refile`.
"""

from collections.abc import Iterable

from aggregator.knowledge.totals import Knowledge, Policy, filed_number, services_of
from aggregator.state import joined


def select_former(
    places: Iterable[str], group: str, repository: str, known: Knowledge, policy: Policy
) -> list[str]:
    """Those of these repositories that a canonical group has left for `repository`."""
    others = [place for place in places if place.lower() != repository.lower()]
    if not others:
        return []
    routed = {policy.repository_of(service).lower() for service in services_of(group, known)}
    if "" in routed or repository.lower() not in routed:  # another node may have the missing route
        return []
    return [place for place in others if place.lower() not in routed]


def find_former(group: str, repository: str, known: Knowledge, policy: Policy) -> str:
    """The repository of the latest issue that a canonical group has left behind; empty if there is none."""
    shared = known.shared
    filed = {
        key.repository: fact.since
        for each in joined(shared, group)
        for key, fact in shared.facts_about(each)
        if fact.number
    }
    former = select_former(filed, group, repository, known, policy)
    return max(
        (place for place in former if filed_number(group, place, shared)),
        key=filed.__getitem__,
        default="",
    )

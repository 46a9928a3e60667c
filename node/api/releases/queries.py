"""Queries about releases: the list, and the verdict on one release."""

import heapq
from collections.abc import Iterable, Mapping, Sequence
from functools import partial

from aggregator.counts.history import DAY, KEPT_DAYS
from aggregator.counts.release_names import find_named_service, selects_release, shorten_release
from aggregator.counts.tally import counted_name
from aggregator.issues.knowledge import known_outline
from aggregator.issues.life.release_order import Release
from aggregator.releases.groups import Changes, ErrorInRelease, ReleaseReview, measure_hours
from aggregator.steps import Slowly
from aggregator.text import rfc3339
from node.api.errors.queries import ErrorQueries
from node.api.refusals import BadRequestError
from node.api.releases.readiness import why_not_ready
from node.api.releases.returns import record_returns
from node.api.releases.warnings import (
    YOUNG,
    warn_about_filter,
    warn_about_fleet,
    warn_about_release,
    warn_about_service,
)
from node.api.schemas.releases import (
    ErrorGroup,
    ReleaseError,
    ReleaseFilter,
    ReleaseList,
    ReleaseRow,
    ReleaseVerdict,
    ServiceRelease,
)
from node.clock import run_in_slices

NAMED = 10  # The answer about an unknown release names this many known ones.
ROWS = 200  # A group lists this many errors, and counts the rest.
TOO_RARE = "below the minimum count"


class ReleaseQueries(ErrorQueries):
    async def releases(self, wanted: ReleaseFilter) -> ReleaseList:
        review = await self._begin_review(wanted)
        warnings = self._list_warnings(review, wanted, {})
        if reason := why_not_ready(self._services):
            warnings.insert(0, f"The list may be wrong, because {reason}.")
        recent = self._list_recent(review, wanted.service, wanted.limit)
        changes = await run_in_slices(review.find_changes(recent))
        rows = [_summarize(each, changes[each], wanted.min_count) for each in recent]
        return ReleaseList(rows, warnings if rows else [])

    async def release(self, name: str, wanted: ReleaseFilter) -> ReleaseVerdict:
        """Raises `BadRequestError`."""
        if not (name := name.strip()):
            raise BadRequestError(
                "the name of the release is empty: `aggregator releases` lists the names"
            )
        if reason := why_not_ready(self._services):
            return ReleaseVerdict(release=name, passed=None, reason=reason)
        review = await self._begin_review(wanted)
        releases = _select_releases(review, counted_name(name), counted_name(wanted.service))
        changes = await run_in_slices(review.find_changes(releases))
        found = [
            await run_in_slices(self._describe(review, each, changes[each], wanted)) for each in releases
        ]
        recent = (
            [] if found else self._list_recent(review, wanted.service) or self._list_recent(review, "")
        )
        latest = heapq.nlargest(NAMED, recent, key=lambda each: each.first)
        return ReleaseVerdict(
            release=name,
            passed=not any(each.has_failed for each in found),
            services=found,
            known_releases=[_name_with_service(each) for each in latest],
            warnings=self._list_warnings(review, wanted, changes),
        )

    async def _begin_review(self, wanted: ReleaseFilter) -> ReleaseReview:
        """Bring everything up to the present counts."""
        await self._catch_up()
        if not why_not_ready(self._services):
            await self._issues.outages.cover_new_errors()
            await record_returns(self._services)
        entries, environment = await self._search.list_entries(), counted_name(wanted.environment)
        return ReleaseReview(self._known, self._errors.policy, entries, environment)

    def _list_warnings(
        self, review: ReleaseReview, wanted: ReleaseFilter, changes: Mapping[Release, Changes]
    ) -> list[str]:
        warnings, now = list(warn_about_fleet(self._services)), self._clock.now()
        services = (
            {counted_name(wanted.service)} if wanted.service else {each.service for each in changes}
        )
        warnings += warn_about_filter(review.entries, services, counted_name(wanted.environment))
        for release, found in changes.items():
            order = review.orders[release.service]
            warnings += warn_about_release(release, found, order, now)
            if found.new and YOUNG not in warnings:
                warnings += warn_about_service(order, review.entries, now)
        return list(dict.fromkeys(warnings))

    def _list_recent(self, review: ReleaseReview, service: str, most: int = NAMED) -> list[Release]:
        """The latest releases of each service that failed within 30 days."""
        start, found = self._clock.now() - KEPT_DAYS * DAY, list[Release]()
        for name, order in review.orders.items():
            if not service or name == counted_name(service):
                found += [each for each in reversed(order.releases) if each.last >= start][:most]
        return found

    def _describe(
        self, review: ReleaseReview, release: Release, changes: Changes, wanted: ReleaseFilter
    ) -> Slowly[ServiceRelease]:
        order, now = review.orders[release.service], self._clock.now()
        previous = order.find_previous(release)
        hours = measure_hours(release, order, now), measure_hours(previous or release, order, now)
        known, not_seen = ([], []) if wanted.brief else (yield from review.compare(release, changes))
        describe = partial(self._describe_group, release.service, hours)
        return ServiceRelease(
            summary=_summarize(release, changes, wanted.min_count),
            previous=previous.name if previous else "",
            new=(yield from describe(_ignore_rare(changes.new, wanted.min_count))),
            returned=(yield from describe(_ignore_rare(changes.returned, wanted.min_count))),
            known=(yield from describe(known)),
            not_seen=(yield from describe(not_seen)),
        )

    def _describe_group(
        self, service: str, hours: tuple[float, float], errors: Sequence[ErrorInRelease]
    ) -> Slowly[ErrorGroup]:
        """`hours` are the running times of the release and of the previous release."""
        rows: list[ReleaseError] = []
        repository = self._errors.policy.repository_of(service)
        for each in heapq.nsmallest(ROWS, errors, key=_rank):
            outline = yield from known_outline(each.group, self._known)
            rows.append(
                ReleaseError(
                    name=each.group,
                    title=outline.title if outline else "",
                    count=each.occurrences,
                    rate=round(each.occurrences / hours[0], 3),
                    previous_count=each.previous,
                    previous_rate=round(each.previous / hours[1], 3),
                    exact=each.is_exact,
                    ignored=each.ignored,
                    issue=next(iter(self._errors.issues_of(each.group, [repository])), None),
                )
            )
        return ErrorGroup(rows, len(errors))


def _select_releases(review: ReleaseReview, name: str, service: str) -> list[Release]:
    """Several services may have a release of this name, as in a monorepo."""
    named_service = "" if service else find_named_service(name, review.orders)
    return [
        release
        for order in review.orders.values()
        for release in order.releases
        if service in ("", release.service)
        and selects_release(name, named_service, release.name, release.service)
    ]


def _name_with_service(release: Release) -> str:
    """A name that selects this release alone."""
    name = shorten_release(release.name)
    return f"{release.service}@{name}" if release.service and "@" not in name else name


def _ignore_rare(errors: Iterable[ErrorInRelease], least: int) -> list[ErrorInRelease]:
    return [
        each._replace(ignored=each.ignored or TOO_RARE) if each.occurrences < least else each
        for each in errors
    ]


def _rank(error: ErrorInRelease) -> tuple[bool, int, int, str]:
    return bool(error.ignored), -error.occurrences, -error.previous, error.group


def _summarize(release: Release, changes: Changes, least: int) -> ReleaseRow:
    new, returned = (sum(not each.ignored for each in _ignore_rare(errors, least)) for errors in changes)
    return ReleaseRow(
        service=release.service,
        name=release.name,
        first_seen=rfc3339(release.first),
        last_seen=rfc3339(release.last),
        new=new,
        returned=returned,
    )

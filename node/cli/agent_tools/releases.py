"""Tells an agent whether a release is worse, and whether one error still occurs in it.

`releases check` passes an unseen release of a batch job or an SDK, because its caller has just deployed that release.
An agent may ask before any deploy, so it gets no verdict then.
"""

from collections.abc import Iterable
from typing import Any

import msgspec
from msgspec.structs import replace

from aggregator.base.text import restore
from aggregator.counts.history import KEPT_DAYS
from aggregator.counts.tally import counted_name
from aggregator.redact import hide_quoted_values
from node.api.client import Client
from node.api.schemas.errors import Detail, ErrorFilter
from node.api.schemas.releases import (
    ErrorGroup,
    ReleaseFilter,
    ReleaseList,
    ReleaseRow,
    ReleaseVerdict,
    ServiceRelease,
)

_ROWS = 20  # A group that counts against a release lists at most this many errors.
_ANSWER_BYTES = 9_500  # An answer fills the agent's context, so its lists are cut to fit if they can be.
_ABSENT = "It has not occurred in this release so far. That proves a fix only if the failing code has run since."


def list_releases(node: Client, wanted: ReleaseFilter) -> ReleaseList:
    """The recent releases. The more services a fleet has, the fewer releases of each are listed."""
    found = node.releases(wanted)
    while not _fits(found) and wanted.limit > 1:
        wanted = replace(wanted, limit=wanted.limit // 2)
        found = node.releases(wanted)
        found.warnings.append("Older releases are left out. To see more of them, name a `service`.")
    return found


def review(node: Client, release: str, wanted: ReleaseFilter, error: str) -> dict[str, Any]:
    """The verdict as JSON. If `error` names an error, the field `error` says whether it occurs in the release."""
    verdict = node.release(release, wanted)
    if verdict.passed and not any(map(_was_seen, verdict.services)):
        where = " in this environment" if wanted.environment else ""
        reason = (
            f"The fleet has seen neither a start nor an error of this release{where}. It may not be deployed yet, "
            "or have another name. A program that uses only an SDK is first seen when it fails, unless it runs under "
            "`aggregator exec`."
        )
        verdict = replace(verdict, passed=None, reason=reason)
    answer: dict[str, Any] = {}
    if error:
        answer["error"] = _look_for_error(node, node.show(error, brief=True), verdict, wanted)
    for rows in range(_ROWS, 0, -1):
        services = [_shorten(each, rows) for each in verdict.services]
        answer |= msgspec.to_builtins(replace(verdict, services=services))
        if _fits(answer):
            break
    return answer


def _fits(answer: object) -> bool:
    return len(msgspec.json.encode(answer)) <= _ANSWER_BYTES


def show_title(title: str) -> str:
    """A node of an earlier release may have left quoted values in the title."""
    return hide_quoted_values(restore(title))


def _was_seen(found: ServiceRelease) -> bool:
    """The fleet may know a release only from another environment than the selected one."""
    groups = found.new, found.returned, found.rising, found.known
    return found.summary.state != "unknown" or any(each.total for each in groups)


def _shorten(found: ServiceRelease, rows: int) -> ServiceRelease:
    def cut(group: ErrorGroup, most: int) -> ErrorGroup:
        errors = [replace(each, title=show_title(each.title)) for each in group.errors[:most]]
        return ErrorGroup(errors, group.total)

    return replace(
        found,
        new=cut(found.new, rows),
        returned=cut(found.returned, rows),
        rising=cut(found.rising, rows),
        known=cut(found.known, 0),
        not_seen=cut(found.not_seen, 0),
        links=[replace(each, title=show_title(each.title)) for each in found.links[:rows]],
        further_links=found.further_links + len(found.links[rows:]),
    )


def _look_for_error(
    node: Client, detail: Detail, verdict: ReleaseVerdict, wanted: ReleaseFilter
) -> dict[str, object]:
    services = _list_services(detail)
    releases = [
        each.summary for each in verdict.services if each.summary.service in services and _was_seen(each)
    ]
    if times := _count(node, detail, releases, f"{KEPT_DAYS}d", wanted.environment):
        recent = _count(node, detail, releases, "1h", wanted.environment)
        return {"name": detail.group, "occurs": True, "times": times, "times_in_last_hour": recent}
    if doubt := _doubt_absence(detail, verdict, releases, wanted.environment):
        return {"name": detail.group, "occurs": None, "reason": doubt}
    stopped = " The release no longer runs." if all(each.state == "stopped" for each in releases) else ""
    return {"name": detail.group, "occurs": False, "reason": _ABSENT + stopped}


def _doubt_absence(
    detail: Detail, verdict: ReleaseVerdict, releases: list[ReleaseRow], environment: str
) -> str:
    """Why the absence of an error from a release says nothing. It is empty if the error could have been seen."""
    if verdict.passed is None:
        return verdict.reason
    if not detail.errors:
        return f"The error has not occurred in any release for {KEPT_DAYS} days."
    if not releases:
        return "The fleet has not seen this release in a service that has the error."
    if environment and counted_name(environment) not in detail.shares.environments:
        return "The error has not occurred in this environment in any release."
    return " ".join(verdict.doubts)


def has_recently_failed_in_newest_release(node: Client, detail: Detail) -> bool:
    """Whether the error occurred within the last hour in the newest release of one of its services."""
    for service in _list_services(detail):
        wanted = ReleaseFilter(service=service, limit=1, brief=True)
        for newest in node.releases(wanted).releases:
            if newest.service != service:  # An empty name selects all services.
                continue
            # `exec` may announce 2.5.0 while the SDK of its program reports 2.5.0+41.
            aliases = [each.summary for each in node.release(newest.name, wanted).services]
            if _count(
                node, detail, [each for each in aliases if each.service == service] or [newest], "1h"
            ):
                return True
    return False


def _list_services(detail: Detail) -> set[str]:
    """An empty name stands for the occurrences without a service."""
    named = detail.shares.services
    return {*named, ""} if sum(named.values()) < detail.shares.total else set(named)


def _count(
    node: Client, detail: Detail, releases: Iterable[ReleaseRow], since: str, environment: str = ""
) -> int:
    """The occurrences of an error in these releases. The node extends `since` to the start of its window."""
    signatures, count = {row.signature for row in detail.errors}, 0
    for each in releases:
        names = {"service": each.service, "release": each.name, "environment": environment}
        wanted = msgspec.convert({**names, "since": since, "list_machines": "none"}, ErrorFilter)
        count += sum(row.matched for row in node.errors(wanted) if row.signature in signatures)
    return count

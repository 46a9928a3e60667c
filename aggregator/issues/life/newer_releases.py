"""An issue says so if its error was frequent, and a newer release has run for a day without it.

The sentence must not come and go. So once an issue names a release, it no longer matters whether the error is still
frequent, or whether the fleet still has the record of that release's start. The sentence stays until a failure
contradicts it, or until neither that release nor a later one runs.
"""

import math
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import cache, partial

from aggregator.base.times import DAY
from aggregator.counts.release_names import read_release
from aggregator.github.calls import Issue, Steps
from aggregator.issues.kinds.choice import find_kind
from aggregator.issues.life.failures import Failures, Places
from aggregator.issues.life.filed import Filed, FiledIssue
from aggregator.issues.life.notes import edit_notes
from aggregator.issues.life.review import may_edit
from aggregator.issues.life.rollbacks import SILENCE
from aggregator.issues.task import FilingSettings
from aggregator.issues.text.newer_note import list_marks, mark_release, read_marks, with_newer_note
from aggregator.issues.text.rollback_note import has_rollback_note
from aggregator.knowledge.deploys.deployments import Deployment, Deployments
from aggregator.knowledge.deploys.release_order import order_releases
from aggregator.knowledge.deploys.running import STOPPED_AFTER
from aggregator.knowledge.deploys.versions import is_below
from aggregator.knowledge.totals import Knowledge
from aggregator.state import canonical
from aggregator.state.lookups import runs_of

JOB_PAUSE = 8 * DAY  # A weekly job pauses for less than this.


def note_newer_releases(
    filed: Filed, issues: Mapping[FiledIssue, Issue], settings: FilingSettings, now: float
) -> Steps[None]:
    """Add and remove the sentences. Raises nothing: the next run does what has failed."""
    look_at = cache(partial(_ServiceReleases, known=filed.known, now=now))

    def rewrite(known: FiledIssue, issue: Issue) -> str | None:
        shown = read_marks(issue.body)
        if not issue.open and not shown:
            return None
        group = canonical(filed.shared, known.group)
        releases = {} if has_rollback_note(issue.body) else _find_change(group, shown, filed, look_at)
        if releases is None or not (releases or shown) or not may_edit(filed, issue, settings):
            return None
        body = with_newer_note(
            issue.body, releases if issue.open else {}, settings.url_of(filed.repository)
        )
        return body if body != issue.body else None

    # A sentence that has become wrong must not wait for the edits that add sentences.
    noted = {each: issue for each, issue in issues.items() if read_marks(issue.body)}
    others = {each: issue for each, issue in issues.items() if each not in noted}
    yield from edit_notes(filed.repository, noted, rewrite, now)
    yield from edit_notes(filed.repository, others, rewrite, now)


def _find_change(
    group: str, shown: Collection[str], filed: Filed, look_at: Callable[[str], _ServiceReleases]
) -> dict[str, str] | None:
    """The release that the sentence should name for each service. It is None if the `shown` marks stay."""
    services = filed.services(group)
    if not services:  # The error's counts have expired.
        return None
    if not services <= runs_of(filed.shared).keys() or not find_kind(filed.shared, group).has_code:
        return {}
    failures = Failures(group, filed)
    if not shown and not failures.may_be_frequent():
        return {}
    releases = {each: look_at(each).choose(failures.find_places(each), shown) for each in services}
    if not all(releases.values()):
        return {}
    if all(mark in shown for mark in list_marks(releases)):
        return None
    return releases if failures.is_frequent() else {}


class _ServiceReleases:
    """The releases of one service: their order, and where they have run."""

    def __init__(self, service: str, known: Knowledge, now: float) -> None:
        order = order_releases(known.ledger, service).get(service)
        releases = order.releases if order else []
        self._now = now
        self._ranks = {each.key: rank for rank, each in enumerate(releases)}
        self._names_by_mark = {mark_release(service, each.name): each.name for each in releases}
        self._environments = {
            runs.environment: Deployments([runs], "", now) for runs in runs_of(known.shared)[service]
        }

    def choose(self, failed: Places, shown: Collection[str]) -> str:
        """The first newer release that has run in every environment of the error. It is empty if there is none."""
        # If an occurrence has no release or an unknown release, no release can be proved newer.
        newest = max((self._rank(name, math.inf) for name in failed.releases), default=math.inf)
        environments = failed.environments
        # An occurrence without an environment may be from any of them.
        if "" in environments and "" not in self._environments:
            environments = (environments - {""}) | self._environments.keys()
        if not environments or not environments <= self._environments.keys():
            return ""
        newer = [self._list_newer(each, failed.releases, newest) for each in sorted(environments)]
        for name in filter(None, map(self._names_by_mark.get, shown)):
            if self._rank(name) > newest and all(
                self._qualifies(name, each, is_shown=True) for each in newer
            ):
                return name
        names = (each.started.name for each in newer[0])
        return next((name for name in names if all(self._qualifies(name, each) for each in newer)), "")

    def _rank(self, name: str, default: float = -1) -> float:
        return self._ranks.get(read_release(name).key, default)

    def _list_newer(self, environment: str, failed: Collection[str], newest: float) -> list[Deployment]:
        """The deployments in one environment that are newer than all failed releases, the earliest first."""
        deployments = self._environments[environment]
        failing = [each for name in failed for each in deployments.find_named(name)]
        later = (each for each in deployments.everywhere if self._rank(each.started.name) > newest)
        return [each for each in later if all(_follows(each, other) for other in failing)]

    def _qualifies(self, name: str, newer: Sequence[Deployment], *, is_shown: bool = False) -> bool:
        """Whether this release or a later one still runs, and was seen a day after this release's first start.

        A canary that ran for an hour yesterday does not qualify, but a nightly job does after its second night.
        """
        rank = self._rank(name)
        successors = (each for each in newer if self._rank(each.started.name) >= rank)
        latest = max(successors, key=self._find_last_seen, default=None)
        if latest is None or not self._runs(latest):
            return False
        starts = (each.started.first_start for each in newer if self._rank(each.started.name) == rank)
        return is_shown or any(self._find_last_seen(latest) >= start + DAY for start in starts)

    def _runs(self, deployment: Deployment) -> bool:
        """The pauses of a job do not count as stops."""
        run, last_seen = deployment.started.run, self._find_last_seen(deployment)
        if run.last_seen - run.since >= DAY:  # A run of a whole day means a server.
            return self._now - last_seen <= SILENCE
        is_left_behind = deployment.runs.last_seen - last_seen > STOPPED_AFTER
        return not is_left_behind and self._now - last_seen <= JOB_PAUSE

    def _find_last_seen(self, deployment: Deployment) -> float:
        return (
            self._now if deployment.started.is_running(self._now) else deployment.started.run.last_seen
        )


def _follows(deployment: Deployment, other: Deployment) -> bool:
    """Staging may have run a commit before a hotfix, so without versions, the starts in this environment decide."""
    own, others = deployment.started, other.started
    has_higher_version = is_below(read_release(others.name).key, read_release(own.name).key)
    return has_higher_version or own.first_start > others.first_start

"""The signs that a release does not run steadily.

They are doubts if the release must run, because it replaces a server or because of `--expect-running`. Otherwise they
are warnings.
"""

import heapq
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from aggregator.base.text import join_with_and
from aggregator.counts.release_names import is_same_release
from aggregator.knowledge.deploys.deployments import RunState
from aggregator.knowledge.deploys.release_order import Release
from aggregator.releases.groups import Changes, ReleaseReview
from node.api.schemas.releases import ErrorElsewhere, ReleaseFilter
from node.api.words.answers import NAME
from node.api.words.releases import name_nearest, name_version

COMPARED = 200  # An unknown name is compared with this many of the latest releases.

_PROBLEMS = {
    RunState.UNKNOWN: "{release} has not announced a start{where}.",
    RunState.STOPPED: "{release} no longer runs{where}.",
    RunState.RESTARTED: "{release} started again{where} in the second half of the wait, so it may be in a crash loop.",
    RunState.INTERMITTENT: "{release} keeps starting and ending{where}, like a frequent job or a crash loop.",
}
_REQUIREMENTS = (
    "It may have failed to start, or a name may differ from what the program reports. "
    "To announce its start, a program must call `aggregator.install()` and be able to write to its node's spool. "
    "If the program uses an SDK, start it with `aggregator exec`, and set AGGREGATOR_SERVICE, "
    "AGGREGATOR_RELEASE and AGGREGATOR_ENVIRONMENT to the names that the SDK reports."
)
_SETTLING = "Release {} has just started again after a brief run, so it may be in a crash loop."
_REPLACES_SERVER = "It must run, because it replaces a long-running program."
_MAY_REPLACE_SERVER = (
    "It must run, because it may replace a long-running program. "
    "If its program is a batch job or uses only an SDK, pass --service."
)


class RunCheck(NamedTuple):
    problems: Sequence[str] = ()
    must_run: bool = False
    has_started: bool = (
        True  # It has announced a start wherever it is expected, and no brief run has just ended.
    )

    @property
    def doubts(self) -> Sequence[str]:
        return self.problems if self.must_run else ()


def check_seen(
    review: ReleaseReview, release: Release, changes: Changes, wanted: ReleaseFilter
) -> RunCheck:
    """The check of a release that has started or failed somewhere."""
    deployments, order = review.deployments_of(release.service), review.orders[release.service]
    if not wanted.expect_running and not deployments.everywhere:
        return RunCheck()
    baseline = review.find_baseline(release)
    against = order.find(baseline.name) if baseline.is_named else None
    release = deployments.find_announced(release, order)
    must_run = wanted.expect_running or deployments.must_run(release, order, wanted.waited)
    states = deployments.read_expected_states(release, against, wanted.waited)
    problems = _explain_states(review, release, states, wanted)
    is_settling = must_run and wanted.brief and deployments.is_settling(release, states, wanted.waited)
    if is_settling and not problems:
        problems.append(_SETTLING.format(name_version(release.name, release.service)))
    if problems and must_run and not wanted.expect_running:
        problems.insert(1, _REPLACES_SERVER)
    problems = [" ".join(problems)] if problems else []
    has_started = bool(states) and RunState.UNKNOWN not in states.values() and not is_settling
    return RunCheck([*problems, *_explain_crash(changes, wanted.min_count)], must_run, has_started)


def check_unseen(review: ReleaseReview, name: str, service: str, wanted: ReleaseFilter) -> RunCheck:
    """The check of a name that no program has reported. Without a `service`, it may be a release of any service."""
    orders = {key: order for key, order in review.orders.items() if service in ("", key)}
    problems = [_format_problem(RunState.UNKNOWN, name, service, wanted.environment)]
    if not wanted.expect_running:
        deployments = {key: review.deployments_of(key) for key in orders}
        if not any(each.must_run(None, orders[key], wanted.waited) for key, each in deployments.items()):
            is_watched = orders and all(each.everywhere for each in deployments.values())
            return RunCheck(problems if is_watched else (), has_started=False)
        problems.append(_REPLACES_SERVER if service or len(orders) == 1 else _MAY_REPLACE_SERVER)
    releases = (each for order in orders.values() for each in order.releases)
    latest = heapq.nlargest(COMPARED, releases, key=lambda each: each.first)
    problems += [
        name_nearest(name_version(name, service), {name_version(each.name, service) for each in latest}),
        _REQUIREMENTS,
    ]
    return RunCheck([" ".join(filter(None, problems))], must_run=True, has_started=False)


def explain_strays(name: str, elsewhere: Iterable[ErrorElsewhere]) -> list[str]:
    """`exec` may announce a service that the SDK of its program does not report, so the errors would go unnoticed."""
    return [
        f"The new error {each.name[:NAME]} has this release but no service, so it may come from this program. "
        "Let the SDK name the service. A Sentry SDK does so with the release SERVICE@VERSION."
        for each in elsewhere
        if not each.services and is_same_release(name, each.first_release)
    ][:1]


def _explain_states(
    review: ReleaseReview, release: Release, states: dict[str, RunState], wanted: ReleaseFilter
) -> list[str]:
    deployments = review.deployments_of(release.service)
    if not states:
        known = {each.runs.environment for each in deployments.everywhere}
        if known and wanted.environment and wanted.environment not in known:
            return [
                f"The service has not announced a start in {wanted.environment}, only in {_join(known)}."
            ]
        problem = _format_problem(RunState.UNKNOWN, release.name, release.service, wanted.environment)
        return [problem, _REQUIREMENTS] if wanted.expect_running else [problem]
    problems = [
        _format_problem(state, release.name, release.service, environment)
        for environment, state in states.items()
        if state is not RunState.RUNNING
    ]
    environments = {*states, *(each.runs.environment for each in deployments.find(release))}
    if problems and len(environments) > 1:
        problems.append(
            f"The service has run in {_join(environments)}. To choose one, pass --environment."
        )
    return problems


def _join(environments: Iterable[str]) -> str:
    return join_with_and([each or "an unnamed environment" for each in sorted(environments)])


def _explain_crash(changes: Changes, least: int) -> Iterator[str]:
    rare = [each for each in (*changes.new, *changes.returned) if each.is_below(least)]
    if crashes := [each.group for each in rare if each.has_ended_program and not each.ignored]:
        yield (
            f"The error {min(crashes)[:NAME]} is below the minimum count of {least:,}, but it has ended a program. "
            "Mute the error to accept it."
        )


def _format_problem(state: RunState, name: str, service: str, environment: str) -> str:
    release = f"Release {name_version(name, service)}" + (f" of {service}" if service else "")
    return _PROBLEMS[state].format(release=release, where=f" in {environment}" if environment else "")

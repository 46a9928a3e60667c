"""The signs that a release does not run steadily. They are doubts with `--expect-running`, and otherwise warnings."""

from collections.abc import Iterable, Iterator, Mapping

from aggregator.base.text import join_with_and
from aggregator.counts.release_names import is_same_release
from aggregator.knowledge.deploys.deployments import RunState
from aggregator.knowledge.deploys.release_order import Release
from aggregator.releases.groups import Changes, ReleaseReview
from node.api.schemas.releases import ErrorElsewhere, ReleaseFilter
from node.api.words.answers import NAME
from node.api.words.releases import name_version

_PROBLEMS = {
    RunState.UNKNOWN: "{release} has not announced a start{where}.",
    RunState.STOPPED: "{release} no longer runs{where}.",
    RunState.RESTARTED: "{release} started again{where} in the second half of the wait, so it may be in a crash loop.",
    RunState.INTERMITTENT: "{release} keeps starting and ending{where}, like a frequent job or a crash loop.",
}
_REQUIREMENTS = (
    "It may have failed to start, or a name may differ from what the program reports. "
    "--expect-running needs a program that calls `aggregator.install()` and can write to its node's spool, "
    "and version 0.16.0 or later of the library and the nodes. "
    "If the program uses an SDK, start it with `aggregator exec`, and set AGGREGATOR_SERVICE, "
    "AGGREGATOR_RELEASE and AGGREGATOR_ENVIRONMENT to the names that the SDK reports."
)


def list_run_problems(
    review: ReleaseReview,
    name: str,
    service: str,
    changes: Mapping[Release, Changes],
    wanted: ReleaseFilter,
) -> list[str]:
    """`changes` has the releases that `name` selects. An empty `service` means that the user has named none."""

    def is_watched(service: str) -> bool:
        return wanted.expect_running or bool(review.deployments_of(service).everywhere)

    if not changes:
        services = [service] if service else list(review.orders) or [""]
        return [_explain_absence(name, service, wanted)] if all(map(is_watched, services)) else []
    problems: list[str] = []
    announced = [each for each in changes if review.deployments_of(each.service).find(each)]
    for release, found in changes.items():
        if not is_watched(release.service):
            continue
        is_alias = release not in announced and any(
            each.service == release.service for each in announced
        )
        if not is_alias:
            problems += _explain_states(review, release, wanted)
        problems += _explain_crash(found, wanted.min_count)
    return problems


def explain_strays(name: str, elsewhere: Iterable[ErrorElsewhere]) -> list[str]:
    """`exec` may announce a service that the SDK of its program does not report, so the errors would go unnoticed."""
    return [
        f"The new error {each.name[:NAME]} has this release but no service, so it may come from this program. "
        "Let the SDK name the service. A Sentry SDK does so with the release SERVICE@VERSION."
        for each in elsewhere
        if not each.services and is_same_release(name, each.first_release)
    ][:1]


def _explain_states(review: ReleaseReview, release: Release, wanted: ReleaseFilter) -> list[str]:
    baseline = review.find_baseline(release)
    against = review.orders[release.service].find(baseline.name) if baseline.is_named else None
    deployments = review.deployments_of(release.service)
    states = deployments.read_expected_states(release, against, wanted.waited)
    if not states:
        known = {each.runs.environment for each in deployments.everywhere}
        if known and wanted.environment and wanted.environment not in known:
            return [
                f"The service has not announced a start in {wanted.environment}, only in {_join(known)}."
            ]
        return [_explain_absence(release.name, release.service, wanted)]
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
    return [" ".join(problems)] if problems else []


def _join(environments: Iterable[str]) -> str:
    return join_with_and([each or "an unnamed environment" for each in sorted(environments)])


def _explain_absence(name: str, service: str, wanted: ReleaseFilter) -> str:
    problem = _format_problem(RunState.UNKNOWN, name, service, wanted.environment)
    return f"{problem} {_REQUIREMENTS}" if wanted.expect_running else problem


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

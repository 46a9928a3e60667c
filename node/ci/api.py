"""The health of the watched workflows. The filer knows it at once, and the other machines within a minute."""

from collections.abc import Callable, Iterator
from datetime import datetime

import msgspec

from aggregator.base.reason import Reason
from aggregator.base.text import rfc3339
from aggregator.ci.states.health import health_of, with_broken
from aggregator.ci.states.shared import read_cursor, read_errors, read_summaries
from aggregator.state import kinds, machine_name
from aggregator.state.ci import CiError, Summary, service_of
from node.api.reader import Reader
from node.api.services import Services
from node.ci.patterns import SIMPLIFY
from node.ci.schemas import CiHealth, WorkflowRow
from node.ci.settings import run_address, scope_of
from node.config import Config
from node.config.live import repositories_of, watched_by

RECENT = 30  # runs


class CiQueries(Reader):
    async def ci(self) -> CiHealth:
        return read_health(self._services)


def read_health(services: Services) -> CiHealth:
    config, shared = _find_config(services), services.known.shared
    rows, troubles = list[WorkflowRow](), dict[str, str]()
    watched = _list_watched(services, config)
    for repository in watched:
        watch = services.ci.watches.get(repository) if services.ci else None
        summaries = watch.tracker.summaries if watch else read_summaries(shared, repository)
        errors = [(group, each) for group, each in read_errors(shared, repository) if each.is_open]
        for key, summary in summaries.items():
            if scope_of(config).includes(summary.path, summary.name):
                own = {group: each for group, each in errors if each.concerns(key, summary)}
                url = run_address(config, repository, summary.last_run)
                rows.append(_row(repository, with_broken(summary, own.values()), url, own))
        if trouble := _find_trouble(services, repository):
            troubles[repository] = trouble
    troubles |= {name: f"{cause}; {remedy}" for name, cause, remedy in _find_unwatched(config, watched)}
    rows.sort(key=lambda row: (not row.red_since, row.repository, row.name.lower()))
    return CiHealth(config.ci.enabled or bool(watched), rows, troubles)


def measure_workflows(services: Services, add: Callable[..., None]) -> None:
    for row in read_health(services).workflows:
        values = {
            "ci_red_since_seconds": datetime.fromisoformat(row.red_since).timestamp()
            if row.red_since
            else 0,
            "ci_success_ratio": row.success_rate,
            "ci_flaky_ratio": row.flaky_rate,
            "ci_duration_seconds": row.usual_seconds,
            "ci_time_to_green_seconds": row.seconds_to_green,
        }
        for name, value in values.items():
            if value is not None:
                add(name, value, row.repository, row.path)


def find_ci_problems(services: Services) -> list[tuple[str, str]]:
    """Problem and remedy, for `status` and `doctor`. A filer that cannot file has its own finding."""
    config, filers, cluster = _find_config(services), services.filers, services.cluster
    found = list(_find_unwatched(config, _list_watched(services, config)))
    obstacles = filers.find_obstacles()
    for repository in watched_by(config):
        place = filers.policy.repository_of(service_of(repository)).lower()
        if trouble := filers.ci_trouble(repository, place):
            peer = cluster.election.find_filers().get(place) if cluster else None
            name = machine_name(services.known.shared, peer or services.context.peer)
            found.append(
                (
                    repository,
                    trouble,
                    f"{name} keeps trying. If this lasts, check its network, and that its token has Actions: read",
                )
            )
        elif not (config.filing.issues or filers.is_remote(place) or obstacles) and (
            cluster is None or cluster.attendance.has_listened()
        ):
            remedy = "run `aggregator enable` on a machine with a token, or `aggregator disable --ci`"
            found.append((repository, "issues are off", remedy))
    slow = [(problem, SIMPLIFY) for problem in services.ci.disabled_patterns] if services.ci else []
    return [(f"cannot watch the CI of {name}: {cause}", remedy) for name, cause, remedy in found] + slow


def _find_config(services: Services) -> Config:
    """CI may be turned on only at the filer, or a moment earlier here."""
    own = services.context.settings.config
    return own if own.ci.enabled and not services.filers.config.ci.enabled else services.filers.config


def _list_watched(services: Services, config: Config) -> list[str]:
    """Only the filer's file may name a repository. While the filer does not answer, its cursor shows the watch."""
    shared, filers = services.known.shared, services.filers
    vacant = {each.repository for each in filers.find_obstacles()}
    watched = set(watched_by(config))
    for repository in vacant.union(name for (name,) in shared.subjects(kinds.CI_CURSOR)):
        is_silent = repository in vacant or filers.is_silent(repository)
        is_expected = config.ci.enabled and not config.github.repositories
        if is_silent and (is_expected or read_cursor(shared, repository)):
            watched.add(repository)
    return sorted(watched)


def _find_unwatched(config: Config, watched: list[str]) -> Iterator[tuple[str, str, str]]:
    """Repository, cause and remedy, for settings that have no effect."""
    for repository in config.ci.repositories if config.ci.enabled else ():
        if repository.lower() not in {*repositories_of(config), *watched}:
            yield repository, "it gets no issues", "add it to github.routes"
    if config.ci.enabled and not (config.github.repositories or watched):
        yield "any repository", "none is configured", "run aggregator enable --github-repo OWNER/REPO"


def _find_trouble(services: Services, repository: str) -> str:
    filers = services.filers
    place = filers.policy.repository_of(service_of(repository)) or repository
    reason = services.issues.why_not(place)
    if reason is Reason.STOPPED:
        return reason.value
    if reason is None or filers.is_remote(place):
        return filers.ci_trouble(repository, place)
    return (filers.why_vacant(place) or reason).value


def _name_jobs(error: CiError) -> str:
    if not error.jobs:
        return ""
    others = len(error.jobs) - 1 + error.more_jobs
    return f"{error.jobs[0][1]} +{others}" if others else error.jobs[0][1]


def _row(repository: str, summary: Summary, url: str, errors: dict[str, CiError]) -> WorkflowRow:
    jobs = {name: _name_jobs(error) for name, error in errors.items()}
    return WorkflowRow(
        repository=repository,
        path=summary.path,
        name=summary.name,
        url=url,
        red_since=rfc3339(summary.red_since) if summary.red_since else None,
        runs=len(summary.results),
        falling=summary.falling,
        recent=[
            "flaky" if each.flaky else "green" if each.green else "red"
            for each in summary.results[-RECENT:]
        ],
        errors=sorted(errors, key=lambda name: (jobs[name], name)),
        jobs=jobs,
        **msgspec.structs.asdict(health_of(summary)),
    )

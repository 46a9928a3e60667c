"""The health of the watched workflows. The filer knows it at once, and the other machines within a minute."""

import msgspec

from aggregator.ci.health import health_of
from aggregator.ci.shared import read_errors, read_summaries, service_of
from aggregator.reason import Reason
from aggregator.state.ci import Summary
from aggregator.text import rfc3339
from node.api.ci_schemas import CiHealth, WorkflowRow
from node.api.reader import Reader
from node.api.services import Services
from node.config.live import run_address, scope_of, watched_by

RECENT = 30  # runs


class CiQueries(Reader):
    async def ci(self) -> CiHealth:
        return read_health(self._services)


def read_health(services: Services) -> CiHealth:
    config, shared = services.context.settings.config, services.known.shared
    rows, troubles = list[WorkflowRow](), dict[str, str]()
    for repository in watched_by(config):
        watch = services.ci.watches.get(repository) if services.ci else None
        summaries = watch.tracker.summaries if watch else read_summaries(shared, repository)
        errors = [
            (group, each.workflow) for group, each in read_errors(shared, repository) if each.is_open
        ]
        for key, summary in summaries.items():
            if scope_of(config).includes(summary.path, summary.name):
                own = sorted(group for group, workflow in errors if workflow == key)
                rows.append(
                    _row(repository, summary, run_address(config, repository, summary.last_run), own)
                )
        if trouble := _find_trouble(services, repository):
            troubles[repository] = trouble
    for repository in config.ci.repositories if config.ci.enabled else ():
        if repository.lower() not in services.context.settings.repositories:
            troubles[repository] = "it gets no issues; add it to github.routes"
    if config.ci.enabled and not config.github.repositories:
        troubles["any repository"] = "none is configured; run aggregator enable --github-repo OWNER/REPO"
    rows.sort(key=lambda row: (not row.red_since, row.repository, row.name.lower()))
    return CiHealth(config.ci.enabled, rows, troubles)


def _find_trouble(services: Services, repository: str) -> str:
    place = services.context.settings.policy.repository_of(service_of(repository))
    reason = services.issues.why_not(place) if place else Reason.NO_ROUTE
    if reason is None:
        return services.ci.troubles.get(repository, "") if services.ci else ""
    has_filer = services.cluster and services.cluster.election.rank_candidates(place).order
    return "" if has_filer and reason is not Reason.STOPPED else reason.value


def _row(repository: str, summary: Summary, url: str, errors: list[str]) -> WorkflowRow:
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
        errors=errors,
        **msgspec.structs.asdict(health_of(summary)),
    )

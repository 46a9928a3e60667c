"""Whether the fleet creates issues and watches CI, on whichever machine."""

from msgspec.structs import replace

from aggregator.issues.listing import DAY
from aggregator.pulls.checks import broken_check
from aggregator.pulls.checks.judge import CANNOT_RUN
from aggregator.state import SharedState, is_stopped, machine_name
from node.api.fleet.health import examine_filers
from node.api.schemas.status import Finding
from node.api.services import Services
from node.api.words.answers import why
from node.ci.api import find_ci_problems
from node.config import Places
from node.config.schema import Pulls
from node.ops.doctor.case import PROBLEM, make_case, problem, unknown
from node.ops.doctor.github import check_token
from node.pulls.agent.setup import hash_settings

TOKEN_TOPIC = "token"  # noqa: S105  # the name of a request
DEADLINE = 10.0  # seconds for a filer to ask GitHub


async def check_filing(services: Services, offline: bool) -> list[Finding]:
    await services.filers.consult()
    found = examine_filers(services)
    if offline:  # otherwise other checks ask GitHub, whose answer is newer
        found += [
            problem("issues", why(reason), "run `aggregator doctor` without --offline", repository)
            for repository, reason in services.issues.github.trouble().items()
            if services.issues.github.token
        ]
    elif not any(each.state == PROBLEM for each in found):
        found += await _check_tokens_of_filers(services)
    if is_stopped(services.known.shared):
        found.append(
            problem("issues", "an operator stopped all writes to GitHub", "aggregator panic --end")
        )
    context = services.context
    found += check_agent_checks(
        services.known.shared, context.settings.config.pulls, context.clock.now()
    )
    return found + [problem("ci", *each) for each in find_ci_problems(services)]


def check_agent_checks(shared: SharedState, config: Pulls, now: float) -> list[Finding]:
    """The repositories in which the agent's check could not run, unless a setting has changed since."""
    found: list[Finding] = []
    for repository in sorted(each.subject for each in shared.decisions(broken_check.KIND)):
        if (broken := broken_check.read_broken(shared, repository)) and (
            broken.settings == hash_settings(config, repository)
            if config.allows(repository)
            else now - broken.at < DAY  # only the filer knows its settings
        ):
            remedy = broken_check.advise_check(repository)
            found.append(problem("pulls", CANNOT_RUN + " ".join(broken.why.split()), remedy, repository))
    return found


async def _check_tokens_of_filers(services: Services) -> list[Finding]:
    """By itself, a filer notices a revoked token only when it has something to file."""
    if services.cluster is None:
        return []
    found: list[Finding] = []
    for peer in services.filers.find_token_checkers():
        where = f"on {machine_name(services.known.shared, peer)}"
        try:
            answer = await services.cluster.direct.ask(peer, TOKEN_TOPIC, None, Finding, DEADLINE)
        except OSError:
            answer = unknown("token", "its check gave no answer", "run `aggregator doctor`")
        found.append(replace(answer, about=where, mend=answer.mend and f"{where}, {answer.mend}"))
    return found


async def answer_token_check(services: Services, paths: Places, _question: None) -> Finding:
    """The filer's side. The answer names the source and the account of the token, never the token."""
    return await check_token(make_case(services.issues.github, paths, offline=False))

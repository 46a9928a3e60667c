"""The checks of `doctor` about fixes: their settings, the coding agent and the sandbox."""

from collections.abc import Collection

from aggregator.base.times import DAY
from aggregator.pulls.checks import broken_check
from aggregator.pulls.checks.judge import CANNOT_RUN
from aggregator.state import SharedState, kinds
from node.api.schemas.status import Finding
from node.api.services import Services
from node.ci.patterns import find_patterns_file, load_patterns
from node.config import ConfigError, SetupError
from node.config.schema import Pulls
from node.ops.doctor.case import OK, Case, advice, ok, problem
from node.pulls.agent.models import find_models
from node.pulls.agent.priced_models import PRICED
from node.pulls.agent.setup import hash_settings
from node.sandbox import why_not as why_no_sandbox


def check_pulls(case: Case) -> list[Finding]:
    """The settings of pull requests that have no effect."""
    pulls, found = case.config.pulls, check_patterns(case)
    for name in pulls.repositories:
        if name.lower() not in map(str.lower, case.config.github.repositories):
            remedy = "correct pulls.repositories, or add the repository to github.routes"
            found.append(problem("pulls", "gets no issues, so it gets no pull requests", remedy, name))
    for name in pulls.copilot:
        if name.lower() not in map(str.lower, pulls.repositories):
            remedy = "add the repository to pulls.repositories"
            found.append(problem("pulls", "Copilot gets none of its issues", remedy, name))
    for name in sorted({*pulls.review, *pulls.review_all}):
        if not pulls.allows(name):
            remedy = "add the repository to pulls.repositories"
            found.append(problem("pulls", "Copilot reviews none of its pull requests", remedy, name))
    if pulls.model:
        found.append(check_model(case))
        if found[-1].state == OK:
            found += check_prices(case)
    if pulls.engine and not all(map(pulls.check_of, pulls.repositories or [""])):
        remedy = "set pulls.check to the command that runs your tests"
        found.append(problem("pulls", "does not run without a check", remedy, "pulls.engine"))
    return found


def check_patterns(case: Case) -> list[Finding]:
    try:
        load_patterns(find_patterns_file(case.loaded))
    except ConfigError as error:
        return [problem("ci", str(error), "correct the file, or ci.patterns")]
    return []


def check_model(case: Case) -> Finding:
    """Whether the coding agent can start. Nothing is sent to its provider."""
    pulls, about = case.config.pulls, "pulls.model"
    if pulls.engine:
        return problem("pulls", "has no effect beside pulls.engine", "clear one of them", about)
    if not pulls.repositories or not pulls.network:
        return problem(
            "pulls", "never runs", "set pulls.repositories, and leave pulls.network on", about
        )
    if pulls.cost_per_attempt > pulls.cost_per_day:
        return problem(
            "pulls", "never runs", "raise pulls.cost_per_day to pulls.cost_per_attempt", about
        )
    try:
        find_models(pulls, case.environment)
    except SetupError as error:
        found, _, remedy = str(error).partition(": ")
        return problem("pulls", found, remedy, about)
    return ok(
        "pulls",
        f"{pulls.model}, up to ${pulls.cost_per_day:.2f} a day; `doctor --model` tries it",
        about,
    )


def check_prices(case: Case) -> list[Finding]:
    """A warning for each model whose cost the agent may be unable to count."""
    models, found = find_models(case.config.pulls, case.environment), list[Finding]()
    for model, key in zip(models, ("model_price", "fallback_model_price"), strict=False):
        provider, _, name = model.name.partition("/")
        if model.price or name in PRICED.get(provider, ()):
            continue
        lacks = "has no known price, so" if provider in PRICED else "may have no known price; then"
        text = f"{model.name} {lacks} an attempt ends after 50 steps, not at pulls.cost_per_attempt"
        remedy = f"aggregator config set pulls.{key} INPUT,OUTPUT (US dollars for a million tokens)"
        found.append(advice("pulls", text, remedy))
    return found


async def examine_sandbox(case: Case) -> list[Finding]:
    return await check_sandbox(case.config.pulls.repositories)


async def check_sandbox(repositories: Collection[str]) -> list[Finding]:
    """Whether fixes can be checked here. `repositories`: those that get pull requests."""
    if not repositories:
        return []
    if reason := await why_no_sandbox():
        remedy = "see docs/reference/pull-requests.md#sandbox. Until then this machine cannot open pull requests"
        return [problem("sandbox", reason, remedy)]
    return [ok("sandbox", "fixes can be checked")]


def examine_agent(services: Services) -> list[Finding]:
    context = services.context
    return check_agent_checks(services.known.shared, context.settings.config.pulls, context.clock.now())


def check_agent_checks(shared: SharedState, config: Pulls, now: float) -> list[Finding]:
    """The repositories in which the agent's check could not run, unless a setting has changed since."""
    found: list[Finding] = []
    for repository, broken in sorted(shared.items(kinds.BROKEN_CHECK)):
        if (
            broken.settings == hash_settings(config, repository)
            if config.allows(repository)
            else now - broken.at < DAY  # only the filer knows its settings
        ):
            remedy = broken_check.advise_check(repository)
            found.append(problem("pulls", CANNOT_RUN + " ".join(broken.why.split()), remedy, repository))
    return found

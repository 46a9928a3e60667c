"""The settings of the CI watch, in the types that `aggregator/ci` uses."""

from aggregator.ci.runs import Scope
from node.config.schema import Config


def scope_of(config: Config) -> Scope:
    return Scope(config.ci.branches, config.ci.workflows, config.ci.excluded_workflows)


def run_address(config: Config, repository: str, run: int) -> str:
    return f"{config.github.site}/{repository}/actions/runs/{run}"

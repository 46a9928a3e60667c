"""`aggregator doctor --model`: take two steps with each model.

The real agent asks from inside the sandbox, so the trial meets the same package index, network and client as a fix.
"""

import re
from collections.abc import Mapping

from aggregator.base.text import brief
from aggregator.pulls.fix import Fix
from node.api.schemas.status import Finding
from node.config import SetupError
from node.config.schema import Pulls
from node.ops.doctor.case import ok, problem
from node.pulls.agent.access import plan_access
from node.pulls.agent.models import find_models
from node.pulls.agent.setup import agent_command, agent_toolbox
from node.sandbox.check import run_without_repository
from node.sandbox.start import SandboxError

_RESULT = re.compile(r"^(?:ok: (.*)|problem: (.*)\nremedy: ?(.*))$", re.MULTILINE)


async def try_models(config: Pulls, environment: Mapping[str, str]) -> list[Finding]:
    if not config.model:
        return [problem("model", "none is set", "aggregator config set pulls.model PROVIDER/NAME")]
    if config.engine:
        return [problem("model", "pulls.model has no effect beside pulls.engine", "clear one of them")]
    if not config.network:
        return [problem("model", "needs the network", "aggregator config set pulls.network true")]
    try:
        return read_results(await _run_trial(config, environment))
    except SetupError as error:
        found, _, remedy = str(error).partition(": ")
        return [problem("model", found, remedy)]
    except SandboxError as error:
        return [problem("sandbox", str(error), "see docs/reference/pull-requests.md#sandbox")]


async def _run_trial(config: Pulls, environment: Mapping[str, str]) -> str:
    """The output of the agent, without secrets."""
    variables, network = plan_access(config, environment, find_models(config, environment))
    command, toolbox = (*agent_command(0), "--try"), agent_toolbox(environment)
    fix = Fix(
        fixer="trial", title="", reason="", edit=(command,), check=(), network=True, toolbox=toolbox
    )
    return await run_without_repository(fix, variables, network)


def read_results(output: str) -> list[Finding]:
    if results := _RESULT.findall(output):
        usual = "check pulls.model and pulls.model_url, and read the server's log"
        return [
            ok("model", success) if success else problem("model", found, remedy or usual)
            for success, found, remedy in results
        ]
    last_line = brief(output.strip().rpartition("\n")[2])
    remedy = "if pip needs a mirror or a proxy, name its variables in pulls.environment"
    return [problem("model", f"the coding agent did not start: {last_line}", remedy)]

# pyright: basic, reportMissingImports=false
"""Runs inside of the sandbox, in the environment of mini-swe-agent: gives it the task, and holds it to its limits.

The arguments are the limit in dollars, and the file with the task. The last lines of the output say why it gave up.
"""

import logging
import os
import sys
import time
from pathlib import Path

STEPS = 50  # of a model without a price
SECONDS = 18 * 60  # the sandbox must have time left for two runs of the tests
COMMAND_SECONDS = 300
VARIABLES = {
    "LITELLM_LOCAL_MODEL_COST_MAP": "True",  # or else LiteLLM downloads its prices
    "LITELLM_LOCAL_ANTHROPIC_BETA_HEADERS": "True",
    "LITELLM_MODE": "PRODUCTION",  # or else it reads the repository's .env
    "MSWEA_SILENT_STARTUP": "1",
    "MSWEA_MODEL_RETRY_STOP_AFTER_ATTEMPT": "4",
}


def main() -> None:
    dollars, task = float(sys.argv[1]), Path(sys.argv[2]).read_text()
    os.environ.update(VARIABLES)
    logging.disable()
    # The commands of the agent inherit the environment, and their output goes to the model.
    models = [
        [os.environ.pop(f"AGENT_{role}_{field}", "") for field in ("NAME", "URL", "API_KEY")]
        for role in ("MODEL", "FALLBACK")
    ]
    cost, end = 0.0, time.monotonic() + SECONDS
    for name, url, key in models:
        seconds = int(end - time.monotonic())
        if not name or cost >= dollars or seconds <= 0:
            break
        agent = create_agent(name, url, key, dollars - cost, seconds)
        problem = run(agent, task)
        cost += agent.cost
        if not problem:
            price = f"${cost:.2f}" if agent.cost else "price unknown"
            with Path(os.environ["TMPDIR"], "explanation").open("a") as file:
                file.write(f" ({name}, {agent.n_calls} steps, {price})")
            return
        sys.stderr.write(f"{name} {problem}\n")
        task += "\nAnother model has begun this task and did not finish. Its changes are still there.\n"
    sys.exit(1)


def create_agent(name: str, url: str, key: str, dollars: float, seconds: int):
    import litellm
    from minisweagent.agents.default import DefaultAgent
    from minisweagent.config import get_config_from_spec
    from minisweagent.environments.local import LocalEnvironment
    from minisweagent.models import get_model

    class Agent(DefaultAgent):
        def query(self):
            self.config.step_limit = 0 if self.cost else STEPS
            return super().query()

    litellm.suppress_debug_info = True
    config = get_config_from_spec(Path(sys.modules["minisweagent"].package_dir, "config", "mini.yaml"))
    access = {"api_key": key or None, "api_base": url or None, "timeout": COMMAND_SECONDS}
    config["model"]["model_kwargs"] |= access
    model = get_model(name, config["model"] | {"cost_tracking": "ignore_errors"})
    shell = LocalEnvironment(**config["environment"], timeout=COMMAND_SECONDS)
    limits = {"cost_limit": dollars, "wall_time_limit_seconds": seconds}
    return Agent(model, shell, **config["agent"] | limits)


def run(agent, task: str) -> str:
    """Why the agent did not finish; empty: it did."""
    try:
        status = agent.run(task)["exit_status"]
    except Exception as error:
        text = str(error).partition(" You can permanently set")[0]  # that advice does not work here
        return f"failed: {' '.join(text.split())[:200]}"
    limit = (
        f"pulls.cost_per_attempt with ${agent.cost:.2f}" if agent.cost else f"the limit of {STEPS} steps"
    )
    return {
        "Submitted": "",
        "LimitsExceeded": f"reached {limit}",
        "TimeExceeded": f"needed more than {SECONDS // 60} minutes",
        "RepeatedFormatError": "does not answer with tool calls",
    }.get(status, f"ended with {status}")


if __name__ == "__main__":
    main()

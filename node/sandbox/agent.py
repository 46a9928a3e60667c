# pyright: basic, reportMissingImports=false
"""Runs inside of the sandbox, in the environment of mini-swe-agent: gives it the task, and holds it to its limits.

The arguments are the limit in dollars, and the file with the task. The last lines of the output say why it gave up.
It leaves the agent's diagnosis in `$TMPDIR/explanation`, and the cost in `$TMPDIR/cents` if that is certain.
"""

import logging
import math
import os
import shlex
import shutil
import signal
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

STEPS = 50  # of a model without a price
SECONDS = 18 * 60  # the sandbox must have time left for two runs of the tests
COMMAND_SECONDS = 300
GRACE = 30  # seconds after the end, for an answer that is on its way
VARIABLES = {
    "LITELLM_LOCAL_MODEL_COST_MAP": "True",  # or else LiteLLM downloads its prices
    "LITELLM_LOCAL_ANTHROPIC_BETA_HEADERS": "True",
    "LITELLM_MODE": "PRODUCTION",  # or else it reads the repository's .env
    "MSWEA_SILENT_STARTUP": "1",
    "MSWEA_MODEL_RETRY_STOP_AFTER_ATTEMPT": "4",
}


class Model(NamedTuple):
    name: str
    url: str
    api_key: str
    price: str  # dollars for a million tokens of input and of output: `3,15`


@dataclass
class Meter:
    """It follows the answers of all models."""

    dollars: float = 0.0
    is_exact: bool = True  # every request was answered, and had a price
    words: str = ""  # the last ones of a model
    command: str = ""  # its last one

    def count(self, response, model: Model) -> float | None:
        """The dollars for one answer; None: unknown."""
        cost = find_cost(response, model)
        self.dollars += cost or 0.0
        self.is_exact &= cost is not None
        self.words = (response.choices[0].message.content or "").strip() or self.words
        return cost


def main() -> None:
    dollars, task = float(sys.argv[1]), Path(sys.argv[2]).read_text()
    os.environ.update(VARIABLES)
    logging.disable()
    # The commands of the agent inherit the environment, and their output goes to the model.
    models = [
        Model(*(os.environ.pop(f"AGENT_{role}_{field.upper()}", "") for field in Model._fields))
        for role in ("MODEL", "FALLBACK")
    ]
    meter, end = Meter(), time.monotonic() + SECONDS
    problem = author = ""
    for model in models:
        if not model.name or meter.dollars >= dollars or time.monotonic() >= end:
            break
        agent = build_agent(model, meter, dollars - meter.dollars, end)
        problem = run_agent(agent, task, meter, end)
        author = f"{model.name}, {agent.n_calls} steps"
        if not problem:
            break
        sys.stderr.write(f"{model.name} {problem}\n")
        task += "\nAnother model has begun this task and did not finish. Its changes are still there.\n"
    write_results(meter, author, is_finished=not problem)
    sys.exit(1 if problem else 0)


def write_results(meter: Meter, author: str, is_finished: bool) -> None:
    explanation, cents = (Path(os.environ["TMPDIR"], name) for name in ("explanation", "cents"))
    cents.unlink(missing_ok=True)
    if meter.is_exact:
        cents.write_text(str(math.ceil(round(meter.dollars * 100, 6))))
    text = explanation.read_text(errors="replace").strip() if explanation.is_file() else ""
    text = text or meter.words
    if not text and not is_finished and meter.command:
        text = f"Its last command: {meter.command}"
    if text or is_finished:
        price = f"{'' if meter.is_exact else 'at least '}${meter.dollars:.2f}"
        price = price if meter.is_exact or meter.dollars else "price unknown"
        explanation.write_text(f"{text} ({author}, {price})", errors="replace")


def find_cost(response, model: Model) -> float | None:
    """With the operator's price, cached tokens count as any other input."""
    import litellm

    usage = getattr(response, "usage", None)
    if not usage or not usage.prompt_tokens:
        return None
    if model.price:
        of_input, of_output = map(float, model.price.split(","))
        return (usage.prompt_tokens * of_input + usage.completion_tokens * of_output) / 1e6
    try:
        return litellm.completion_cost(response, model=model.name) or None  # an unknown Claude gives 0
    except Exception:
        return None


def build_agent(model: Model, meter: Meter, dollars: float, end: float):
    import litellm
    from minisweagent.agents.default import DefaultAgent
    from minisweagent.config import get_config_from_spec
    from minisweagent.environments.local import LocalEnvironment
    from minisweagent.models import get_model

    class Bash(LocalEnvironment):
        """The prompt promises bash, but `LocalEnvironment` starts `sh`."""

        def execute(self, action):
            meter.command = str(action.get("command", ""))
            line = shlex.join(["exec", shutil.which("bash") or "sh", "-c", meter.command])
            seconds = min(COMMAND_SECONDS, max(5, math.ceil(end - time.monotonic())))
            return super().execute({"command": f"{line} </dev/null"}, timeout=seconds)

    def count_answer(response):
        cost = meter.count(response, model)
        if not cost:
            agent.config.step_limit = STEPS
        return {"cost": cost or 0.0}

    litellm.suppress_debug_info = True
    config = get_config_from_spec(Path(sys.modules["minisweagent"].package_dir, "config", "mini.yaml"))
    access = {
        "api_key": model.api_key or None,
        "api_base": model.url or None,
        "timeout": COMMAND_SECONDS,
    }
    config["model"]["model_kwargs"] |= access
    client = get_model(model.name, config["model"])
    client._calculate_cost = count_answer  # it gets every answer, also one without a tool call
    seconds = max(1, int(end - time.monotonic()))
    limits = {"cost_limit": dollars, "step_limit": 0, "wall_time_limit_seconds": seconds}
    agent = DefaultAgent(client, Bash(**config["environment"]), **config["agent"] | limits)
    return agent


def run_agent(agent, task: str, meter: Meter, end: float) -> str:
    """Why the agent did not finish; empty: it did."""
    # The agent looks at the time only between steps, and retries a request after most other exceptions.
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    signal.alarm(max(0, int(end - time.monotonic())) + GRACE)
    try:
        result = agent.run(task)
    except KeyboardInterrupt:
        meter.is_exact, result = False, {"exit_status": "TimeExceeded"}
    except Exception as error:
        meter.is_exact = False
        text = str(error).partition(" You can permanently set")[0]  # that advice does not work here
        return f"failed: {' '.join(text.split())[:200]}"
    finally:
        signal.alarm(0)
    status, meter.words = result["exit_status"], result.get("submission", "").strip() or meter.words
    is_spent = agent.cost >= agent.config.cost_limit
    limit = (
        f"pulls.cost_per_attempt with ${meter.dollars:.2f}"
        if is_spent
        else f"the limit of {STEPS} steps"
    )
    return {
        "Submitted": "",
        "LimitsExceeded": f"reached {limit}",
        "TimeExceeded": f"needed more than {SECONDS // 60} minutes",
        "RepeatedFormatError": "does not answer with tool calls",
    }.get(status, f"ended with {status}")


if __name__ == "__main__":
    main()
else:  # the sandbox lacks this package
    from aggregator.upgrade.names import serve_old_names

    __getattr__ = serve_old_names(__name__, "create_agent", "run")

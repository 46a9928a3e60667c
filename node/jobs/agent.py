"""Install mini-swe-agent in the sandbox, and run it. Its packages never enter the node's environment."""

from collections.abc import Sequence
from importlib import resources

from aggregator.pulls.fix import Command
from node.config.models import LanguageModel

AGENT = "mini-swe-agent==2.4.6"
# Without the packages for its benchmarks and its user interface, which are large.
# Before you raise LiteLLM, check that it finds the price of a Claude model. With 1.115.1, our test server got none.
PACKAGES = "litellm==1.99.4 jinja2 platformdirs pydantic python-dotenv pyyaml requests rich tenacity"
_START = f"""\
python3 -I -m venv "$TMPDIR/agent"
"$TMPDIR/agent/bin/pip" install --quiet --no-compile {PACKAGES}
"$TMPDIR/agent/bin/pip" install --quiet --no-deps {AGENT}
exec "$TMPDIR/agent/bin/python" -I -c "$@"
"""


def agent_command(dollars: float) -> Command:
    """An engine. It needs `agent_variables`, because every user can read a command line."""
    program = resources.files("node").joinpath("sandbox/agent.py").read_text()
    return ("sh", "-ec", _START, "sh", program, str(dollars))


def agent_variables(models: Sequence[LanguageModel]) -> dict[str, str]:
    """Each key has a variable of its own, so that the sandbox hides it in all output."""
    variables = dict[str, str]()
    for role, model in zip(("MODEL", "FALLBACK"), models, strict=False):
        fields = {"NAME": model.name, "URL": model.url, "API_KEY": model.key.reveal()}
        variables |= {f"AGENT_{role}_{field}": value for field, value in fields.items()}
    return variables

"""Install mini-swe-agent in the sandbox, and run it. Its packages never enter the node's environment."""

from collections.abc import Mapping
from importlib import resources
from pathlib import Path

from aggregator.base.commands import Command
from aggregator.pulls.fix import Toolbox
from aggregator.signature.s1 import digest
from node.config.schema import Pulls

AGENT = "mini-swe-agent==2.4.6"
# Without the packages for its benchmarks and its user interface, which are large.
# LiteLLM has the table of prices, from which a newer version drops retired models.
# When you raise it, a test shows what changes in `node/pulls/agent/priced_models.py`.
PACKAGES = "litellm==1.115.1 jinja2 platformdirs pydantic python-dotenv pyyaml requests rich tenacity"
# `python3` is the project's Python, which may be too old for the agent.
_INSTALL = f"""\
"${{SANDBOX_PYTHON:-python3}}" -I -m venv "$TMPDIR/agent"
"$TMPDIR/agent/bin/python" -I -m pip install --quiet --no-compile {PACKAGES}
"$TMPDIR/agent/bin/python" -I -m pip install --quiet --no-deps {AGENT}
"""
# The first line fails early on a machine that cannot pack the archive.
# The import compiles the modules that the agent uses, which would otherwise take seconds in each attempt.
_BUILD = f"""\
tar -I 'gzip -1' -cf "$TMPDIR/toolbox" -T /dev/null
{_INSTALL}
LITELLM_LOCAL_MODEL_COST_MAP=True "$TMPDIR/agent/bin/python" -I -c \\
    'import minisweagent.agents.default, minisweagent.models.litellm_model'
tar -C "$TMPDIR" -I 'gzip -1' -cf "$TMPDIR/toolbox" agent
"""
# Without a toolbox, or with one that does not suit the sandbox's Python, this attempt installs the agent for itself.
_START = f"""\
unpack() {{
    tar -C "$TMPDIR" -xzf "$TMPDIR/toolbox" && "$TMPDIR/agent/bin/python" -I -c 'import pydantic_core'
}}
rm -rf "$TMPDIR/agent"
if ! unpack 2>/dev/null; then
rm -rf "$TMPDIR/agent"
{_INSTALL}
fi
rm -f "$TMPDIR/toolbox"
exec "$TMPDIR/agent/bin/python" -I -c "$@"
"""


def agent_command(dollars: float) -> Command:
    """An engine. It finds its models in the variables from `plan_access`."""
    program = resources.files("node").joinpath("sandbox/agent.py").read_text()
    return ("sh", "-ec", _START, "sh", program, str(dollars))


def agent_toolbox(environment: Mapping[str, str]) -> Toolbox | None:
    """The agent's environment, which is kept in the user's cache directory. None if the user has no such directory."""
    cache = Path(environment.get("XDG_CACHE_HOME") or Path(environment.get("HOME", ""), ".cache"))
    if not cache.is_absolute():
        return None
    return Toolbox(("sh", "-ec", _BUILD), str(cache / "error-aggregator" / "agent-environment"))


def hash_settings(config: Pulls, repository: str) -> str:
    """It changes with the settings that may repair the agent's check, or turn the agent off."""
    has_agent = bool(config.model or config.engine)
    settings = (
        config.check_of(repository),
        config.environment,
        config.network,
        has_agent,
        *config.read_only,
        *config.hosts,
    )
    return digest([repr(settings)], 8)

"""A fork server in the environment of the coding agent, because importing LiteLLM takes several seconds.

It runs with the agent's Python. The agent's program must be saved as `agent_program.py` in the working directory.
"""

import gc
import os
import sys
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace

if __name__ == "__main__":
    gc.disable()
    sys.path += [os.getcwd(), str(Path(__file__).parents[3])]
    for name in ("agents.default", "environments.local", "models.litellm_model", "config"):
        import_module(f"minisweagent.{name}")
    # LiteLLM loads its tokenizer during the first request, which would cost each fork half a second.
    import_module("litellm.litellm_core_utils.default_encoding")
    gc.freeze()
    gc.enable()
    import_module("tenacity.nap").time = SimpleNamespace(sleep=lambda _: None)  # Retries need no pause.

    from tests.fork_server import become, serve

    become(**serve())

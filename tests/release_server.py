"""The fork server of an earlier release, whose directory comes first on `PYTHONPATH`. `tests.releases` starts it."""

import gc
import importlib

from tests.fork_server import become, serve

PRELOADED = ("node.roles.full", "node.cluster.service", "node.cluster.network.network", "node.cli.app")

if __name__ == "__main__":
    for name in PRELOADED:
        importlib.import_module(name)
    gc.freeze()
    become(**serve())

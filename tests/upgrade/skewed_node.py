"""A node of any release, whose clock is ahead by the seconds in its first argument.

If the directory `journal` exists, the node keeps its journal there. If that directory has the file `hold`, the node
writes each request of an SDK to the journal, and counts none of them.
"""

import contextlib
import importlib
import sys
import time
from pathlib import Path

from node import __main__, clock

JOURNAL = Path("journal").absolute()


def shorten_expiry():
    for name in ("node.roles.full", "node.app", "node.daemon"):
        with contextlib.suppress(ImportError):
            importlib.import_module(name).EXPIRE_EVERY = 0.5
            break


def move_journal():
    from node.ingest import backlog
    from node.roles import common

    common.find_directories = lambda _places: [JOURNAL]
    if (JOURNAL / "hold").exists():
        backlog.Backlog.is_behind = lambda _self, _user: True
        backlog.GATHER = 3_600


if __name__ == "__main__":
    skew = float(sys.argv[1])
    clock.SystemClock.now = lambda _self: time.time() + skew
    shorten_expiry()
    if JOURNAL.exists():
        move_journal()
    sys.exit(__main__.main(["--config", "config.toml"]))

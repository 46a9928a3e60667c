"""A node whose host name is that of its working directory, because all nodes of a test share one machine."""

import os
import runpy
from pathlib import Path

if __name__ == "__main__":
    named = os.uname_result((os.uname()[0], Path.cwd().name, *os.uname()[2:]))
    os.uname = lambda: named
    runpy.run_module("node", run_name="__main__")

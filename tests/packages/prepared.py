"""Archives of installed test runners, which a check in the sandbox unpacks instead of installing them.

The check of a fix runs three or four times, and each installation with pip or npm takes seconds of CPU time.
"""

import re
import subprocess
import sys
import tempfile
from functools import cache
from pathlib import Path

from tests.packages import find_node_modules, find_wheels
from tests.packages.registry import HOST


def unpack(directory="."):
    """Returns a shell command that unpacks the archive of `prepare_npm` or `prepare_python` into this directory."""
    return f"curl --silent --show-error --fail http://{HOST}/prepared | tar x -C {directory}"


# This script has the effect of `npm install`. All runs of a check share one `node_modules` and its compiled code.
LINK_NPM = f"""
test -e "$XDG_CACHE_HOME/node_modules" || {{ mkdir -p "$XDG_CACHE_HOME"; {unpack("$XDG_CACHE_HOME")}; }}
ln -s "$XDG_CACHE_HOME/node_modules" .
export NODE_COMPILE_CACHE="$XDG_CACHE_HOME/node" PATH="$PATH:$PWD/node_modules/.bin"
"""


@cache
def prepare_npm(folder):
    """Returns the registry's file with the `node_modules` of a folder such as `jest-29`."""
    return _pack(find_node_modules(f"packages/{folder}").parent, "node_modules")


@cache
def prepare_python(*packages):
    """Returns the registry's file with these packages and their bytecode, for `~/.local` or a virtual environment."""
    with tempfile.TemporaryDirectory() as prefix:
        pip = [sys.executable, "-m", "pip", "install", "--ignore-installed", "--prefix", prefix]
        variables = {"PIP_CONFIG_FILE": "/dev/null", "PIP_FIND_LINKS": find_wheels().as_uri()}
        subprocess.run([*pip, "--no-index", "--no-cache-dir", *packages], env=variables, check=True)
        for script in Path(prefix, "bin").iterdir():
            script.write_text(re.sub(r"\A#!.*", "#!/usr/bin/env python3", script.read_text()))
        return _pack(prefix, "bin", "lib")


def _pack(directory, *names):
    return {"/prepared": subprocess.check_output(["tar", "c", *names], cwd=directory)}

"""Check that libp2p is installed, and otherwise name the command that installs it.

libp2p requires packages that do not build, and that a node never calls. A package cannot tell pip to leave out a
dependency of a dependency. So the extra `node` installs only what libp2p really needs, and the user adds libp2p itself
with `--no-deps`.

The user must add libp2p again after `pipx reinstall`. `pip check` lists the omitted dependencies, which is harmless.
"""

import os
import shlex
import shutil
import sys
from importlib.util import find_spec
from pathlib import Path

from node.config import SetupError
from node.config.extras import INSTALL_NODE, has_node_extra

VERSION = "0.8.1"  # This must equal the version in pyproject.toml.


def find_libp2p_problem() -> str:
    """Return why a full node cannot use libp2p, or an empty string if it can."""
    from importlib import metadata  # This is slow to import, and a light node never gets here.

    try:
        installed = metadata.version("libp2p")
    except metadata.PackageNotFoundError:
        return f"a full node needs libp2p {VERSION}, which is not installed"
    if installed != VERSION:
        return f"a full node needs libp2p {VERSION}, but version {installed} is installed"
    return ""


def make_install_command() -> str:
    """Return a shell command that installs libp2p into this environment, even if the environment has no pip."""
    package = ["--no-deps", f"libp2p=={VERSION}"]
    pip = [sys.executable, "-m", "pip", "install", *package]
    if find_spec("pip"):
        commands = [pip]
    elif uv := shutil.which("uv"):
        commands = [[uv, "pip", "install", "--python", sys.executable, *package]]
    else:
        commands = [[sys.executable, "-m", "ensurepip"], pip]
    is_root_shell = os.getuid() == 0 and "SUDO_USER" not in os.environ
    sudo = "sudo " if Path(__file__).stat().st_uid == 0 and not is_root_shell else ""
    return " && ".join(sudo + shlex.join(command) for command in commands)


def require_libp2p() -> None:
    """Raise `SetupError` if a full node lacks its extra or libp2p. For libp2p, the message ends with the command."""
    if not has_node_extra():
        raise SetupError(
            f"a full node needs the extra [node]: {INSTALL_NODE}. "
            "To run a light node instead, join with an invitation from `aggregator invite --light`"
        )
    if problem := find_libp2p_problem():
        raise SetupError(
            f"{problem}.\nRun this command, and then try again:\n  {make_install_command()}"
        )

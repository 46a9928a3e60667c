"""Finds another `aggregator` command, when this installation lacks a package that a command needs.

Installing the library also installs the command. While the program's environment is active, that command comes first in
PATH, and hides the command of the node.
"""

import contextlib
import os
import socket
import struct
import subprocess
import sys

from aggregator.client.settings import Settings, socket_paths

NAME = "aggregator"
# `make venv`, `make install`, the .deb and the wheels install the command into these directories.
USUAL_DIRECTORIES = ("~/aggregator/bin", "/usr/local/bin", "/usr/bin", "/opt/aggregator/bin")
VERSION_SECONDS = 30.0
_CREDENTIALS = struct.Struct("3i")  # They are the process id, the user id and the group id.


def find_next_command(tried: str) -> str:
    """Return the next working command in PATH, or an empty string. `tried` is a path list of commands to skip."""
    commands = (os.path.abspath(os.path.join(each, NAME)) for each in os.get_exec_path())
    return next((each for each in commands if _is_other(each, tried) and _has_version(each)), "")


def find_node_command(tried: str) -> str:
    """Return the path of a command outside PATH that belongs to a node, or an empty string.

    Only show the path, because another account may control it.
    """
    directories = *map(_find_node_directory, socket_paths(Settings())), *USUAL_DIRECTORIES
    commands = (os.path.join(os.path.expanduser(each), NAME) for each in directories if each)
    return next((each for each in commands if _is_other(each, tried) and each.isprintable()), "")


def list_own_commands() -> list[str]:
    beside_python = os.path.join(os.path.dirname(sys.executable), NAME)
    return [os.path.realpath(each) for each in (sys.argv[0], beside_python)]


def _is_other(command: str, tried: str) -> bool:
    is_program = os.path.isfile(command) and os.access(command, os.X_OK)
    excluded = *tried.split(os.pathsep), *list_own_commands()
    return is_program and os.path.realpath(command) not in excluded


def _has_version(command: str) -> bool:
    """The command may belong to another product, or to an environment that is broken."""
    with contextlib.suppress(OSError, subprocess.TimeoutExpired):
        done = subprocess.run(  # noqa: S603
            [command, "--version"],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=VERSION_SECONDS,
        )
        return done.returncode == 0 and done.stdout.startswith(f"{NAME} ".encode())
    return False


def _find_node_directory(path: str) -> str:
    """Return the directory of the Python that listens on this socket, or an empty string."""
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
        connection.setblocking(False)
        connection.connect(path)
        credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
        with open(f"/proc/{_CREDENTIALS.unpack(credentials)[0]}/cmdline", "rb") as file:
            program = os.fsdecode(file.read().partition(b"\0")[0])
        return os.path.dirname(program) if os.path.isabs(program) else ""
    return ""

"""The command `aggregator`. `exec`, `follow` and `--version` need only the standard library; the rest is in `node`."""

from __future__ import annotations

import os
import sys

from aggregator import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

EXTRAS = {
    "ci analyze": "ci",
    "ci report": "ci",
    "ci template": "ci",
    "mcp": "mcp",
    "machines check": "light",
    "machines clear": "light",
}
# These commands work on a light node. All other commands need the extra `node`.
LIGHT_COMMANDS = (
    *("node", "join", "report", "status", "doctor", "reload", "config", "units"),
    *("errors", "show", "occurrences", "stats", "patterns"),
)
# For these commands, the status 1 is a verdict on which a script rolls back a release or drains a machine.
CHECKS = ("releases check", "machines check")
PROBLEM, NO_VERDICT = 1, 3
# An installation sets these variables when it passes a command on. A shim, as of pyenv, may lead back to that
# installation, and may put another Python first in the PATH of a job.
TRIED, CALLER_PATH = "_AGGREGATOR_TRIED_COMMANDS", "_AGGREGATOR_CALLER_PATH"


def main() -> None:
    prefer_installed_modules()
    tried = os.environ.pop(TRIED, "")
    caller, _, path = os.environ.pop(CALLER_PATH, "").partition(" ")
    if path and caller == str(os.getpid()):  # Only the process that was passed on restores its PATH.
        os.environ["PATH"] = path
    if sys.argv[1:2] == ["exec"]:
        from aggregator.reporters.exec.options import execute

        if "AGGREGATOR_INVITATION" in os.environ:
            _prefer_command_with_light_node(tried)
        sys.exit(execute(sys.argv[2:], _use_config))
    if sys.argv[1:] == ["--version"]:
        print(f"aggregator {__version__}")
        return
    if sys.argv[1:2] == ["follow"]:
        from aggregator.reporters.follow import command as follow

        sys.exit(follow.main(sys.argv[2:]))
    if sys.argv[1:2] == ["node"] or sys.argv[1:4:2] == ["--config", "node"]:
        import signal

        # A machine may shut down while the node loads. The signal waits until the node can hand its errors over.
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    try:
        from node.cli import main as node_main

        node_main()
    except ImportError as error:  # a command imports what it needs
        sys.exit(_pass_command_on(error, tried))


def _use_config(path: str) -> None:
    """Only the node's packages can read its settings."""
    from node.cli.report import use_config

    use_config(path)


def _prefer_command_with_light_node(tried: str) -> None:
    """The library's command may hide an installation that can give the job its node."""
    try:
        from aggregator.reporters.private_node.extra import has_light_extra

        if not has_light_extra():
            _run_other_command(tried)
    except Exception:  # The job runs all the same, and `exec` names the missing extra.
        return


def _pass_command_on(error: ImportError, tried: str) -> int:
    """Let another installation run the command. If PATH has none, say what to do, and return the exit status."""
    from aggregator.reporters.node_command import find_node_command

    _run_other_command(tried)
    message = name_missing_extra(sys.argv[1:], error, find_node_command(tried))
    is_check = " ".join(_list_words(sys.argv[1:])[:2]) in CHECKS
    if is_check:
        print("aggregator: the check could not run, so there is no verdict", file=sys.stderr)
    print(message, file=sys.stderr)
    return NO_VERDICT if is_check else PROBLEM


def _run_other_command(tried: str) -> None:
    """Replace this process with the next working `aggregator` in PATH. Return if there is none."""
    from aggregator.reporters.node_command import find_next_command, list_own_commands

    if command := find_next_command(tried):
        tried = os.pathsep.join((tried, *list_own_commands(), os.path.realpath(command)))
        variables = {TRIED: tried, CALLER_PATH: f"{os.getpid()} {os.environ.get('PATH', '')}"}
        os.execve(command, [command, *sys.argv[1:]], os.environ | variables)  # noqa: S606


def _list_words(arguments: Sequence[str]) -> list[str]:
    return [
        word
        for before, word in zip(("", *arguments), arguments, strict=False)
        if not word.startswith("-") and before not in ("--config", "--socket")
    ]


def name_missing_extra(arguments: Sequence[str], error: ImportError, node_command: str = "") -> str:
    from aggregator.reporters.private_node.extra import has_light_extra

    words = _list_words(arguments)
    # A light command may still need more, as `doctor --live` does.
    needs_light = words and words[0] in LIGHT_COMMANDS and not has_light_extra()
    extra = EXTRAS.get(" ".join(words[:2]), "light" if needs_light else "node")
    problem = f"aggregator: this command needs the extra [{extra}], which {sys.prefix} lacks ({error})"
    if node_command:
        return f"{problem}.\nRun the node's command instead: {node_command}"
    # Without the extra `light`, this may be a program's environment, whose packages an extra could replace.
    install = f"{'pip' if has_light_extra() else 'pipx'} install '.[{extra}]'"
    how = "the node: run `make venv`" if extra == "node" else f"it: run `{install}`"
    for_full = ". For a full node, run `make venv` there" if extra == "light" else ""
    return f"{problem}. To install {how} in a clone of error-aggregator (docs/reference/install.md){for_full}"


def prefer_installed_modules() -> None:
    """Search the current folder and PYTHONPATH last, so that a `node.py` or `typing.py` there hides no module."""
    own = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
    named = os.environ.get("PYTHONPATH", "").split(os.pathsep)
    try:
        last = {os.path.abspath(folder) for folder in ("", *named)} - {own}
        folders = [*sys.path, own]
        sys.path[:] = sorted(folders, key=lambda folder: os.path.abspath(folder) in last)
    except OSError:  # the current folder was removed
        return


if __name__ == "__main__":
    main()

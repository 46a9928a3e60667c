"""The command `aggregator`. `exec`, `follow` and `--version` need only the standard library; the rest is in `node`."""

from __future__ import annotations

import os
import sys

from aggregator import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

USAGE = "usage: aggregator exec [OPTION...] -- CMD [ARGUMENT...]"
HELP = f"""{USAGE}

Run CMD, report an error if it fails, and exit with its status.

  --service NAME      the service of the error (default: the name of CMD)
  --severity LEVEL    low, medium, high or critical; by default, a critical
                      error gets its issue after the first failure
  --environment NAME  where CMD runs, such as production; also sets
                      AGGREGATOR_ENVIRONMENT for CMD
  --silence PERIOD    report a hang if CMD prints nothing for this long, such
                      as 30m; CMD keeps running
  --config FILE       report to the socket and the spool that this file names

On a machine without a node, set AGGREGATOR_INVITATION to a light invitation,
or to the path of a file with one. CMD then gets its own light node.

For a scheduled job, the fleet also reports an error if a run is missing:

  --every PERIOD      how often the scheduled job runs, such as 15m or 1d
  --schedule CRON     when the scheduled job runs, such as '0 3 * * *' or a
                      systemd timer's 'Mon 03:00'; use it instead of --every
  --grace PERIOD      how late a run may end (default: a tenth of the period,
                      at least 10m, plus the duration of the last run)
  --name NAME         the name of the job (default: the name of its script)
"""
SCHEDULE = ("--every", "--schedule", "--grace", "--name")
IGNORED = ("--socket",)  # every command takes the control socket, but `exec` has no use for it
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
PROBLEM, WRONG_USAGE, NO_VERDICT, NOT_RUNNABLE, NOT_FOUND = 1, 2, 3, 126, 127
# An installation sets these variables when it passes a command on. A shim, as of pyenv, may lead back to that
# installation, and may put another Python first in the PATH of a job.
TRIED, CALLER_PATH = "_AGGREGATOR_TRIED_COMMANDS", "_AGGREGATOR_CALLER_PATH"


def main() -> None:
    prefer_installed_modules()
    tried = os.environ.pop(TRIED, "")
    caller, _, path = os.environ.pop(CALLER_PATH, "").partition(" ")
    if path and caller == str(os.getpid()):  # An earlier release leaves the variable to its children.
        os.environ["PATH"] = path
    if sys.argv[1:2] == ["exec"]:
        if "AGGREGATOR_INVITATION" in os.environ:
            _prefer_command_with_light_node(tried)
        sys.exit(execute(sys.argv[2:]))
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


def execute(arguments: Sequence[str]) -> int:
    """`aggregator exec`: run the command whatever fails here. Returns the exit status."""
    from aggregator.limits import SEVERITIES

    options: dict[str, str] = {}
    command = list(arguments)
    while command and command[0].startswith("-"):
        option, equals, value = command.pop(0).partition("=")
        if option == "--":
            break
        if option in ("-h", "--help"):
            sys.stdout.write(HELP)
            return 0
        if option in (*SCHEDULE, "--environment", "--silence"):
            options[option] = value if equals else _take_value(option, command)
            continue
        if option not in ("--service", "--severity", "--config", *IGNORED):
            return _complain(f"unknown option {option}")
        if not (value or command):
            return _complain(f"{option} needs a {'level' if option == '--severity' else 'name'}")
        options[option] = value or command.pop(0)
    severity = options.get("--severity", "").strip().lower()
    if severity and severity not in SEVERITIES:
        return _complain(f"--severity {severity}: expected low, medium, high or critical")
    if not command:
        return _complain("no command was given")
    if "--config" in options:
        try:
            from node.cli.report import use_config

            use_config(options["--config"])
        except Exception as error:  # the job matters more
            _tell(f"--config is ignored: {error}")
    if environment := options.get("--environment"):
        os.environ["AGGREGATOR_ENVIRONMENT"] = environment  # the command may report its own errors
    schedule = {option[2:]: options[option] for option in SCHEDULE if option in options}
    try:
        from aggregator.reporters.exec.command import run

        service, silence = options.get("--service"), options.get("--silence")
        return run(command, service=service, severity=severity, schedule=schedule, silence=silence)
    except Exception as error:  # raised only before the command has started
        _tell(f"cannot report errors from this command: {type(error).__name__}: {error}")
        return _replace_process(command)


def _take_value(option: str, words: list[str]) -> str:
    """Remove the value from the start of `words`. Without quotes, an empty variable is no word, and `1 day` is two."""
    if not words or words[0].startswith("--"):
        return ""
    value = words.pop(0)
    is_one_field = option == "--schedule" and len(value.split()) == 1 and not value.startswith("@")
    lacks_unit = option in ("--every", "--grace", "--silence") and value.isdecimal()
    if (is_one_field or lacks_unit) and "--" in words:
        import shutil

        if not shutil.which(words[0]):  # otherwise the `--` belongs to that command
            while not words[0].startswith("--"):
                value += f" {words.pop(0)}"
    return value


def _complain(problem: str) -> int:
    _tell(f"{problem}\n{USAGE}")
    return WRONG_USAGE


def _tell(message: str) -> None:
    try:
        os.write(2, f"aggregator exec: {message}\n".encode(errors="replace"))
    except OSError:  # standard error is closed or on a full disk: the command runs all the same
        return


def _replace_process(command: list[str]) -> int:
    """Become the command. Returns only if that fails."""
    try:
        import signal

        # Python ignores it, and the command would inherit that
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
        os.execvp(command[0], command)  # noqa: S606  # the user gave this command, and no shell is wanted
    except OSError as error:
        _tell(f"{command[0]}: {error.strerror}")
        return NOT_FOUND if isinstance(error, FileNotFoundError) else NOT_RUNNABLE


if __name__ == "__main__":
    main()

"""Reads the options of `aggregator exec`, and runs the command even if nothing else of ours can be imported."""

from __future__ import annotations

import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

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
WRONG_USAGE, NOT_RUNNABLE, NOT_FOUND = 2, 126, 127


def execute(arguments: Sequence[str], use_config: Callable[[str], None]) -> int:
    """Run the command whatever fails here, and return its exit status. `use_config` applies the file of `--config`."""
    from aggregator.base.limits import SEVERITIES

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

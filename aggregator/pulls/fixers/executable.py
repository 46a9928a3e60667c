"""A program cannot start a script of its project, because the script is not executable: make it so."""

import re

from aggregator.pulls.fix import Change, Checkout, Fix, find_file
from aggregator.records.record import ErrorRecord

_PYTHON = re.compile(r"\[Errno 13\] Permission denied: '([^'\n]+)'")
_SHELL = re.compile(r"^(?:[^\n]*: )?(?:line )?\d+: ([^\s:]+): Permission denied")
_NODE = re.compile(r"\bspawn(?:Sync)? (\S+) EACCES$", re.MULTILINE)
_DENIED = re.compile(r"(?:^| )([^\s:]+): Permission denied$")
_SHEBANG = re.compile(r"^#![^\r\n]+\n")  # with the line end of Windows, the script still cannot start
_NOT_RUNNABLE = 126  # the exit status of a shell


def make_executable(record: ErrorRecord, checkout: Checkout) -> Fix | None:
    """Make the script executable, if its first line says what runs it."""
    message = _match_script(record)
    if not message or "node_modules/" in message[1]:
        return None
    path = find_file(re.sub(r"^(?:\./)+", "", message[1]), checkout.files)
    if path is None or path in checkout.executable or not _SHEBANG.match(checkout.files[path]):
        return None
    return Fix(
        fixer="executable",
        title=f"Make {path} executable",
        reason=f"A program starts `{path}`, but the script is not executable.",
        changes=(Change(path, checkout.files[path].encode(), executable=True),),
        check=(("test", "-x", path),),
    )


def _match_script(record: ErrorRecord) -> re.Match[str] | None:
    """The first group is the script that could not be started."""
    message = record.message.strip()
    frames = record.exceptions[0].frames if record.exceptions else []
    # Python says the same when it cannot open a file, so the function that starts programs must have raised the error.
    if frames and frames[-1].function.endswith("_execute_child"):
        return _PYTHON.fullmatch(message)
    # `aggregator exec` shortens the message, but keeps the output.
    status = record.context.get("exit_status")
    if status == _NOT_RUNNABLE and record.logs:
        return _DENIED.search(record.logs[-1])
    return _SHELL.fullmatch(message) or _NODE.search("\n".join(record.logs) if status else message)

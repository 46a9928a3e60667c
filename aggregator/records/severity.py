"""How bad a record is. Its type and message decide, unless the client gives a severity.

- critical: the machine or its data is in danger, even if the program handled the error
- low: the program handled the error and reported it itself; warnings; a program that was asked to stop
- high: the error ended the process, or hints at a broken installation or disk
- medium: everything else

Causes and members of a group count like the exception itself, and the worst decides. A context does not count, because
the program was already handling it. Names decide instead of classes, because other languages report errors, too.
"""

import re

from aggregator.base import limits
from aggregator.records.record import ErrorRecord, Severity, bare_name

# Somebody asked the program to stop.
_STOPS = ("KeyboardInterrupt", "SystemExit", "CancelledError", "Cancelled", "GeneratorExit")
_CRITICAL = frozenset(
    """
    RecursionError SystemError
    SIGSEGV SIGABRT SIGBUS SIGFPE SIGILL SIGSYS SIGTRAP SIGXCPU SIGXFSZ SIGKILL
    """.split()  # noqa: SIM905
)
_HIGH = ("ImportError", "ModuleNotFoundError", "ZipImportError", "AssertionError")
_OS = re.compile(r"(?:OSError|IOError|EnvironmentError)$")
# These expressions read text in small letters. Ignoring case would take ten times as long.
_DEVICE = re.compile(r"\[errno (?:5|28)\]|\benospc\b|\beio\b|no space left on device|input/output error")
_SIGNAL = re.compile(
    r"fatal python error|segmentation fault|bus error|illegal instruction|core dumped"
    r"|(?:signal|died with <signals\.|killed by )\W{0,3}sig(?:segv|abrt|bus|fpe|ill|sys|kill)"
)
_CORRUPT = re.compile(
    r"database disk image is malformed|file is not a database"
    r"|database (?:file )?(?:is )?corrupt|corrupt(?:ed)? database"
    r"|sqlite_corrupt|sqlite_notadb|invalid page in block|is marked as crashed|index \S+ is corrupt"
    r"|databasecorrupt|indexcorrupted|datacorrupted"
)


def severity_of(record: ErrorRecord) -> Severity:
    if record.severity:
        return record.severity
    if bare_name(record.type_name) in _STOPS:
        return "low"
    levels: list[Severity] = [_severity_by_text(record.type_name, record.message)]
    counted = {0}
    for index, exception in enumerate(record.exceptions):
        if index == 0 and exception.type == record.type_name:
            continue  # it is in `levels` already
        if index == 0 or (exception.link in ("cause", "member") and exception.parent in counted):
            counted.add(index)
            levels.append(_severity_by_text(exception.type, record.message_of(index)))
    worst = max(levels, key=limits.SEVERITIES.index)
    if worst == "critical":
        return worst
    if record.handled or worst == "low":
        return "low"
    return "high" if record.ended else worst


def _severity_by_text(type_name: str, message: str) -> Severity:
    name = bare_name(type_name)
    message = message.lower()
    if name in _CRITICAL or name.endswith("MemoryError"):
        return "critical"
    if _CORRUPT.search(name.lower()) or _CORRUPT.search(message) or _SIGNAL.search(message):
        return "critical"
    if name.endswith("Warning"):
        return "low"
    if name in _HIGH or (_OS.search(name) and _DEVICE.search(message)):
        return "high"
    return "medium"

"""The rules for the severity of an error."""

import builtins
from typing import Any

from aggregator.records.record import ErrorRecord, ExceptionInfo, Link
from aggregator.records.severity import severity_of

TABLE = [
    ("MemoryError", "", "critical"),
    ("numpy.core._exceptions._ArrayMemoryError", "Unable to allocate 3 GiB", "critical"),
    ("RecursionError", "maximum recursion depth exceeded", "critical"),
    ("SystemError", "error return without exception set", "critical"),
    ("SIGSEGV", "killed", "critical"),
    ("CalledProcessError", "Command 'x' died with <Signals.SIGSEGV: 11>.", "critical"),
    ("CalledProcessError", "Command 'x' died with <Signals.SIGTERM: 15>.", "medium"),
    ("Error", "Segmentation fault (core dumped)", "critical"),
    ("sqlite3.DatabaseError", "database disk image is malformed", "critical"),
    ("sqlite3.DatabaseError", "file is not a database", "critical"),
    ("psycopg2.errors.IndexCorrupted", "x", "critical"),
    ("sqlite3.OperationalError", "database is locked", "medium"),
    ("ImportError", "cannot import name 'x'", "high"),
    ("ModuleNotFoundError", "No module named 'x'", "high"),
    ("AssertionError", "", "high"),
    ("OSError", "[Errno 28] No space left on device: '/x'", "high"),
    ("OSError", "[Errno 5] Input/output error", "high"),
    ("OSError", "[Errno 55] No buffer space", "medium"),
    ("FileNotFoundError", "[Errno 2] No such file or directory: 'x'", "medium"),
    ("ValueError", "bad", "medium"),
    ("KeyError", "'id'", "medium"),
    ("DeprecationWarning", "old", "low"),
    ("KeyboardInterrupt", "", "low"),
    ("SystemExit", "1", "low"),
    ("asyncio.exceptions.CancelledError", "", "low"),
    ("trio.Cancelled", "", "low"),
    ("Error", "disk full", "medium"),
]


def severity(kind: str, message: str = "x", **fields: Any) -> str:
    return severity_of(ErrorRecord(type=kind, message=message, **fields))


def test_type_and_message_decide():
    for kind, message, expected in TABLE:
        assert severity(kind, message) == expected, (kind, message)
        assert severity("", message, exceptions=[ExceptionInfo(kind)]) == expected, (kind, message)


def test_every_builtin_exception_has_a_severity():
    levels: dict[str, set[str]] = {"low": set(), "medium": set(), "high": set(), "critical": set()}
    for name, kind in vars(builtins).items():
        if isinstance(kind, type) and issubclass(kind, BaseException):
            levels[severity(name)].add(name)
    assert levels["critical"] == {"MemoryError", "RecursionError", "SystemError"}
    assert levels["high"] == {"ImportError", "ModuleNotFoundError", "AssertionError"}
    stops = {"KeyboardInterrupt", "SystemExit", "GeneratorExit"}
    assert levels["low"] == stops | {name for name in vars(builtins) if name.endswith("Warning")}


def test_an_error_that_ended_the_process_is_high():
    ended = {"ValueError": "high", "MemoryError": "critical", "UserWarning": "low", "SystemExit": "low"}
    assert {kind: severity(kind, ended=True) for kind in ended} == ended


def test_an_error_that_the_program_handled_is_low_unless_it_is_critical():
    handled = {"ValueError": "low", "ImportError": "low", "MemoryError": "critical"}
    assert {kind: severity(kind, handled=True) for kind in handled} == handled


def test_the_severity_that_the_client_gives_is_final():
    assert severity("MemoryError", severity="low") == "low"
    assert severity("KeyboardInterrupt", severity="critical") == "critical"


def test_causes_and_group_members_count_but_the_context_does_not():
    links: dict[Link, str] = {"cause": "critical", "member": "critical", "context": "medium"}
    for link, expected in links.items():
        chain = [ExceptionInfo("AppError"), ExceptionInfo("MemoryError", link=link, parent=0)]
        assert severity("", exceptions=chain, messages=["y"]) == expected

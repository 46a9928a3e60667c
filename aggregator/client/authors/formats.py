"""Finds the format string of a log call that a dependency makes.

A logger's name does not tell who calls it, so the stack decides. The first argument of a log call may be an f-string,
which already contains values, so it counts as a format string only if it is a literal of the dependency's code.

This code runs for every log line, so it examines each source file and function only once.

A line stays the program's own if it passes through `warnings`, loguru, structlog, absl or Celery's redirected
`print`. If it passes through any other installed wrapper of `logging`, it counts as a dependency's line.
"""

from __future__ import annotations

import os
import sys
from types import FunctionType, ModuleType

from aggregator.client.capture import LOGGERS, STANDARD_LIBRARY, is_library, name_package
from aggregator.client.own_code import add_calling_file, split_installed

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import CodeType, FrameType

_CACHE_SIZE = 4_096  # A cache is emptied when it has this many entries.
_HAS_VARARGS = 0x04  # inspect.CO_VARARGS
_THIS_LIBRARY = os.path.dirname(os.path.dirname(__file__)) + os.sep
# These modules and packages log on behalf of their callers.
_FORWARDERS = (
    *LOGGERS,
    "warnings",
    "_py_warnings",
    "absl/logging",
    "celery/utils/log",  # It redirects `print`.
    "sentry_sdk/integrations/logging",
)
_PROGRAM, _DEPENDENCY, _FORWARDER = "program", "dependency", "forwarder"

_authors: dict[str, str] = {}  # by source file
_literals: dict[int, tuple[set[str], CodeType]] = {}


def note_installer(function: object) -> None:
    """Count the package that calls `function`, which is `install` or `watch`, as the program's own.

    A dependency may call `install` as a callback, as a pool calls its initializer. Then its code lacks that name.
    Our own calls, as in the plugin for pytest, say nothing about the program.
    """
    caller = sys._getframe(1).f_back  # pyright: ignore[reportPrivateUsage]
    if caller is not None and name_package(caller) != "aggregator" and _names_function(caller, function):
        add_calling_file(caller.f_code.co_filename)
        if application := _find_application(caller):
            add_calling_file(application.f_code.co_filename)
    _authors.clear()  # The setting `own_code` may have changed, too.


def _find_application(frame: FrameType) -> FrameType | None:
    """Return the frame that has called this frame's package as a helper library, if there is one.

    An application imports its helper. A framework, such as click or gunicorn, never imports the application by name.
    """
    package = name_package(frame)
    while name_package(frame) == package:
        if frame.f_back is None:
            return None
        frame = frame.f_back
    for name in frame.f_code.co_names:
        value = frame.f_globals.get(name)
        is_module = type(value) is ModuleType
        # A framework may keep a callback in a global variable, but under a name of its own.
        is_imported = (
            issubclass(type(value), (FunctionType, type)) and getattr(value, "__name__", "") == name
        )
        module = (
            getattr(value, "__name__" if is_module else "__module__", "")
            if is_module or is_imported
            else ""
        )
        if str(module).partition(".")[0] == package:
            return frame
    return None


def _names_function(caller: FrameType, function: object) -> bool:
    names = caller.f_code.co_names
    has_alias = any(caller.f_globals.get(name) is function for name in names)
    return has_alias or getattr(function, "__name__", "") in names


def find_author_frame(depth: int = 1, frame: FrameType | None = None) -> FrameType:
    """Return the frame that makes the running log call.

    The search begins at `frame`, or else `depth` frames above this function.
    """
    try:
        frame = frame or sys._getframe(depth)  # pyright: ignore[reportPrivateUsage] - `inspect` is slow to import
    except ValueError:  # The stack is not that deep.
        frame = sys._getframe(1)  # pyright: ignore[reportPrivateUsage]
    while True:
        file = frame.f_code.co_filename
        if (_authors.get(file) or _find_author(file)) is not _FORWARDER or (
            outer := frame.f_back
        ) is None:
            return frame
        frame = outer


def is_forwarder(frame: FrameType) -> bool:
    return _find_author(frame.f_code.co_filename) is _FORWARDER


def find_format(message: object, pathname: str, frame: FrameType) -> str | None:
    """Return the format string of the log call in `frame`, or None if the program itself makes the call.

    The result is empty if `message` is not a literal. `pathname` is the source file that the log record names.
    """
    code = frame.f_code
    author = _authors.get(code.co_filename) or _find_author(code.co_filename)
    if author is not _DEPENDENCY:
        # The program may only pass a record on, perhaps from another process.
        is_passed_on = pathname is not code.co_filename and _find_author(str(pathname)) is _DEPENDENCY
        return "" if is_passed_on else None
    if type(message) is not str:
        return ""
    if message in list_literals(code):
        return message
    # Some dependencies, such as gunicorn, wrap their logger in a function that takes `*args`.
    if code.co_flags & _HAS_VARARGS and frame.f_back:
        code = frame.f_back.f_code
        if message in list_literals(code) and _find_author(code.co_filename) is _DEPENDENCY:
            return message
    return ""


def list_literals(code: CodeType) -> set[str]:
    known = _literals.get(id(code))
    if known is None:
        if len(_literals) >= _CACHE_SIZE:
            _literals.clear()
        # The cache holds the code object, so that no other object gets its id.
        known = _literals[id(code)] = {each for each in code.co_consts if type(each) is str}, code
    return known[0]


def _find_author(file: str) -> str:
    author = _authors.get(file)
    if author is None:
        if len(_authors) >= _CACHE_SIZE:
            _authors.clear()
        author = _authors[file] = _classify(file)
    return author


def _classify(file: str) -> str:
    if file.startswith(_THIS_LIBRARY):
        return _FORWARDER
    if not is_library(file):
        return _PROGRAM
    module = split_installed(file)[1].removeprefix(STANDARD_LIBRARY[-1]).removesuffix(".py")
    is_forwarder = any(f"{module}/".startswith(f"{name}/") for name in _FORWARDERS)
    return _FORWARDER if is_forwarder else _DEPENDENCY

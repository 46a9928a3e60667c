"""Recognises the program's coroutine functions without importing `inspect`, which would take 10 ms of every start."""

import functools
import sys

COROUTINE = 0x80  # inspect.CO_COROUTINE


def is_coroutine_function(function: object) -> bool:
    # `inspect` also knows functions that are only marked as coroutines, and a program needs it to mark them.
    if check := getattr(sys.modules.get("inspect"), "iscoroutinefunction", None):
        return check(function)
    while isinstance(function, functools.partial):
        function = function.func
    code = getattr(function, "__code__", None)
    return bool(code and code.co_flags & COROUTINE)

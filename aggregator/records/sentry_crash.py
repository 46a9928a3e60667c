"""Tells a native crash from an exception that nobody caught.

Each platform has its own names for crashes: SIGSEGV, EXC_BAD_ACCESS, 0xc0000005. So the way in which the SDK learned of
the crash decides. The name matters only if a runtime passes a crash on as an exception.
"""

import re

from aggregator.records.fields import Map, as_map, as_maps, as_text

PLATFORMS = ("native", "c", "cocoa", "objc", "swift")
_HANDLER = re.compile(
    r"signal|minidump|tombstone|crashpad|breakpad|native_?crash|\A(?:mach|seh|nsexception|cpp_?exception)\Z",
    re.IGNORECASE,
)
STOPS = {1: "SIGHUP", 2: "SIGINT", 15: "SIGTERM"}

# The runtime or the SDK raises these itself, and the processor has met no fault.
_ORDERLY = re.compile(r"panic|hang|\Aanr\Z", re.IGNORECASE)
_FAULT = re.compile(
    r"\A(?:(?:EXC|EXCEPTION|STATUS)_[A-Z]|SIG[A-Z]{3,6}\b|0x[cC]0[0-9a-fA-F]{6}\b)"
    r"|\b(?:AccessViolation|SEH|ExecutionEngine|StackOverflow)Exception\Z"
)


def is_native_crash(event: Map, exception: Map, has_ended: bool) -> bool:
    """`exception` may be empty. `has_ended`: the event says that the program has ended."""
    mechanism = as_map(exception.get("mechanism"))
    kind, name = as_text(mechanism.get("type")), as_text(exception.get("type"))
    meta = as_map(mechanism.get("meta"))
    signal = as_map(meta.get("signal"))
    is_stop = name in STOPS.values() or signal.get("number") in tuple(STOPS)
    if is_stop or _ORDERLY.search(kind) or name == "panic":
        return False
    is_unhandled = mechanism.get("handled") is False
    if signal or meta.get("mach_exception") or _HANDLER.search(kind):
        return has_ended or is_unhandled
    if event.get("platform") not in PLATFORMS:
        return has_ended and bool(_FAULT.search(name))
    has_crashed = any(thread.get("crashed") is True for thread in as_maps(event.get("threads")))
    return has_ended or (is_unhandled and (has_crashed or bool(_FAULT.search(name))))

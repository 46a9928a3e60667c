"""A fatal native crash is critical, whatever its platform calls it. The events are model-written."""

import pytest

from aggregator.records.sentry import read_event
from aggregator.records.severity import severity_of


def severity(platform, name, kind, level="fatal", handled=False, **more):
    mechanism = {"type": kind, "handled": handled, **more} if kind else None
    exception = {"type": name, "value": "it broke", "mechanism": mechanism}
    return severity_of(read_event({"platform": platform, "level": level, "exception": [exception]}))


@pytest.mark.parametrize(
    "crash",
    [
        ("native", "EXCEPTION_ACCESS_VIOLATION", "signalhandler"),
        ("native", "Unknown fault", ""),
        ("cocoa", "EXC_BAD_ACCESS", "mach"),
        ("cocoa", "NSRangeException", "nsexception"),
        ("cocoa", "WatchdogTermination", "watchdog_termination"),
        ("java", "Abort", "Tombstone"),
        ("javascript", "Renderer gone", "minidump", "error"),
        ("csharp", "System.AccessViolationException", "AppDomain.UnhandledException"),
        ("other", "STATUS_HEAP_CORRUPTION", "generic"),
    ],
)
def test_native_crash_is_critical(crash):
    assert severity(*crash) == "critical"


def test_signal_tells_a_crash_from_a_stop():
    assert severity("other", "Ended", "new", meta={"signal": {"number": 11}}) == "critical"
    assert severity("cocoa", "Ended", "signal", meta={"signal": {"number": 15}}) == "high"
    assert severity("other", "Ended", "new", meta={"signal": [], "mach_exception": 0}) == "high"


def test_other_failures_are_not_critical():
    assert severity("native", "panic", "panic") == "high"
    assert severity("csharp", "System.Exception", "AppDomain.UnhandledException") == "high"
    assert severity("cocoa", "App Hanging", "AppHang", "error") == "medium"
    assert severity("native", "ParseError", "", "error") == "medium"
    assert severity("cocoa", "NSRangeException", "nsexception", "error", handled=True) == "low"

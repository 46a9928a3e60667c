"""Report errors to the node of this machine. A worker needs `install()`; the rest loads when it is used.

Importing this package costs next to nothing and changes nothing: without `install()` (or a main function that runs
under `watch`) no hook is set, nothing is captured and nothing is sent.
"""

import sys

# type checkers know the bare name; importing typing would cost more than all of this file
TYPE_CHECKING = False
if TYPE_CHECKING:
    from aggregator.client.api import capture, flush, install, report, scope, statistics
    from aggregator.client.progress import expect_progress
    from aggregator.client.watch import watch

__version__ = "0.39.0"
__all__ = [
    "__version__",
    "capture",
    "expect_progress",
    "flush",
    "install",
    "report",
    "scope",
    "statistics",
    "watch",
]


def __getattr__(name: str) -> object:
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    # Temporal's sandbox has its own `sys.modules`, and would load a second library that has no client.
    outside = getattr(sys.modules, "orig", {})
    path = "aggregator.client." + {"watch": "watch", "expect_progress": "progress"}.get(name, "api")
    if hasattr(outside.get(path), name):
        module = outside[path]
    elif name == "watch":
        from aggregator.client import watch as module
    elif name == "expect_progress":
        from aggregator.client import progress as module
    else:
        from aggregator.client import api as module
    value: object = getattr(module, name)
    globals()[name] = value
    return value


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})

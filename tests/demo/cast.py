"""The bugs of the demo: in which program, on which nodes, and with what severity.

The programs themselves write down how often each bug really happens.
"""

import sys
from collections.abc import Mapping
from typing import NamedTuple

from tests.demo.planted import Secrets

# each stands for a machine; programs report to the node of their machine
NODES = ("alice", "bob", "carol")
THRESHOLD = {"critical": 1}  # occurrences from which an issue is due, as in the nodes' configuration
OTHERWISE = 3
STORM_PROCESSES = 2  # on each node
STORM_EACH = 2_000
EXEC = (sys.executable, "-m", "aggregator", "exec", "--service", "backup", "--")


class Bug(NamedTuple):
    name: str  # of the program and of its service
    type: str  # of the error
    severity: str
    how: str  # how the program reports it

    def is_due(self, happened: int) -> bool:
        return happened >= THRESHOLD.get(self.severity, OTHERWISE)


CHECKOUT = Bug("checkout", "PaymentError", "high", "with its cause")  # Both demos show its issue.
BUGS = (
    Bug("search", "MemoryError", "critical", "under watch()"),
    CHECKOUT,
    Bug("thumbnails", "ModuleNotFoundError", "high", "missing module"),
    Bug("pricing", "AssertionError", "high", "assertion"),
    Bug("backup", "backup.sh failed", "high", "shell script"),
    Bug("mailer", "DeliveryError", "medium", "in threads"),
    Bug("feed", "FeedError", "medium", "asyncio tasks"),
    Bug("disk", "Error", "medium", "line of JSON"),
    Bug("inventory", "StockError", "low", "by hand"),
    Bug("worker", "UpstreamError", "low", f"storm, {STORM_PROCESSES * len(NODES)} processes"),
    Bug("reports", "ReportError", "high", "rarely"),
    Bug("coupons", "CouponError", "high", "one node was dead"),
    Bug("invoices", "InvoiceError", "high", "no node ran"),
    Bug("greeting", "KeyError", "high", "only once"),
)

# An ordinary day: the nodes on which each program fails, one entry per failure. Most bugs become due only because the
# nodes add up their counts.
DAY: Mapping[str, tuple[str, ...]] = {
    "search": ("carol",),
    "checkout": NODES,
    "pricing": ("bob", "carol", "carol"),
    "backup": NODES,
    "mailer": ("alice",),
    "feed": ("bob",),
    "disk": (*NODES, "carol"),
    "inventory": ("alice", "carol"),
    "greeting": ("bob",),
    "closing": ("carol",),
    "reports": ("alice", "bob"),
}


class Program(NamedTuple):
    """One start of a program of the shop, on one node's machine."""

    name: str
    node: str
    arguments: tuple[str, ...]


def python(name: str, node: str, *arguments: str) -> Program:
    return Program(name, node, (sys.executable, f"{name}.py", *arguments))


def crashes(secrets: Secrets) -> list[Program]:
    """All failures of an ordinary day."""
    return [
        _failure(name, node, n, secrets)
        for name, nodes in DAY.items()
        for n, node in enumerate(nodes, 1)
    ]


def _failure(name: str, node: str, n: int, secrets: Secrets) -> Program:
    """The `n`th failure of a program: the same bug, with other numbers in its message."""
    if name == "backup":
        return Program(name, node, (*EXEC, "./backup.sh", "--password", secrets["BACKUP_PASSWORD"]))
    return python(name, node, f"{n}7")


def checkouts() -> list[Program]:
    """One bug that occurs once on each machine, so it reaches the threshold only in the sum of all nodes."""
    return [python("checkout", node, f"{n}7") for n, node in enumerate(NODES, 1)]


def storm() -> list[Program]:
    return [python("worker", node, str(STORM_EACH)) for node in NODES] * STORM_PROCESSES


def without_yaml() -> list[Program]:
    """The same worker on each machine. With `-S`, Python finds no installed package."""
    return [Program("thumbnails", node, (sys.executable, "-S", "thumbnails.py")) for node in NODES]

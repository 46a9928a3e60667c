"""Faults of GitHub while a whole fleet files, by the ids of the stand-in's switches.

FLT loses, fails or repeats requests. RTE limits them. STA changes the state of a repository or issue, and PRM the
permissions. PAG opens issues during a listing. The others are quirks that should change nothing.
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import Any

import trio

from aggregator.issues.task import OWN_LABEL
from tests.faults.scene import OFTEN, OLD, Scene
from tests.github.wire.switches import COUNTED, LAGS

Strike = Callable[[Scene], Awaitable[None]]
ISSUES, REFS, COMMITS, CLAIM = "/issues$", "/git/refs$", "/git/commits$", "/git/ref/"
GRAPHQL = "/graphql$"
LASTING = 8.0  # seconds after which a lasting fault ends, counted from its first hit
MEETING = 20.0  # seconds for the first hit: five ticks


@dataclass(frozen=True)
class Switch:
    """One setting of a switch."""

    method: str = ""
    path: str = ""
    options: dict[str, Any] = field(default_factory=dict[str, Any])


WRITES = [
    Switch("POST", COMMITS),
    Switch("POST", REFS),
    Switch("POST", ISSUES),
    Switch("PATCH", "/git/refs/"),
    Switch("POST", GRAPHQL),
]
READS = [Switch("GET", ISSUES), Switch("GET", CLAIM)]


def with_(switches: list[Switch], *options: dict[str, Any]) -> list[Switch]:
    """Combine each switch with each of these options."""
    return [
        replace(switch, options={**switch.options, **more}) for switch in switches for more in options
    ]


ONCE_OR_OFTEN = ({"times": 1}, {"times": 3}, {"times": OFTEN})
BROKEN = [{"status": status, "when": when} for status in (502, 503, 504) for when in ("before", "after")]
LIMITS = [{"status": status, "seconds": 2, "times": times} for status in (403, 429) for times in (1, 3)]
SECONDARY = [
    {"status": status, "retry_after": 2, "times": times} for status in (403, 429) for times in (1, 3)
]
LAG = ({"seconds": 3.0}, {"seconds": 3600.0})
ANYWHERE = [Switch()]

SWITCHES: dict[str, list[Switch]] = {
    "FLT-01": with_(WRITES, *ONCE_OR_OFTEN),
    "FLT-02": with_([*WRITES, *READS], *ONCE_OR_OFTEN),
    "FLT-03": with_([*WRITES, *READS], *BROKEN),
    "FLT-04": with_(ANYWHERE, *LAG),
    "FLT-05": with_(ANYWHERE, *LAG, {"seconds": 3600.0, "answer": "404"}),
    "FLT-06": with_(WRITES, {"answer": "first"}, {"answer": "second"}),
    "RTE-01": with_([*WRITES, *READS], *LIMITS),
    "RTE-02": with_([*WRITES, *READS], *SECONDARY),
    "RTE-03": with_(ANYWHERE, {"per_minute": 5}),
    "RTE-04": ANYWHERE,
    "STA-01": ANYWHERE,
    "STA-02": ANYWHERE,
    "STA-03": with_(ANYWHERE, {"name": "moved"}),
    "STA-04": ANYWHERE,
    "STA-05": ANYWHERE,
    "PRM-01": ANYWHERE,
    "PRM-02": ANYWHERE,
    "CPL-01": ANYWHERE,
    "PAG-01": with_([Switch("GET", ISSUES)], {"times": 10}),
    "TIM-01": ANYWHERE,
    "LOG-01": with_(ANYWHERE, {"seconds": 1}),
    "HOK-01": with_(ANYWHERE, {"fail": True}),
}
DOUBLES = {"FLT-06"}  # a proxy that repeats the request creates two issues; one is closed
# the issue is created nevertheless
HARMLESS = {"RTE-04", "STA-05", "PAG-01", "PRM-02", "CPL-01", "TIM-01", "LOG-01", "HOK-01"}
READ_WRONG = {"FLT-04", "FLT-05", "PAG-01", "TIM-01"}  # stale lists matter after a lost answer
PAGE = 100  # issues per page of a list


def at_github(identifier: str) -> Strike:
    """Use a random setting of the switch, from before the first bug of the round occurs until it has hit a request."""

    async def strike(scene: Scene) -> None:
        switch = scene.draw.choice(SWITCHES[identifier])
        set_switch(scene, identifier, switch)
        how = await outlast(scene, identifier)
        scene.notes.append(f"{switch.method} {switch.path} {switch.options} {how}".strip())

    return strike


def set_switch(scene: Scene, identifier: str, switch: Switch) -> None:
    """Set the switch, and the conditions under which it matters."""
    scene.fault(identifier, switch.method, switch.path, **switch.options)
    if identifier == "STA-05":
        for issue in scene.issues():
            scene.fault(identifier, number=issue["number"])
    if identifier in READ_WRONG:
        scene.fault("FLT-01", "POST", ISSUES)
    # a node reads it after it has lost a claim, or if it does not know that it won
    if switch.path == CLAIM:
        scene.fault("FLT-01", "POST", REFS)
    if switch.path == GRAPHQL:  # Only a takeover or a second attempt moves a claim with GraphQL.
        scene.fault("FLT-02", "POST", ISSUES)


async def outlast(scene: Scene, identifier: str) -> str:
    """Wait until the fault has hit, and return a description."""
    counted = identifier in COUNTED | LAGS
    how = await scene.hit(identifier, MEETING) or "NOT MET" if counted else "stands"
    if identifier in HARMLESS:
        await scene.filed()
    else:
        await scene.while_(0.0 if counted else LASTING / 2, LASTING)
    return how


async def fill_a_page(scene: Scene) -> None:
    """Create so many issues with our labels that the list has two pages."""

    def fill() -> None:
        for _ in range(PAGE + 1):
            scene.fleet.hub.issue(title=OLD, labels=[OWN_LABEL])

    await trio.to_thread.run_sync(fill)

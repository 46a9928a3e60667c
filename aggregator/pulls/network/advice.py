"""Tell the operator if the sandbox's network may have made a check fail. Programs rarely say so themselves."""

import re
from collections.abc import Sequence

from msgspec.structs import replace

from aggregator.base.servers import Server
from aggregator.base.text import code_span
from aggregator.pulls.fix import Checked

ENGINE_HAS_IGNORED_NODE = (
    "the engine has sent no request to the node, which holds its key: "
    "see docs/reference/agent.md#another-program"
)
_OWN_LOOPBACK = "the sandbox has its own localhost: to use a service on this machine, add localhost:PORT to pulls.hosts"
_CONNECTION_REFUSED = re.compile(r"(?i)connection refused|ECONNREFUSED")
_SHOWN = 2  # A reason has room for this many obstacles.


def describe_refusal(server: Server) -> str:
    if server.is_privileged:
        return f"the sandbox may not reach {server}: use this machine's host name, and add it to pulls.hosts"
    return f"the sandbox may not reach {server}: add it to pulls.hosts"


def add_obstacles(checked: Checked, obstacles: Sequence[str]) -> Checked:
    """`obstacles` has the sentences that the gateway has noted, such as refusals."""
    # Without changes, `output` is that of the engine, whose refused connection is usually the one to its model.
    output = checked.output_before if checked.cannot_run else checked.output if checked.changes else ""
    # The node never sees a connection to the sandbox's own loopback, so only the output can tell.
    if _CONNECTION_REFUSED.search(output):
        obstacles = [*obstacles, _OWN_LOOPBACK]
    obstacle = "; ".join(obstacles[:_SHOWN])
    if not obstacle:
        return checked
    if checked.cannot_run:  # This comes first, because a long reason is cut.
        return replace(checked, cannot_run=f"{obstacle}. Result of the check: {checked.cannot_run}")
    if not checked.passed_after:
        return replace(checked, obstacle=obstacle)
    if checked.comparison and checked.comparison.still_red:
        note = f"This may be why some tests fail with and without the change: {code_span(obstacle)}."
        return replace(checked, notes=(*checked.notes, note))
    return checked

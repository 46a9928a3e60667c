"""The JSON about broken machines."""

import msgspec


class FaultRow(msgspec.Struct, frozen=True, kw_only=True):
    """A fault that a machine has reported to the fleet."""

    error: str  # This is the name of the error about the machine.
    machine: str
    kind: str  # GPU fault, disk fault or full disk
    last_seen: str
    issue: int = 0  # It is 0 if the fault has no issue.
    url: str = ""  # of the issue
    muted: bool = False


class OwnFault(msgspec.Struct, frozen=True, kw_only=True):
    error: str
    kind: str
    since: str
    evidence: str  # This is the title of the error that showed the fault.


class MachineHealth(msgspec.Struct, frozen=True, kw_only=True):
    """The faults that this node has seen on its own machine, and that have not ended."""

    machine: str
    faults: list[OwnFault]
    cleared: list[OwnFault] = []  # `machines clear` has just ended these faults.

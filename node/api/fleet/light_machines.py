"""The light machines as a full node sees them. They send no presence, so none of them is online or offline."""

from collections.abc import Iterator

from aggregator.base.text import rfc3339
from aggregator.cluster.membership import NEVER
from aggregator.cluster.replica import Replica
from aggregator.state import machine_name
from aggregator.state.light import LightArchive, LightMachine
from node.api.schemas.fleet import LightRow, LightSummary

LATEST = 10  # machines in a brief list


def sum_up_light(archive: LightArchive) -> LightSummary:
    totals = archive.totals()
    return LightSummary(totals.machines, totals.with_errors, _time_of(totals.last_error), totals.lost)


def list_latest_light(replica: Replica) -> Iterator[LightRow]:
    """The latest error first."""
    return (_row_of(each, replica) for each in replica.state.light.latest(LATEST))


def list_all_light(replica: Replica) -> Iterator[LightRow]:
    """By peer id. It reads them from disk as it goes."""
    last = ""
    while machines := replica.state.light.after(last):
        last = machines[-1].peer
        yield from (_row_of(each, replica) for each in machines)


def _row_of(machine: LightMachine, replica: Replica) -> LightRow:
    return LightRow(
        peer=machine.peer,
        machine=machine.name or machine_name(replica.state, machine.peer),
        joined=rfc3339(machine.joined),
        invitation=machine.invitation.hex(),
        last_error=_time_of(machine.last_error),
        lost=machine.lost,
        banned=replica.light.counts_until(machine) < NEVER,
    )


def _time_of(moment: float) -> str:
    return rfc3339(moment) if moment else ""

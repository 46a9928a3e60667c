"""Measures the resources of the nodes every minute, and checks that they stay flat.

During a warm-up buffers, caches and the lookback fill. Afterwards memory must stay within the documented limit for
overload. After the load the numbers of descriptors, tasks and sessions must be as before.
"""

import statistics
from collections.abc import Iterable, Sequence
from typing import NamedTuple

import httpx
from prometheus_client.parser import text_string_to_metric_families

from tests.fleet.harness import DaemonProcess

MIB = 1024 * 1024
GROWTH_MIB = 48  # resident memory beyond the warm-up: the limit under overload
AIM_MIB = 24
# additional descriptors or tasks that an idle node may have, because streams of neighbours come and go
SPARE = 6
HEAD = "minute  rss MiB  fds  threads  tasks  conns  sessions   records/s  refused/s  loop ms  db MiB  wal MiB"


class Row(NamedTuple):
    """One node at one moment."""

    minute: float
    rss: float  # MiB
    fds: int
    threads: int
    tasks: int
    connections: int  # accepted since the start
    sessions: int  # in memory
    records: int
    refused: int
    ended: int  # conversations that the node closed because of their content or speed
    delay: float  # milliseconds: the longest delay of the event loop within the last minute
    database: float  # MiB
    wal: float  # MiB


async def links(node: DaemonProcess) -> int:
    """The number of linked neighbours of a node."""
    return int((await _values(node)).get("error_aggregator_links", 0))


async def _values(node: DaemonProcess) -> dict[str, float]:
    # The node keeps an idle connection for 5 s, so without the header each measurement would count the earlier ones.
    transport = httpx.AsyncHTTPTransport(uds=str(node.directory / "control.sock"), verify=False)
    async with httpx.AsyncClient(
        transport=transport, headers={"Connection": "close"}, base_url="http://node", timeout=30
    ) as http:
        return _sums((await http.get("/metrics")).text)


async def look(node: DaemonProcess, minute: float) -> Row:
    """Read the metrics of a node."""
    values = await _values(node)
    wal = node.database.with_name("state.db-wal")
    return Row(
        minute,
        values["process_resident_memory_bytes"] / MIB,
        int(values["process_open_fds"]),
        int(values["error_aggregator_threads"]),
        int(values["error_aggregator_tasks"]),
        int(values["error_aggregator_connections_total"]),
        int(values["error_aggregator_sessions"]),
        int(values["error_aggregator_records_total"]),
        int(values.get("error_aggregator_records_refused_total", 0)),
        int(values["error_aggregator_connections_ended_total"]),
        values["error_aggregator_loop_delay_seconds"] * 1000,
        node.database.stat().st_size / MIB,
        wal.stat().st_size / MIB if wal.exists() else 0.0,
    )


def _sums(text: str) -> dict[str, float]:
    """The sum of each metric over its labels."""
    sums: dict[str, float] = {}
    for family in text_string_to_metric_families(text):
        for sample in family.samples:
            sums[sample.name] = sums.get(sample.name, 0.0) + sample.value
    return sums


def line(row: Row, before: Row | None) -> str:
    """A row of the table, with rates since the previous row."""
    seconds = (row.minute - before.minute) * 60 if before else 0.0
    rates = (
        ((row.records - before.records) / seconds, (row.refused - before.refused) / seconds)
        if before and seconds
        else (0.0, 0.0)
    )
    connections = row.connections - (before.connections if before else 0)
    return (
        f"{row.minute:6.1f}  {row.rss:7.1f}  {row.fds:3d}  {row.threads:7d}  {row.tasks:5d}  {connections:5d}  "
        f"{row.sessions:8d}  {rates[0]:10.1f}  {rates[1]:9.1f}  {row.delay:7.1f}  {row.database:6.2f}  {row.wal:7.2f}"
    )


def judge(name: str, before: Row, under: Sequence[Row], rest: Row, warm: float) -> list[str]:
    """Return the problems; empty: all values are flat. `before` and `rest`: without load; `warm`: minutes."""
    wrong: list[str] = []
    warmed = [row for row in under if row.minute >= warm]
    if growth(warmed) > GROWTH_MIB:
        wrong.append(
            f"{name}: memory grew by {growth(warmed):.1f} MiB after minute {warm:.0f}: at most {GROWTH_MIB}"
        )
    for what in ("fds", "tasks"):
        was, now = getattr(before, what), getattr(rest, what)
        if now > was + SPARE:
            wrong.append(f"{name}: {now} {what} at rest, {was} before the load")
    if rest.sessions:
        wrong.append(f"{name}: {rest.sessions} sessions are held in memory at rest")
    return wrong


def growth(rows: Sequence[Row]) -> float:
    """The increase from the first to the highest value, in MiB."""
    return max((row.rss for row in rows), default=0.0) - rows[0].rss if rows else 0.0


def trend(rows: Sequence[Row]) -> float:
    """The difference between the medians of the last and the first quarter, in MiB."""
    quarter = max(len(rows) // 4, 1)
    return _middle(rows[-quarter:]) - _middle(rows[:quarter]) if rows else 0.0


def _middle(rows: Iterable[Row]) -> float:
    return statistics.median(row.rss for row in rows)

"""Metrics for Prometheus, on the control socket and on a loopback port if one is configured."""

import contextlib
import gc
import os
import socket
from pathlib import Path

import httpx
import pytest
import trio
import trio.testing
from prometheus_client.parser import text_string_to_metric_families

from node.api.metrics import METRICS, PORT_CONNECTIONS, PREFIX, Families, Metrics
from node.clock import LoopDelay
from node.http_server import SECONDS
from node.ingest.sockets import SocketError, bind_loopback
from tests.integration.api.test_control import serving
from tests.integration.view import NOW, some_view


def read(text: str) -> dict[tuple[str, tuple[tuple[str, str], ...]], float]:
    """Values by name and labels."""
    families = text_string_to_metric_families(text)
    return {(s.name, tuple(s.labels.items())): s.value for family in families for s in family.samples}


def test_every_metric_can_be_exported_with_its_labels() -> None:
    families = Families()
    for name, kind in METRICS.items():
        families.add(name, 1, *("x" for _ in kind.labels))
    names = {name for name, _ in read(families.text().decode())}
    for name, kind in METRICS.items():
        assert PREFIX + name + ("_total" if kind.kind == "counter" else "") in names
    assert "process_resident_memory_bytes" in names


async def test_control_socket_exports_metrics(tmp_path: Path) -> None:
    view = some_view(tmp_path)
    view.losses.add("shop", "count", 2, NOW)
    view.losses.add("shop", "dropped", 7, NOW)
    async with serving(view, tmp_path / "c.sock") as client:
        transport = httpx.AsyncHTTPTransport(uds=str(client.socket), verify=False)
        async with httpx.AsyncClient(transport=transport, base_url="http://node") as http:
            answer = await http.get("/metrics")
    assert answer.headers["content-type"].startswith("text/plain; version=0.0.4")
    values = read(answer.text)
    assert values[f"{PREFIX}records_total", ()] == 5
    assert values[f"{PREFIX}records_refused_total", (("reason", "count"), ("service", "shop"))] == 2
    assert values[f"{PREFIX}errors_dropped_total", (("service", "shop"),)] == 7
    assert values[f"{PREFIX}errors", ()] == 4


@pytest.mark.long
async def test_tcp_port_exports_metrics_but_accepts_no_changes(tmp_path: Path) -> None:
    view = some_view(tmp_path)
    for host in ("127.0.0.1", "localhost"):
        with bind_loopback(f"{host}:0") as bound:
            async with trio.open_nursery() as nursery:
                await nursery.start(Metrics(view.services).serve, bound)
                url = f"http://{host}:{bound.getsockname()[1]}"
                async with httpx.AsyncClient(base_url=url, trust_env=False) as http:
                    assert "error_aggregator_records_total 5.0" in (await http.get("/metrics")).text
                    assert (await http.get("/v1/status")).status_code == 404
                    assert (await http.post("/v1/reload")).status_code == 404
                nursery.cancel_scope.cancel()


@pytest.mark.long
async def test_silent_clients_of_the_port_take_few_descriptors_and_delay_nobody(
    tmp_path: Path, mock_clock: trio.testing.MockClock
) -> None:
    mock_clock.rate = 1  # a user rests after slow work
    with bind_loopback("127.0.0.1:0") as bound, contextlib.ExitStack() as clients:
        address = bound.getsockname()
        silent = [clients.enter_context(socket.create_connection(address)) for _ in range(50)]
        gc.collect()  # Otherwise, files of earlier tests could close between the two counts.
        before = len(os.listdir("/proc/self/fd"))
        async with trio.open_nursery() as nursery:
            await nursery.start(Metrics(some_view(tmp_path).services).serve, bound)
            await trio.testing.wait_all_tasks_blocked(0.01)
            assert len(os.listdir("/proc/self/fd")) - before == PORT_CONNECTIONS
            async with httpx.AsyncClient(trust_env=False) as http:
                assert (await http.get(f"http://127.0.0.1:{address[1]}/metrics")).status_code == 200
            mock_clock.jump(SECONDS)
            await trio.testing.wait_all_tasks_blocked(0.01)
            assert all(each.recv(1) == b"" for each in silent)
            nursery.cancel_scope.cancel()


def test_port_in_use_is_reported_with_its_setting() -> None:
    with bind_loopback("127.0.0.1:0") as bound:
        port = bound.getsockname()[1]
        with pytest.raises(SocketError, match=f"control.metrics: cannot listen on 127.0.0.1:{port}"):
            bind_loopback(f"127.0.0.1:{port}")
    with pytest.raises(SocketError, match="99999"):
        bind_loopback("127.0.0.1:99999")


async def test_the_longest_delay_of_the_loop_is_shown_for_a_minute(nursery: trio.Nursery) -> None:
    now = 0.0
    loop = LoopDelay(lambda: now)
    nursery.start_soon(loop.run)
    await trio.testing.wait_all_tasks_blocked()
    assert loop.worst == 0.0
    for seconds in (3.0, 0.5):
        now += seconds  # This task computes for so long.
        await trio.lowlevel.checkpoint()
    assert loop.worst == 3.0
    now += 61
    assert loop.worst == 0.0


def test_waiting_is_no_delay_of_the_loop_unless_it_ends_late() -> None:
    loop = LoopDelay(iter([0.0, 5.0, 5.0, 5.0, 12.5, 12.5]).__next__)
    for expected in (0.0, 2.5):
        loop.before_io_wait(5.0)
        loop.after_io_wait(5.0)
        assert loop.worst == expected

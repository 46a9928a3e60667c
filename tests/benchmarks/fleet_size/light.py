"""Measures one real light node: bytes to join, memory and idle CPU.

A relay counts the TCP payload in both directions, from `aggregator join` until the full node lists the machine.
The node delivers one error, and then idles for two minutes. `--idle-seconds 1800` includes the calls of an idle
node.
"""

import select
import socket
import socketserver
import threading
import time
from collections.abc import Generator, Iterator
from contextlib import contextmanager, suppress

from tests.benchmarks.cpu import cpu
from tests.benchmarks.fleet_size.measured import Figure, MeasuredNode
from tests.fleet.founding import HOST

JOIN_KB, MEMORY_MIB, IDLE_PERCENT = 100, 55, 0.1  # the goals


def measure_light(label: str, full: MeasuredNode, light: MeasuredNode, idle: float) -> Iterator[Figure]:
    """`full` has a fleet, but does not run yet. `idle`: seconds of that measurement."""
    with count_traffic(full.port) as (port, chunks):
        full.start()
        full.wait_until(lambda: full.control.status().settled, "settle", 1)
        light.run(
            "join",
            given=full.run("invite", "--light", "--allow-loopback", "--address", f"{HOST}:{port}"),
        )
        light.start()
        light.wait_until(lambda: full.control.light_summary().machines == 1, "call")
        light.wait_idle()
        joining = sum(chunks)
        yield Figure(f"light node, {label}: traffic to join", joining / 1000, "KB", JOIN_KB)
        light.run("report", "--service", "worker", "the first error")
        light.wait_until(lambda: full.control.light_summary().with_errors == 1, "deliver its error")
        light.wait_idle()
        assert sum(chunks) > joining, "the light node has found a way around the relay"
        yield Figure(
            f"light node, {label}: traffic for a new error", (sum(chunks) - joining) / 1000, "KB"
        )
        before = cpu(light)
        time.sleep(idle)
        yield Figure(
            f"light node, {label}: idle CPU", 100 * (cpu(light) - before) / idle, "%", IDLE_PERCENT
        )
        yield Figure(f"light node, {label}: memory", light.memory(), "MiB", MEMORY_MIB)
        light.run("status")
        yield Figure(f"light node, {label}: memory after status", light.memory(), "MiB")
        light.kill()
        full.kill()


@contextmanager
def count_traffic(target: int) -> Generator[tuple[int, list[int]]]:
    """A relay to the port `target`. Yields its own port, and the sizes of all that passes in either direction."""
    chunks: list[int] = []

    class Relay(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with suppress(OSError), socket.create_connection((HOST, target)) as onward:
                other = {self.request: onward, onward: self.request}
                while True:
                    source = select.select(list(other), [], [])[0][0]
                    if not (data := source.recv(65_536)):
                        return
                    chunks.append(len(data))
                    other[source].sendall(data)

    with socketserver.ThreadingTCPServer((HOST, 0), Relay) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_address[1], chunks
        finally:
            server.shutdown()

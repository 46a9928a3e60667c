"""What the events of a real Sentry SDK cost at the port, and how many of a burst the SDKs drop.

The reference is this file as a program: it only receives, decompresses and decodes each request.
"""

import re
import socket
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from statistics import mean

import brotli
import msgspec
import trio

from node.ingest.sentry import hash_key
from tests.benchmarks.cpu import count_stored, cpu, cpu_at_rest, cpu_when_stored
from tests.benchmarks.occurrences import OFF
from tests.fleet.founding import HOST, reserve
from tests.fleet.harness import PATIENCE, ROOT, DaemonProcess, environment_in

KEY = "5" * 32
PROCESSES = 8
WARM_UP = 2_400  # events; the first 100 of each error are kept as occurrences
BATCH, BATCHES = 50, 4  # The events of one batch fit into the queue of occurrences.


async def decode_request(kept, stream):
    data = b""
    async for piece in stream:
        data += piece
        head, end, body = data.partition(b"\r\n\r\n")
        if end and len(body) >= int(re.search(rb"(?i)content-length: (\d+)", head)[1]):
            items = msgspec.json.Decoder().decode_lines(brotli.decompress(body))
            if kept and items[1]["type"] == "event":
                Path(kept, items[0]["event_id"]).write_bytes(data)  # noqa: ASYNC240 - not measured
            await stream.send_all(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
            return


async def serve_reference(kept):
    (listener,) = await trio.open_tcp_listeners(0, host=HOST)
    print(listener.socket.getsockname()[1], flush=True)
    await trio.serve_listeners(partial(decode_request, kept), [listener])


@contextmanager
def reference(kept=""):
    """Its process and port. It saves each request in the folder `kept`."""
    with subprocess.Popen(
        [sys.executable, "-m", __name__, kept], cwd=ROOT, stdout=subprocess.PIPE
    ) as process:
        try:
            yield process, int(process.stdout.readline())
        finally:
            process.kill()


@contextmanager
def node_with_port(settings=""):
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        port = reserve(stack)
        settings += f'[sentry]\nlisten = "{HOST}:{port}"\nkey_hash = "{hash_key(KEY)}"\n'
        with DaemonProcess(Path(folder), settings) as node:
            cpu_at_rest(node)  # the port opens after the socket
            yield node, port


def run_shops(port, events):
    command = [sys.executable, "-m", "tests.benchmarks.sdk_shop", f"http://{KEY}@{HOST}:{port}/1"]
    with tempfile.TemporaryDirectory() as home, ThreadPoolExecutor(PROCESSES) as pool:
        run = partial(subprocess.run, cwd=ROOT, env=environment_in(Path(home)), check=True)
        list(pool.map(run, ([*command, str(events // PROCESSES), str(n)] for n in range(PROCESSES))))


def record_requests(count):
    with tempfile.TemporaryDirectory() as folder, reference(folder) as (_, port):
        run_shops(port, WARM_UP + count)
        return [each.read_bytes() for each in Path(folder).iterdir()]


def post_all(port, requests):
    def post(request):
        with socket.create_connection((HOST, port), PATIENCE) as link:
            link.sendall(request)
            assert b" 200 " in link.recv(4_096)

    with ThreadPoolExecutor(PROCESSES) as pool:
        list(pool.map(post, requests))


def replay(server, port, requests, read_cpu=cpu_at_rest):
    """Microseconds of the server's CPU time for one request after the warm-up."""
    post_all(port, requests[:WARM_UP])
    began = read_cpu(server)
    post_all(port, requests[WARM_UP:])
    return (read_cpu(server) - began) / (len(requests) - WARM_UP) * 1e6


def cost_of_first_events(requests, is_storing):
    """Microseconds of CPU time for one event while the node would store each of them. One batch is the warm-up."""
    spent = []
    with node_with_port("" if is_storing else OFF) as (node, port):
        for start in range(0, BATCHES * BATCH, BATCH):
            began = cpu(node)
            post_all(port, requests[start : start + BATCH])
            spent.append(cpu_when_stored(node) - began)
        if is_storing:
            assert count_stored(node) == BATCHES * BATCH, "the node has not stored every occurrence"
    return mean(spent[1:]) / BATCH * 1e6


def compare_costs(requests, settings=""):
    """Those of the node and of the reference."""
    with node_with_port(settings) as (node, port), reference() as least:
        costs = replay(node, port, requests, cpu_when_stored), replay(*least, requests)
        assert sum(node.counts().values()) == len(requests), "the counts are not exact"
    return costs


def count_burst(events):
    """How many arrive while all processes fail as fast as they can. The node stops as soon as they end."""
    with node_with_port() as (node, port):
        run_shops(port, events)
        node.stop()
        return sum(node.counts().values())


if __name__ == "__main__":
    trio.run(serve_reference, sys.argv[1])

"""Runs the programs in `shop` with the library's defaults, and gives them work."""

import shutil
import socket
import subprocess
import sys
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path

from tests.fleet.harness import PATIENCE, environment_in

SERVICES = ("api", "worker")
COMMITS = ("4be1c07d92a35f68e0b7d41c9a2f5e8306d1b7ac", "9f3a6d2e71c04b85a9e3f60d27c8b14e5a70d3c9")
SHOPS = ("ch", "uk", "ch", "ch", "us", "ch", "li")


@contextmanager
def _run_program(node, service, commit, arguments, **options):
    """Deploys the programs to the node's directory, and runs one until the block ends."""
    directory = node.directory / "shop"
    if not directory.exists():
        shutil.copytree(Path(__file__).with_name("shop"), directory)
    environment = environment_in(node.directory) | {
        "AGGREGATOR_SOCKET": str(node.socket),
        "AGGREGATOR_SPOOL": str(node.spool),
        "AGGREGATOR_HOST": node.name,
        "AGGREGATOR_SERVICE": service,
        "AGGREGATOR_RELEASE": commit,
        "AGGREGATOR_ENVIRONMENT": "production",
    }
    command = [sys.executable, *arguments]
    with (directory / f"{service}.log").open("a") as log:
        process = subprocess.Popen(
            command, cwd=directory, env=environment, stdout=log, stderr=log, **options
        )
    with process:
        try:
            yield process
        finally:
            process.terminate()
            process.wait(PATIENCE)


@contextmanager
def run_api(node, commit):
    """Yields the address at once, because requests wait in the socket's queue while uvicorn starts."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = listener.getsockname()
        arguments = ["-m", "uvicorn", "api:app", "--fd", str(listener.fileno())]
        with _run_program(node, "api", commit, arguments, pass_fds=[listener.fileno()]):
            listener.close()
            yield address


def run_worker(node, commit):
    """The worker runs under `aggregator exec`, because it cannot report its own segfault."""
    arguments = ["-m", "aggregator", "exec", "--", sys.executable, "worker.py"]
    return _run_program(node, "worker", commit, arguments, stdin=subprocess.PIPE, bufsize=0)


def send_job(worker, job, order):
    worker.stdin.write(f"{job} {order}\n".encode())


def place_order(address, worker, order):
    for path in (
        f"/carts/{order}/total?shop={SHOPS[order % len(SHOPS)]}",
        f"/orders/{order}/delivery?ordered=2026-11-{26 + order % 5}",
    ):
        with closing(HTTPConnection(*address, timeout=PATIENCE)) as connection:
            connection.request("GET", path)
            connection.getresponse().read()
    send_job(worker, "invoice", order)

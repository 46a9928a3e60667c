"""A real node has the metrics of f80939c, and obeys its `node.service_default` and paths of sockets."""

import socket
import subprocess
import sys
import time

import httpx
import pytest

from node.cli.command import Cli
from node.cli.fleet.init import is_running
from tests.integration.run_cli import Home

PATIENCE = 120  # seconds


def wait_until(condition):
    end = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.05)


def read_metrics(http):
    lines = http.get("/metrics").text.splitlines()
    pairs = (line.rsplit(" ", 1) for line in lines if not line.startswith("#"))
    return {name.removeprefix("error_aggregator_"): float(value) for name, value in pairs}


@pytest.mark.long
def test_datagram_is_counted_under_the_old_names(tmp_path):
    home, control, datagrams = Home(tmp_path), tmp_path / "c", tmp_path / "d"
    home.config.write_text(f"""
        node.service_default = "cron"
        control.socket = "{control}"
        ingest = {{ datagram_socket = "{datagrams}", spool = ["{tmp_path}/spool"] }}
    """)
    command = [sys.executable, "-m", "node", "--config", home.config]
    transport = httpx.HTTPTransport(uds=str(control), verify=False)
    with (
        subprocess.Popen(command, env=home.environment()) as node,
        httpx.Client(transport=transport, base_url="http://node", timeout=PATIENCE) as http,
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender,
    ):
        try:
            wait_until(lambda: is_running(Cli(socket=control)) and datagrams.exists())
            sender.sendto(b'{"message": "disk full"}', str(datagrams))
            wait_until(lambda: read_metrics(http)["batches_total"])
            found, (error,) = read_metrics(http), http.get("/v1/errors").json()
        finally:
            node.kill()
    assert error["services"] == {"cron": 1}
    for name in ("datagrams_total", "signatures", "roots", "pages", "settled"):
        assert found[name] == 1, name
    assert found["commits_total"] >= 1
    assert found["copied"] == found["github_waiting_seconds"] == 0

"""Containers and hosted programs report at `sentry.remote_listen`, perhaps with the key of their image."""

import json
import os
import subprocess
import sys
from contextlib import AsyncExitStack, suppress

import pytest
import trio

from node.ingest.sentry import READ_AT_ONCE, hash_key
from tests.faults.lab import unshare, why_no_rooms
from tests.fleet.harness import DaemonProcess
from tests.integration.kit import PATIENCE
from tests.integration.sdk_port import sdk_receiver

EVENT = {"message": "no flour"}
IMAGE_KEY = "7" * 32
# The node has a network of its own. This runs in a second one, and lays a cable to the first.
CONTAINER = """
ip link add inner type veth peer name outer netns {pid} && ip address add 192.0.2.2/24 dev inner &&
ip link set inner up && nsenter -t {pid} -n sh -c 'ip address add 192.0.2.1/24 dev outer && ip link set outer up' &&
exec "$@"
"""
PROGRAM = f"""
import socket, time, sentry_sdk
while socket.socket().connect_ex(("192.0.2.1", 9465)):
    time.sleep(0.1)
sentry_sdk.init("http://{IMAGE_KEY}@192.0.2.1:9465/1", shutdown_timeout=60)
sentry_sdk.capture_exception(KeyError("flour"))
"""


@pytest.mark.long
async def test_node_accepts_the_key_of_its_image_beside_its_own(tmp_path):
    async with sdk_receiver(tmp_path) as (_, http, key, receiver):
        for key_hash, expected in ((hash_key(IMAGE_KEY), [200, 200, 403]), ("", [200, 403, 403])):
            receiver.accept_key(key_hash)
            paths = [f"/api/1/store/?sentry_key={each}" for each in (key, IMAGE_KEY, key_hash)]
            assert [(await http.post(each, json=EVENT)).status_code for each in paths] == expected


async def test_callers_without_a_key_take_neither_places_nor_connections_of_the_others(tmp_path):
    most = 2 * READ_AT_ONCE
    async with (
        sdk_receiver(tmp_path, is_remote=True, most=most) as (node, http, key, _),
        AsyncExitStack() as stack,
    ):

        async def begin(path):
            stream = await stack.enter_async_context(
                await trio.open_tcp_stream("127.0.0.1", http.base_url.port)
            )
            head = f"POST {path} HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 23\r\n\r\n"
            await stream.send_all(head.encode())
            return stream

        oldest = await begin(f"/api/1/store/?sentry_key={key}")
        assert b" 100 " in await oldest.receive_some()
        for _ in range(READ_AT_ONCE):
            assert b" 100 " in await (await begin("/api/1/envelope/")).receive_some()
        assert (await http.post(f"/api/1/store/?sentry_key={key}", json=EVENT)).status_code == 200
        for _ in range(most):
            with suppress(trio.BrokenResourceError):
                await begin("/api/1/envelope/")
        await oldest.send_all(json.dumps(EVENT).encode())
        assert b" 200 " in await oldest.receive_some()
        assert node.counts() == {"Error: no flour": 2}


@pytest.mark.long
def test_real_sdk_reports_from_another_network_whose_bridge_comes_late(tmp_path):
    if reason := why_no_rooms():
        pytest.skip(reason)
    node = DaemonProcess(
        tmp_path, f'[sentry]\nremote_listen = "192.0.2.1:9465"\nkey_hash = "{hash_key(IMAGE_KEY)}"\n'
    )
    node.within = unshare()
    with node:
        as_root = (
            () if os.geteuid() == 0 else ("nsenter", "-t", str(node.pid), "-U", "--preserve-credentials")
        )
        inside = ("unshare", "--net", "sh", "-c", CONTAINER.format(pid=node.pid), "sh")
        path = {"PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin"}
        subprocess.run(
            [*as_root, *inside, sys.executable, "-c", PROGRAM], env=path, check=True, timeout=PATIENCE
        )
        assert list(node.counts().values()) == [1]

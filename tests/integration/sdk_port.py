"""The port for SDKs on a running ingest service."""

from contextlib import asynccontextmanager

import httpx
import trio

from node.http_server import HttpServer
from node.ingest.otlp import SdkReceiver
from node.ingest.request_journal import Journal
from node.ingest.sentry import load_key
from node.ingest.sockets import bind_loopback
from tests.integration.kit import PATIENCE, ingesting


@asynccontextmanager
async def sdk_port(folder):
    """The node, an HTTP client, and the key."""
    async with sdk_receiver(folder) as parts:
        yield parts[:3]


def journal_in(folder, peer="alice"):
    (folder / "memory").mkdir(exist_ok=True)
    return Journal([folder / "memory"], peer, folder)


@asynccontextmanager
async def sdk_receiver(folder, **options):
    """The same with the receiver. `options` are for its server."""
    async with ingesting(folder) as node, trio.open_nursery() as nursery:
        receiver = SdkReceiver(
            node.ingest.batcher, node.places.directory, b"salt", node.ingest.failed_runs
        )
        receiver.load_key()
        bound = bind_loopback("127.0.0.1:0")
        url = f"http://127.0.0.1:{bound.getsockname()[1]}"
        await nursery.start(HttpServer(receiver.answer, **options).run, bound)
        async with httpx.AsyncClient(
            base_url=url, trust_env=False, verify=False, timeout=PATIENCE
        ) as http:
            yield node, http, load_key(node.places.directory), receiver
        nursery.cancel_scope.cancel()

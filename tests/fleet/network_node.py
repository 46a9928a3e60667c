"""A process that contains only a network. `network_process.py` controls it over standard input.

Run as `python -m tests.fleet.network_node <options as JSON>`. Each input line is a command, each output line an event.
"""

import hashlib
import json
import logging
import sys
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import structlog
import trio

from node.cluster.network import Network, NetworkSettings


def say(**event: object) -> None:
    print(json.dumps(event), flush=True)


async def tell_messages(network: Network) -> None:
    async for origin, data in network.messages:
        say(message=data.decode(), origin=origin)


async def tell_links(network: Network, stall_on_link: float) -> None:
    known: list[str] = []
    while True:
        links = [link.peer_id for link in network.peers()]
        if links and stall_on_link:
            time.sleep(stall_on_link)  # noqa: ASYNC251 - the fault: an event loop that stands still
            stall_on_link = 0.0
        if links != known:
            say(links=links)
        known = links
        await trio.sleep(0.02)


async def commands() -> AsyncIterator[dict[str, Any]]:
    lines = trio.wrap_file(sys.stdin)
    while line := await lines.readline():
        yield json.loads(line)


async def obey(network: Network) -> None:
    async for command in commands():
        for number in range(command.get("publish", 0)):
            await network.publish(f"{command['prefix']} {number}".encode())
        say(done=command)


async def main(options: dict[str, Any]) -> None:
    name, directory, stall = (
        options.pop("name"),
        options.pop("directory"),
        options.pop("stall_on_link", 0.0),
    )
    listen, seeds = tuple(options.pop("listen")), tuple(options.pop("seeds"))
    settings = NetworkSettings(psk="5e" * 32, listen=listen, seeds=seeds, **options)
    key = hashlib.sha256(name.encode()).digest()
    book = Path(directory) / f"{name}.json"
    network = Network(settings, key, book)
    async with trio.open_nursery() as nursery:
        await nursery.start(network.run)
        say(addresses=network.addresses, peer_id=network.peer_id)
        nursery.start_soon(tell_messages, network)
        nursery.start_soon(tell_links, network, stall)
        await obey(network)
        nursery.cancel_scope.cancel()


if __name__ == "__main__":
    # stdout is for events
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))
    trio.run(main, json.loads(sys.argv[1]))

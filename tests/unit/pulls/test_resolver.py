"""The sandbox's connections share their DNS lookups."""

import socket

import trio

from node.sandbox.network.resolver import Resolver


async def test_burst_of_connections_needs_one_lookup_whose_answer_survives_a_failure(
    monkeypatch, mock_clock
):
    answers, asked = [None, "192.0.2.1", None, "192.0.2.2"], []

    def look_up(host, *_, **__):
        asked.append(host)
        if address := answers.pop(0):
            return [(0, 0, 0, "", (address, 0))]
        raise socket.gaierror

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    resolver = Resolver()
    assert await resolver.resolve("mirror.test") == []
    mock_clock.jump(5)
    async with trio.open_nursery() as nursery:
        for _ in range(50):
            nursery.start_soon(resolver.resolve, "mirror.test")
    assert len(asked) == 2
    mock_clock.jump(60)
    assert await resolver.resolve("mirror.test") == ["192.0.2.1"]
    mock_clock.jump(5)
    assert await resolver.resolve("mirror.test") == ["192.0.2.2"]

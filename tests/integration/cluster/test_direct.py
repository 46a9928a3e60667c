"""Requests reach a member that is no neighbour, and reach it once."""

from functools import partial
from types import SimpleNamespace

import pytest

from node.cluster import NetworkError
from node.cluster.direct import Direct

LINKS = {"a": "xbc", "x": "a", "b": "acd", "c": "abd", "d": "bce", "e": "df", "f": "e"}


async def test_request_passes_up_to_two_other_members():
    nodes, delivered = {}, []

    async def request(sender, peer, _protocol, data, _deadline):
        assert peer in LINKS[sender]
        return await nodes[peer].handle(sender, data)

    async def greet(name, word):
        delivered.append(name)
        return f"{word} from {name}"

    for name, links in LINKS.items():
        nodes[name] = Direct(name, SimpleNamespace(request=partial(request, name)), partial(list, links))
        nodes[name].serve("greet", str, partial(greet, name))
    for name in "bdee":
        assert await nodes["a"].ask(name, "greet", "hello", str, 60) == f"hello from {name}"
    with pytest.raises(NetworkError, match="no answer"):
        await nodes["a"].ask("f", "greet", "hello", str, 60)
    assert delivered == list("bdee")

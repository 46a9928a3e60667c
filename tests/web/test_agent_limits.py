"""The limits of `/mcp`, without a node."""

from pathlib import Path

import httpx
from mcp.server.mcpserver import MCPServer

from node.api.client import Client
from node.web.access import Access
from node.web.agents import Agents
from node.web.app import web_application

ACCESS = Access(bytes(32), "http://127.0.0.1:7780")
PING = {"jsonrpc": "2.0", "id": 1, "method": "ping"}


def connect(make_server):
    application = web_application(Client(Path("none.sock")), ACCESS, Agents(ACCESS, make_server))
    return httpx.AsyncClient(transport=httpx.ASGITransport(application), base_url=ACCESS.origin)


def post(client, role, body=PING):
    token = ACCESS.agent_token(role) if role else "0" * 32
    headers = {"authorization": f"Bearer {token}", "accept": "application/json"}
    return client.post("/mcp", json=body, headers=headers)


async def test_library_is_loaded_once_by_the_first_request_with_a_token_and_requests_are_small():
    loaded = []
    async with connect(lambda may_change: loaded.append(may_change) or MCPServer("test")) as client:
        assert ((await post(client, None)).status_code, loaded) == (401, [])
        assert (await post(client, "read")).json()["result"] == {}
        assert (await post(client, "read", PING | {"text": "a" * 600_000})).status_code == 413
        assert loaded == [False]


async def test_missing_extra_is_named_and_each_token_has_its_own_rate(mock_clock):
    def fail(_may_change):
        raise ModuleNotFoundError("mcp")

    async with connect(fail) as client:
        answers = [await post(client, "read") for _ in range(301)]
        assert [each.status_code for each in answers] == [501] * 300 + [429]
        assert "the extra [mcp]" in answers[0].json()["error"]["message"]
        assert answers[-1].headers["retry-after"] == "60"
        assert (await post(client, "write")).status_code == 501
        mock_clock.jump(60)
        assert (await post(client, "read")).status_code == 501

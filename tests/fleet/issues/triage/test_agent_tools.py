"""A coding agent reads errors, checks a release, and resolves or mutes errors, on a real node."""

import json
import sys
import time
from contextlib import asynccontextmanager
from types import SimpleNamespace

import httpx
import httpx2
import pytest
from mcp import Client as Agent
from mcp import StdioServerParameters
from mcp.client.streamable_http import streamable_http_client
from mcp.server.mcpserver.exceptions import ToolError

from node.cli.command import Cli
from node.cli.errors.mcp import CHANGING_TOOLS, TOOLS, Tools
from tests import forked
from tests.fleet.filing_node import BY_HAND
from tests.fleet.harness import PATIENCE
from tests.fleet.shop import eventually
from tests.sender import error
from tests.web.month import outage
from tests.web.stage import command, web_process

pytestmark = pytest.mark.long

KEY = "Zk3Jd8Qp0LmN7vXy2TbR5sWc9HgA4eUf"
PROGRAM = f"""
import json, sys, aggregator
aggregator.install("shop", sys.argv[1], "production")
PARTNER = "outside the function"
def total(order):
    coupon = order.get("voucher", sys.argv[2])
    key = "{KEY}"
    return json.loads(coupon)
total({{}})
"""
PING = {"jsonrpc": "2.0", "id": 1, "method": "ping"}


def unwrap(answer):
    return "\n".join(answer.splitlines()[2:-1])


def tools_of(node):
    return Tools(Cli(node.config, environment=node.environment))


def name_of(node, number):
    return node.error(f"Error{number}")["signature"]


@asynccontextmanager
async def connect(printed, token, mode="auto"):
    url, headers = printed["address"].partition("?")[0] + "mcp", {"Authorization": f"Bearer {token}"}
    async with (
        httpx2.AsyncClient(headers=headers, timeout=PATIENCE, trust_env=False) as link,
        Agent(streamable_http_client(url, http_client=link), mode=mode) as agent,
    ):
        yield agent


async def test_agent_on_another_computer_takes_an_error_from_the_search_to_its_closed_issue(
    start, shop, tmp_path
):
    node = start({"bundle.threshold": 1})
    (tmp_path / "shop.py").write_text(PROGRAM)

    def deploy(release, coupon):
        forked.run([sys.executable, "shop.py", release, coupon], env=node.environment, cwd=tmp_path)

    deploy("1.0", "{")
    [issue] = eventually(shop.issues, "the issue")
    assert "voucher" not in issue["body"]
    with web_process(node) as printed:
        async with connect(printed, printed["agent_token"]) as agent:

            async def call(tool, **given):
                return (await agent.call_tool(tool, given)).content[0].text

            [found] = json.loads(unwrap(await call("search_errors", since="7d")))["errors"]
            name = found["name"]
            assert (found["severity"], found["trend"]) == (node.errors()[0]["severity"], "new")
            shown = await call("show_error", name=name)
            assert ("voucher" in shown, "3 library frames" in shown) == (True, True)
            assert (KEY in shown, "outside the function" in shown) == (False, False)
            assert "raw_decode" in await call("show_error", name=name, all_frames=True)
            assert "Deploy the fix first" in await call("resolve_error", name=name)

            def review():
                return json.loads(unwrap(tools_of(node).review_release("1.1", error=name)))

            assert (review()["passed"], review()["error"]["occurs"]) == (None, None)
            deploy("1.1", "1")
            eventually(lambda: review()["passed"], "the start of the release")
            assert review()["error"]["occurs"] is False
            assert "will be closed" in await call("resolve_error", name=name)
        for mode in ("auto", "legacy"):
            async with connect(printed, printed["agent_read_only_token"], mode) as reader:
                assert tuple(each.name for each in (await reader.list_tools()).tools) == TOOLS
                assert (await reader.call_tool("mute_error", {"name": name, "hours": 1})).is_error
        check_access(printed)
    eventually(lambda: shop.issue(1)["state"] == "closed", "the closed issue")
    eventually(lambda: "a coding agent" in shop.github.get("issues/1/comments").text, "the comment")
    assert "voucher" in node.run_cli("show", name).stdout


def check_access(printed):
    origin, _, page_secret = printed["address"].partition("/?token=")
    token = printed["agent_read_only_token"]
    limits = httpx.Limits(max_keepalive_connections=0)
    with httpx.Client(base_url=origin, timeout=PATIENCE, trust_env=False, limits=limits) as client:

        def post(secret, body=PING, **headers):
            headers |= {"authorization": f"Bearer {secret}", "accept": "application/json"}
            return client.post("/mcp", json=body, headers=headers)

        assert client.get("/", params={"token": token}).status_code == 403
        assert client.get("/.well-known/oauth-protected-resource/mcp").status_code == 404
        assert client.get(printed["address"]).status_code == 303  # The client now has the page's cookie.
        assert [post(each).status_code for each in ("none", page_secret)] == [401, 401]
        assert post(token, origin="https://other.example").status_code == 403
        assert post(token, host="other.example").status_code == 421
        answer = post(token)
        assert (answer.json()["result"], answer.headers["cache-control"]) == ({}, "no-store")
        assert client.get("/mcp", headers={"authorization": f"bearer {token}"}).status_code == 405


def test_review_tells_whether_an_error_occurs_only_where_the_fleet_could_see_it(start):
    node = start(BY_HAND)
    old = {"service": "shop", "release": "1.0", "environment": "production"}
    node.report(*(error(number, **old, count=30) for number in range(3)))
    node.report(error(0, **old | {"release": "1.1"}, count=2), error(9, service="mail", release="7.0"))
    node.report(*(error(number, **old | {"release": "1.1"}) for number in range(10, 50)))
    tools = tools_of(node)

    def look(number, release="1.1", **more):
        answer = tools.review_release(release, error=name_of(node, number), **more)
        assert len(answer) < 10_000
        return json.loads(unwrap(answer))

    answer = look(0)
    [service] = answer["services"]
    assert (answer["error"]["occurs"], answer["error"]["times"], answer["passed"]) == (True, 2, False)
    assert service["known"] == {"errors": [], "total": 1}
    assert (service["not_seen"]["errors"], service["new"]["total"]) == ([], 40)
    assert look(1)["error"]["occurs"] is False
    assert look(1, "7.0")["error"]["occurs"] is None  # It is the release of another service.
    elsewhere = look(1, environment="staging")
    assert (elsewhere["passed"], elsewhere["error"]["occurs"]) == (None, None)
    node.cli("merge", name_of(node, 0), name_of(node, 1))
    assert look(1)["error"]["times"] == 2
    assert node.run_cli("releases", "check", "3.0").returncode == 0
    with pytest.raises(ToolError, match="needs `release`"):
        tools.review_release(error=name_of(node, 1))


def test_changes_are_bounded(start, monkeypatch):
    node = start(BY_HAND)
    node.report(*(error(number, service="shop") for number in range(12)))
    node.report(error(20, release="1.0"), error(21, service="shop", release="1.0"))
    tools, names = tools_of(node), [name_of(node, number) for number in range(12)]
    for number in (20, 21):
        with pytest.raises(ToolError, match="Deploy the fix first"):
            tools.resolve_error(name_of(node, number))
    for hours in (-1, 0, 169):
        with pytest.raises(ToolError, match="from 1 to 168"):
            tools.mute_error(names[0], hours)
    node.decide("mute", names[0])
    with pytest.raises(ToolError, match="already muted"):
        tools.mute_error(names[0], 1)
    assert "ends" not in node.cli("show", names[0])["mute"]

    tools.mute_error(names[1], 168)
    assert 167 < (node.cli("show", names[1])["mute"]["ends"] - time.time()) / 3600 < 169
    for name in names[2:11]:
        assert "is resolved" in tools.resolve_error(name)
    with pytest.raises(ToolError, match="only 10 errors an hour"):
        tools.resolve_error(names[11])
    assert not node.error("Error11")["resolved"]

    later = SimpleNamespace(time=lambda: time.time() + 3601, monotonic=lambda: time.monotonic() + 3601)
    monkeypatch.setattr("node.cli.agent_tools.changes.time", later)
    assert "is resolved" in tools.resolve_error(name_of(node, 21))


def test_error_without_a_release_cannot_resolve_an_outage_that_the_newest_release_has(start):
    node = start(BY_HAND)
    first, *others = outage()
    node.report(first | {"release": ""}, *(each | {"release": "1.0"} for each in others))
    eventually(lambda: node.bundle() and all(row["outage"] for row in node.errors()), "the outage")
    [name] = (row["signature"] for row in node.errors() if not row["releases"])
    with pytest.raises(ToolError, match="Deploy the fix first"):
        tools_of(node).resolve_error(name)


async def test_flag_adds_the_changing_tools_over_standard_input(start):
    node = start(BY_HAND)
    program, *arguments = command(node, "mcp", "--allow-changes")
    server = StdioServerParameters(command=program, args=arguments, env=node.environment)
    async with Agent(server) as agent:
        tools = (await agent.list_tools()).tools
    assert tuple(each.name for each in tools if not each.annotations.read_only_hint) == CHANGING_TOOLS

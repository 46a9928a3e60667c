"""The schemas of MCP's tools suit every provider, and an answer names the arguments that it has ignored."""

import json
from types import SimpleNamespace

import pytest
from mcp.server.mcpserver.exceptions import ToolError

from node.api.schemas.releases import ReleaseVerdict
from node.cli.errors import mcp


@pytest.fixture
def server(monkeypatch):
    """A search answers with its filters, and every release passes."""
    monkeypatch.setattr(
        mcp.Tools, "_search", lambda _, wanted: json.dumps([wanted.severity, wanted.state])
    )
    monkeypatch.setattr(mcp, "review", lambda _, name, *__: ReleaseVerdict(release=name, passed=True))
    return mcp.make_server(SimpleNamespace(node=None), may_change=True)


async def call(server, tool, **arguments):
    """Return the text before the untrusted data, and the data."""
    [answer] = (await server.call_tool(tool, arguments)).content
    head, _, *data, _ = answer.text.splitlines()
    return head.removesuffix(mcp.WARNING), json.loads("".join(data))


async def test_no_enum_has_an_empty_string_but_an_empty_value_is_accepted(server):
    tools = await server.list_tools()
    schemas = [each for tool in tools for each in tool.input_schema["properties"].values()]
    assert all(isinstance(value, str) and value for each in schemas for value in each.get("enum", ()))
    assert "severity: low, medium, high, critical" in tools[0].description
    assert await call(server, "search_errors", severity="", state="") == ("", ["", ""])
    assert await call(server, "search_errors", severity="high") == ("", ["high", ""])
    with pytest.raises(ToolError, match="critical"):
        await call(server, "search_errors", severity="urgent")


async def test_answer_and_refusal_name_the_unknown_and_the_known_arguments(server):
    note, found = await call(server, "search_errors", query="disk", limit=5, severity="low")
    assert note.startswith(
        "Ignored unknown arguments: 'query', 'limit'. The arguments of search_errors are: text, "
    )
    assert found == ["low", ""]
    with pytest.raises(ToolError, match=r"'id'\. The arguments of show_error are: name, all_frames\."):
        await call(server, "show_error", id="s1-0a")
    with pytest.raises(ToolError, match=r"^Unknown tool"):
        await call(server, "delete_error", name="s1-0a")


@pytest.mark.parametrize(
    ("arguments", "passed"),
    [
        ({"name": "s1-0a"}, None),
        ({"name": "KeyError"}, None),
        ({"signature": "s1-0a"}, None),
        ({"name": "s1-0a", "error": "s1-0b"}, None),
        ({"name": "s1-0a", "error": "s1-0a"}, True),
        ({"name": None}, True),
        ({"toolCallId": "call_7"}, True),
    ],
)
async def test_review_gives_no_verdict_if_it_has_ignored_the_name_of_an_error(server, arguments, passed):
    note, verdict = await call(server, "review_release", release="1.1", **arguments)
    assert "are: release, service, environment, error." in note
    assert verdict["passed"] is passed
    assert passed or "pass it as `error`" in verdict["reason"]

"""Adapts the MCP library's server to the providers of models, and to agents that guess the name of an argument.

The library drops unknown arguments silently. Some clients add their own, so an answer names them instead of refusing.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from mcp.server.mcpserver import MCPServer

Arguments = dict[str, Any]


def define_server(answer_instead: Callable[[str, Arguments, list[str]], str]) -> type[MCPServer]:
    """Raises `ImportError` if the library is missing, which is why the class is not defined on import.

    `answer_instead(tool, arguments, unknown)` returns a text if the tool's own answer would mislead without the
    unknown arguments. Otherwise it returns an empty string.
    """
    from mcp.server.mcpserver import MCPServer
    from mcp.server.mcpserver.exceptions import ToolError
    from mcp.types import CallToolResult, InputRequiredResult, TextContent, Tool

    class ToolServer(MCPServer):
        async def list_tools(self) -> list[Tool]:
            tools = [each.model_copy(deep=True) for each in await super().list_tools()]
            for tool in tools:
                _remove_empty_choices(tool.input_schema)
            return tools

        async def call_tool(
            self, name: str, arguments: Arguments, context: Any = None
        ) -> CallToolResult | InputRequiredResult:
            schemas = {tool.name: tool.input_schema for tool in await super().list_tools()}
            known = list(schemas[name]["properties"]) if name in schemas else list(arguments)
            unknown = [each for each in arguments if each not in known]
            if not unknown:
                return await super().call_tool(name, arguments, context)
            note = (
                f"Ignored unknown arguments: {', '.join(map(repr, unknown))}. "
                f"The arguments of {name} are: {', '.join(known) or 'none'}."
            )
            if text := answer_instead(name, arguments, unknown):
                return CallToolResult(content=[TextContent(type="text", text=f"{note} {text}")])
            try:
                answer = await super().call_tool(name, arguments, context)
            except ToolError as error:
                error.args = (f"{note} {error}",)
                raise
            if isinstance(answer, CallToolResult) and isinstance(
                first := answer.content[0], TextContent
            ):
                first.text = f"{note} {first.text}"
            return answer

    return ToolServer


def _remove_empty_choices(schema: dict[str, Any]) -> None:
    """Gemini refuses every request of an agent if one `enum` has an empty string.

    Some models fill in every argument, and need that string to mean "any severity". So the argument loses its whole
    `enum`. The tool's description lists the choices, and the library still checks them.
    """
    for argument in schema["properties"].values():
        if "" in argument.get("enum", ()):
            del argument["enum"]

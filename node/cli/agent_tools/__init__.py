"""What the tools of the MCP server do about releases and changes. `node.cli.errors.mcp` describes them to agents."""

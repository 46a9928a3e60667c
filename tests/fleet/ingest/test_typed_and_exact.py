"""A real node takes dates, and gives agents the exact text of an error."""

import time

from aggregator.base.text import rfc3339
from node.cli.command import Cli
from node.cli.errors.mcp import Tools

MESSAGE = "Cannot load @acme/core for $HOME in Vec<T>"


def test_error_is_found_by_date_shown_exactly_and_muted_until_a_date(start):
    node = start()
    node.cli("report", MESSAGE)
    (row,) = node.cli("errors", "--since", "yesterday")
    name, tools = row["signature"], Tools(Cli(node.config, environment=node.environment))
    markdown = node.run_cli("show", name, "--markdown").stdout
    assert markdown.startswith(f"## `Error: {MESSAGE}`")
    for text in (
        markdown,
        tools.search_errors(since="1 month"),
        tools.show_error(name),
        tools.explain_error(name),
    ):
        assert MESSAGE in text
        assert text.isascii()
    assert "@acme" not in str(node.cli("preview", name))
    day = rfc3339(time.time() + 3 * 86_400)[:10]
    assert rfc3339(node.cli("mute", name, "--until", day)["value"]["ends"]).startswith(f"{day}T00:")
    assert node.run_cli("mute", name, "--until", "31.12").returncode == 2
    assert "--since '2 days'" in node.run_cli("errors", "--since", "2", "days").stderr
    refused = node.run_cli("errors", "--since", "7")
    assert (refused.returncode, "did you mean 7d?" in refused.stderr) == (1, True)

"""The page of all commands."""

from tests.reference.markdown import escape, write_table
from tools.commands import CONVENTIONS, list_commands


def write_arguments(command):
    rows = [(f"`{name}`", escape(text)) for name, text in command.arguments.items()]
    return write_table(("argument", "meaning"), rows) if rows else ""


def write_links(command):
    rows = [
        (f"[`{name.removeprefix('aggregator ')}`](#{name.replace(' ', '-')})", escape(text))
        for name, text in command.commands.items()
    ]
    return write_table(("command", "purpose"), rows) if rows else ""


def write_commands():
    root, *commands = list_commands()
    yield "# All commands"
    yield (
        "This page lists every command with its options. `aggregator help COMMAND` prints the same texts. "
        "A `TIME` or `DATE` can have [several forms](configuration.md#durations-and-dates)."
    )
    yield write_links(root)
    yield "## Common options"
    yield write_arguments(root)
    yield from CONVENTIONS
    for command in commands:
        yield f"## {command.name}"
        summary, *notes = map(escape, command.paragraphs)
        yield summary
        yield f"```text\n{command.usage}\n```"
        yield write_arguments(command)
        yield write_links(command)
        yield from notes

"""Describes every command for the reference and the man page, with the texts of the parser.

It does not use the formatter of argparse, whose output depends on the terminal and on the version of Python.
"""

import argparse
import re
import textwrap
from collections.abc import Iterator
from typing import NamedTuple

from node.cli.app import make_full_parser

COMMON = ("--help", "--config", "--socket", "--json", "--watch")
CONVENTIONS = (
    "`--config` and `--socket` may come before or after the name of a command. For `exec` and `follow`, put them "
    "before the name. A command accepts `--json` and `--watch` if its usage shows them.",
    "The exit code is 0 for success, 1 for a problem, 2 for invalid usage, and 3 if no node answers, "
    "unless the description of a command says otherwise.",
)


class Command(NamedTuple):
    name: str  # such as "aggregator config set"
    usage: str
    paragraphs: list[str]
    arguments: dict[str, str]  # from "--for TIME" to its help
    commands: dict[str, str]  # from the full name of a subcommand to its summary


def list_commands() -> list[Command]:
    """`aggregator` itself, with the common options, and then all commands in alphabetical order."""
    parser = make_full_parser()
    root, *commands = _walk(parser, "aggregator")
    common = [each for each in parser.commands["status"]._actions if _is_common(each)]
    return [root._replace(arguments=root.arguments | _explain(common)), *commands]


def _walk(parser: argparse.ArgumentParser, name: str, aliases: str = "") -> Iterator[Command]:
    names: dict[argparse.ArgumentParser, list[str]] = {}
    for word, each in getattr(parser, "commands", {}).items():
        names.setdefault(each, []).append(f"{name} {word}")
    children = sorted(names.items(), key=lambda child: child[1])
    actions = [each for each in parser._actions if each.help not in (None, argparse.SUPPRESS)]
    actions.sort(key=lambda each: (bool(each.option_strings), _is_common(each)))
    text = parser.description or ""
    paragraphs = [text[0].upper() + text[1:].removesuffix(".") + "."]
    # An indented line is a command to copy.
    paragraphs += re.sub(r"\n    (.*)", r" `\1`", parser.epilog or "").split("\n\n")
    paragraphs += [aliases and f"Another name for this command is `{aliases}`."]
    yield Command(
        name,
        _write_usage(parser, name, actions),
        [each.strip() for each in paragraphs if each],
        _explain([each for each in actions if not _is_common(each)]),
        {first: each.description or "" for each, (first, *_) in children},
    )
    for each, (first, *others) in children:
        yield from _walk(each, first, "`, `".join(others))


def _is_common(action: argparse.Action) -> bool:
    return not set(action.option_strings).isdisjoint(COMMON)


def _explain(actions: list[argparse.Action]) -> dict[str, str]:
    return {_spell(each, ", "): (each.help or "") % {} for each in actions}


def _spell(action: argparse.Action, separator: str) -> str:
    value = "" if action.nargs == 0 else action.metavar or action.dest.upper()
    more = " ..." if action.nargs in ("*", "+") else ""
    return f"{separator.join(action.option_strings)} {value}{more}".strip()


def _write_usage(parser: argparse.ArgumentParser, name: str, actions: list[argparse.Action]) -> str:
    words = [
        _spell(each, "|") if each.required and each.nargs != "*" else f"[{_spell(each, '|')}]"
        for each in actions
        if set(each.option_strings).isdisjoint(("--help", "--config", "--socket"))
    ]
    if parser.usage:
        lines = (parser.usage % {"prog": name}).splitlines()
        added = "".join(f" {each}" for each in words if each in ("[--json]", "[--watch]"))
        return "\n".join(_wrap(line.strip() + added) for line in lines)
    return _wrap(" ".join([name, *words]))


def _wrap(usage: str) -> str:
    # A no-break space keeps an option and its value on one line.
    line = re.sub(r" (?![-\[])", "\xa0", usage)
    return textwrap.fill(line, 72, subsequent_indent="    ", break_on_hyphens=False).replace("\xa0", " ")

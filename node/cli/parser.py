"""argparse with short ways to declare verbs, a list of them for the help, and suggestions after a typo."""

import argparse
import textwrap
from collections.abc import Iterator, Sequence
from itertools import chain
from pathlib import Path
from typing import Any, NoReturn

from node.cli.help import ADVANCED, SYNONYMS, find_similar

USAGE = 2  # the exit code
COLUMNS = 80
ERROR = "an error's name from `aggregator errors`, a prefix of the name, or an issue, such as '#6' or 6"


class Verb(argparse.ArgumentParser):
    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.commands: dict[str, Verb] = {}
        self.short_help = ""  # `--help` prints it instead of the full help
        self.sections: dict[str, list[str]] = {}  # the names of the commands under each title

    def format_help(self) -> str:
        return self.short_help or super().format_help() + self._list_commands()

    def _list_commands(self) -> str:
        sections = {title: dict(self._describe(names)) for title, names in self.sections.items()}
        indent = max((len(name) for entries in sections.values() for name in entries), default=0) + 4
        text = ""
        for title in sorted(sections, key=lambda title: title == "Advanced"):
            text += f"\n{title}:\n"
            for name, description in sections[title].items():
                entry = f"  {name}".ljust(indent) + description
                text += textwrap.fill(entry, COLUMNS, subsequent_indent=" " * indent) + "\n"
        return text

    def _describe(self, names: list[str]) -> Iterator[tuple[str, str]]:
        """Yield the name and the description of each command, followed by its direct subcommands."""
        for name in names:
            verb = self.commands[name]
            yield name, verb.description or ""
            for inner in chain.from_iterable(verb.sections.values()):
                yield f"{name} {inner}", verb.commands[inner].description or ""

    def error(self, message: str) -> NoReturn:
        self.refuse(message)

    def refuse(self, problem: str, meant: str = "") -> NoReturn:
        """Say briefly what is wrong. The list of all commands or options would hide it."""
        gap = f" Did you mean `{meant}`?\n" if meant else " "
        self.exit(USAGE, f"{self.prog}: {problem}.{gap}For help: {self.prog} --help\n")

    def parse_known_args(self, args: Any = None, namespace: Any = None) -> tuple[Any, list[str]]:  # pyright: ignore[reportIncompatibleMethodOverride]
        """Each verb refuses unknown words itself, because only it knows its options."""
        options, unknown = super().parse_known_args(args, namespace)
        if unknown:
            typed = next((each.partition("=")[0] for each in unknown if each.startswith("-")), "")
            meant = find_similar(typed, self._option_string_actions)
            self.refuse(f"unrecognized arguments: {' '.join(unknown)}", "" if meant == typed else meant)
        return options, unknown

    def _check_value(self, action: argparse.Action, value: Any) -> None:
        if action.choices is self.commands:
            self.find_command(value)
        super()._check_value(action, value)

    def find_command(self, name: str) -> Verb:
        if name not in self.commands:
            self.refuse(f"unknown command {name!r}", self._suggest_command(name))
        return self.commands[name]

    def _suggest_command(self, typed: str) -> str:
        if self.short_help and typed.lower() in SYNONYMS:
            return SYNONYMS[typed.lower()]
        inner = (f"{name} {typed}" for name, verb in self.commands.items() if typed in verb.commands)
        return next(inner, "") or find_similar(typed, self.commands)

    def text(self, name: str, text: str, **options: Any) -> argparse.Action:
        """An option or argument that is a text; empty by default."""
        options.setdefault("default", "")
        options.setdefault("type", readable)
        return self.add_argument(name, help=text, **options)

    def flag(self, name: str, text: str) -> None:
        self.add_argument(name, action="store_true", help=text)

    def number(self, name: str, text: str, most: int = 2**31, default: int = 0) -> None:
        def parse(given: str) -> int:
            if not given.isdecimal() or not 1 <= int(given) <= most:
                raise argparse.ArgumentTypeError(f"{given}: expected a number from 1 to {most}")
            return int(given)

        self.add_argument(name, metavar="N", type=parse, default=default, help=text)

    def choice(self, name: str, text: str, choices: Sequence[str]) -> None:
        metavar = name.removeprefix("--").upper()
        self.text(
            name, f"{text}: {', '.join(choices)}", choices=choices, metavar=metavar, type=str.lower
        )

    def further_errors(self) -> None:
        self.text("further", "more errors", metavar="ERROR", nargs="*", default=[])

    def places(self, default: str | None = argparse.SUPPRESS) -> None:
        """These options may stand before or after the verb."""
        self.add_argument(
            "--config", type=Path, metavar="FILE", default=default, help="the configuration file"
        )
        self.add_argument(
            "--socket", type=Path, metavar="PATH", default=default, help="the control socket of the node"
        )


class Verbs:
    """The verbs of a parser, and their list for its help."""

    def __init__(self, parser: Verb, *, required: bool = True) -> None:
        self._parser = parser
        self._verbs = parser.add_subparsers(
            metavar="COMMAND", required=required, help=argparse.SUPPRESS, parser_class=Verb
        )
        parser.commands = self._verbs.choices
        parser.usage = "%(prog)s COMMAND ..." if required else "%(prog)s [COMMAND] ..."
        self._title = "commands"

    def title(self, text: str) -> None:
        """Begin a section of the list."""
        self._title = text

    def add(self, name: str, run: str, text: str, **options: Any) -> Verb:
        verb = self.add_bare(name, run, text, **options)
        verb.places()
        # Without a default, `--json` may also stand before a further verb, as in `releases --json check`.
        verb.add_argument(
            "--json",
            dest="as_json",
            action="store_true",
            default=argparse.SUPPRESS,
            help="print JSON instead of text",
        )
        return verb

    def add_query(self, name: str, run: str, text: str, **options: Any) -> Verb:
        """A verb that only reads, so it may be repeated."""
        verb = self.add(name, run, text, **options)
        verb.flag("--watch", "repeat the command every 2 seconds")
        return verb

    def add_decision(self, name: str, text: str) -> Verb:
        verb = self.add(name, "triage.decisions.decide", text)
        verb.set_defaults(action=name)
        verb.text("name", ERROR, metavar="ERROR")
        return verb

    def add_bare(self, name: str, run: str, text: str, **options: Any) -> Verb:
        """A verb without common options."""
        is_advanced = name in ADVANCED and self._parser.short_help
        self._parser.sections.setdefault("Advanced" if is_advanced else self._title, []).append(name)
        verb = self._verbs.add_parser(name, description=text, allow_abbrev=False, **options)
        verb.set_defaults(run=run)
        return verb


def readable(text: str) -> str:
    """`text` with a replacement for each byte that is not UTF-8, as in an old log. JSON cannot hold such bytes."""
    return text.encode(errors="surrogateescape").decode(errors="replace")

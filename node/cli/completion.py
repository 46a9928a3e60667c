"""`aggregator completion` prints a completion script, which shtab generates from the parser."""

import argparse
from typing import Any

import shtab

from aggregator.base.limits import SEVERITIES
from node.cli.app import make_full_parser
from node.cli.command import Cli
from node.config import SETTINGS

# The shell functions that complete a value, by the name of the value in the help.
_FUNCTIONS = {
    "FILE": shtab.FILE,
    "PATH": shtab.FILE,
    "DIR": shtab.DIRECTORY,
    "CMD": {"bash": "_aggregator_command_or_file", "zsh": "_aggregator_command"},
}
_PREAMBLES = {
    "bash": '_aggregator_command_or_file() { compgen -c -f -- "$1"; }',
    "zsh": "_aggregator_command() { [[ $words[1] == -- ]] && shift words && (( CURRENT-- )); _normal; }",
}


def completion(cli: Cli, shell: str) -> int:
    parser = make_full_parser()
    choices = {
        "COMMAND": list(parser.commands),
        "KEY": [key for key, setting in SETTINGS.items() if not setting.for_tests],
        "LEVEL": SEVERITIES,
        "SEVERITY": SEVERITIES,
    }
    _annotate(parser, choices)
    print(shtab.complete(parser, shell, preamble=_PREAMBLES[shell]), flush=True)
    return 0


def _annotate(parser: argparse.ArgumentParser, choices: dict[str, Any]) -> None:
    """Tell shtab which values each argument of the parser and of its commands can have."""
    for action in parser._actions:
        value = str(action.metavar)
        if action.help == argparse.SUPPRESS:  # shtab would skip the list of commands
            action.help = None
        action.choices = action.choices or choices.get(value)
        if not action.choices:
            # Without the empty list, zsh needs a second Tab for an option that precedes an argument.
            vars(action)["complete"] = _FUNCTIONS.get(value, {"zsh": "()"})
        if ":" in value:  # a colon separates the fields in a script for zsh
            action.metavar = value.replace(":", r"\:")
    for command in set(getattr(parser, "commands", {}).values()):
        _annotate(command, choices)

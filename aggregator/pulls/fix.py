"""A fix, as the fixers describe it and the sandbox checks it."""

from collections.abc import Callable, Mapping
from shlex import join
from typing import NamedTuple

import msgspec

from aggregator.records.record import ErrorRecord

Command = tuple[str, ...]  # a program and its arguments; no shell is involved


def show(command: Command) -> str:
    """The command as people type it, and a shell script as its lines."""
    return command[2] if command[:2] == ("sh", "-ec") and len(command) == 3 else join(command)


class Checkout(NamedTuple):
    """The repository at one commit."""

    files: Mapping[str, str]  # by path; empty for a file that is not UTF-8, or is larger than 1 MiB
    executable: frozenset[str] = frozenset()  # paths


class Change(msgspec.Struct, frozen=True):
    """The new content of one file."""

    path: str
    content: bytes
    executable: bool = False


class Fix(msgspec.Struct, frozen=True, kw_only=True):
    """A proposal that is not checked yet.

    The sandbox writes `changes` into a copy of the repository, runs `edit`, and notes which files differ now. Then
    `check` must fail in a new copy without these files, and pass in one with them. Each copy has its own `$TMPDIR`.
    """

    fixer: str  # its name, such as `python-package`
    title: str  # of the pull request: "Add PyYAML to the dependencies"
    reason: str  # why, in one or two sentences of Markdown: "`import yaml` fails, because no manifest names PyYAML."
    changes: tuple[Change, ...] = ()
    edit: tuple[Command, ...] = ()  # commands that change further files, such as a lock file
    check: tuple[Command, ...]  # commands without side effects outside of the sandbox
    closes: bool = True  # False: the error goes on after the merge, so its issue stays open
    network: bool = False  # whether `edit` or `check` need the package index
    # an expression that finds the paths of tests; the check that must fail gets them, too
    tests: str = ""


class Checked(msgspec.Struct, frozen=True):
    """The result of a check."""

    failed_before: bool
    passed_after: bool
    changes: tuple[Change, ...]  # all files that differ from the repository
    output: str  # the last lines of the check with the change, redacted
    output_before: str = ""  # the same without the change
    explanation: str = ""  # the text that `edit` wrote to `$TMPDIR/explanation`, redacted


Fixer = Callable[[ErrorRecord, Checkout], Fix | None]  # None: it is not certain

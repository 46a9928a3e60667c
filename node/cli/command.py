"""All verbs use this: it finds the configuration and the node, prints the answer and chooses the exit code.

0 done   1 found a problem   2 wrong usage   3 the node is not reachable
"""

import os
import sys
import textwrap
import time
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import Any

import msgspec

from aggregator.base.text import escape_controls
from node.api.client import Client, Refused, Unreachable
from node.cli.encoding import escape_json
from node.config import Loaded, Places, SetupError, load, places
from node.ops.messages import wrap_message

DONE, PROBLEM, USAGE, UNREACHABLE = range(4)
WATCH_SECONDS = 2.0
CLEAR_SCREEN = "\x1b[2J\x1b[H"


class Problem(Exception):
    """Something is wrong. The text says what, and how to fix it."""


class Usage(Exception):
    """The command was used wrongly. The text says what was expected."""


@dataclass(frozen=True)
class Answer:
    """The result of a verb: `--json` prints the value, otherwise people read the text."""

    value: Any
    text: str | Callable[[Any], str]  # a function gets the value, and does not run with `--json`
    code: int = DONE

    def as_text(self) -> str:
        return self.text if isinstance(self.text, str) else self.text(self.value)


@dataclass(frozen=True)
class Cli:
    """The paths and the environment of one command."""

    config_path: Path | None = None
    socket: Path | None = None
    environment: Mapping[str, str] = field(default_factory=lambda: dict(os.environ))
    may_create: bool = False  # the configuration file, if it does not exist
    for_people: bool = False  # the answer is printed as text, not as JSON
    as_json: bool = False  # the answer is printed as JSON

    @cached_property
    def loaded(self) -> Loaded:
        """Raises `ConfigError`."""
        is_new = self.may_create and self.config_path and not self.config_path.exists()
        return load(Path(os.devnull) if is_new else self.config_path, self.environment)

    @cached_property
    def places(self) -> Places:
        return places(self.loaded.config, self.environment)

    @cached_property
    def node(self) -> Client:
        return Client(self.socket or self.places.control)

    def for_writing(self) -> Cli:
        return replace(self, may_create=True)


def execute(
    verb: Callable[..., Any],
    cli: Cli,
    options: Mapping[str, Any],
    as_json: bool = False,
    watch: bool = False,
) -> int:
    """Run a verb and print its answer. Returns the exit code."""
    cli = replace(cli, as_json=True) if as_json else cli
    try:
        while watch:
            if sys.stdout.isatty():
                print(CLEAR_SCREEN, end="")
            print_answer(verb(cli, **options), as_json)
            print_note(cli)
            time.sleep(WATCH_SECONDS)
        code = print_answer(verb(cli, **options), as_json)
        print_note(cli)
        return code
    except Unreachable as error:
        return complain(error, UNREACHABLE)
    except Usage as error:
        return complain(error, USAGE)
    except (Problem, Refused, SetupError) as error:
        return complain(error, PROBLEM)
    except BrokenPipeError:  # as in `aggregator errors | head`
        close_output()
        return DONE
    except KeyboardInterrupt:
        return DONE if watch else 130
    except OSError as error:
        close_output()
        place = f"{error.filename}: " if error.filename else ""
        return complain(
            f"{place}{error.strerror or error}: check file permissions and free disk space",
            PROBLEM,
        )


def print_answer(answer: Answer | Iterator[Answer] | int, as_json: bool) -> int:
    """Print one answer, or many as they come, with JSON on one line each. Returns the exit code.

    A verb that prints by itself answers with its exit code.
    """
    if isinstance(answer, int):
        return answer
    answers, indent = ([answer], 2) if isinstance(answer, Answer) else (answer, -1)
    code = DONE
    for each in answers:
        print(format_json(each.value, indent) if as_json else each.as_text(), flush=True)
        code = max(code, each.code)
    return code


def print_note(cli: Cli) -> None:
    """Say on standard error if the answer was not the filer's."""
    if "node" in vars(cli) and cli.node.note:  # only if the verb asked the node
        print(textwrap.fill(escape_controls(cli.node.note), 80, break_on_hyphens=False), file=sys.stderr)
        cli.node.note = ""


def format_json(value: Any, indent: int = 2) -> str:
    """JSON that cannot control a terminal. `indent`: -1 for a single line."""
    text = msgspec.json.format(msgspec.json.encode(value), indent=indent).decode()
    return escape_json(escape_controls(text))


def close_output() -> None:
    """Drop buffered output that cannot be written. Otherwise Python complains about it at exit."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def complain(error: object, code: int) -> int:
    print(wrap_message(f"aggregator: {error}"), file=sys.stderr)
    return code


@contextmanager
def acting_as_owner(directory: Path) -> Generator[None]:
    """Like `become_owner`, for a command that needs root again afterwards."""
    if os.geteuid() != 0 or not directory.exists() or (owner := directory.stat()).st_uid == 0:
        yield
        return
    groups, group = os.getgroups(), os.getegid()
    os.setgroups([])
    os.setegid(owner.st_gid)
    os.seteuid(owner.st_uid)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(group)
        os.setgroups(groups)


def become_owner(directory: Path) -> None:
    """If root runs this, become the owner of the state directory for good.

    A service with its own user could not read files of root, and root must not follow links of that user.
    """
    if os.geteuid() != 0:
        return
    try:
        owner = directory.stat()
    except OSError:
        return  # root will create the directory for itself
    if owner.st_uid != 0:
        os.setgroups([])
        os.setresgid(owner.st_gid, owner.st_gid, owner.st_gid)
        os.setresuid(owner.st_uid, owner.st_uid, owner.st_uid)

"""The command in a message such as `Command '['git', 'push']' returned non-zero exit status 1`.

Many commands fail in one helper function, so the program tells the errors apart. Its arguments are values.
"""

import re
from typing import NamedTuple

_FAILED = re.compile(
    r"\A(?:.{0,120}?\b)??(?:[Cc]ommand|The process):? (?P<quoted>['\"`].{1,8000}?['\"`\]])"
    r"(?= (?:returned non-zero|timed out|died with|failed|exited with|exceeded the timeout)|\s{1,4}Exit code)",
    re.DOTALL,
)
# Python 3.15 prints the `repr` of a command that returned a status, and puts no quotes around it.
_FAILED_REPR = re.compile(
    r"\A(?:.{0,120}?\b)??Command (?P<quoted>(?:[\[(]|b['\"]|\w{0,12}Path\().{1,8000}?)"
    r"(?= returned non-zero exit status)",
    re.DOTALL,
)
_EMPTY_LINES = re.compile(r"\Ab?['\"](?:\\n| )+")  # in the `repr` of a script
_NOT_STARTED = re.compile(r'\A.{0,200}?Cannot run program (?P<quoted>"[^"]{1,400}+")')  # Java
_ARGUMENT = re.compile(r"(?:\bb(?=['\"])|\w{0,12}Path\()|([^\s'\"`,\[\]()\\]++)")
_PREPARATION = re.compile(r"\b(?:cd|set|export|source) [^;&]{1,200}+(?:&&|;)")
_CHANGING = re.compile(r"\Atmp[\w.]{6,}|[\d.]{0,20}\d[0-9a-f]{0,64}")
_SUBCOMMAND = re.compile(r"\A[a-z][a-z:\-]{1,24}\Z")
_READ = 400  # characters of a command
# These start the program that follows them.
_STARTERS = frozenset(
    "sudo env nice nohup time timeout exec xargs sh bash dash zsh python node ruby perl php npx java uvx".split()  # noqa: SIM905
)
_WITH_SUBCOMMANDS = frozenset(
    """
    apt apt-get aws az cargo composer conda dnf docker dotnet gcloud gh git go helm ipfs kubectl make npm pip pnpm
    podman poetry rclone restic systemctl terraform uv yarn
    """.split()  # noqa: SIM905
)
_RUNNERS = ("uv run", "poetry run", "conda run")  # a program follows
_WITH_SCRIPTS = ("npm run", "pnpm run", "yarn run", "docker compose")
_WITH_VALUE = (
    "-cp",
    "-classpath",
    "-C",
    "-n",
    "-H",
    "--namespace",
    "--context",
    "--profile",
    "--prefix",
    "--repo",
)


class Command(NamedTuple):
    name: str  # `git push`
    message: str  # with the name in place of the whole command


def find_command(message: str) -> Command | None:
    found = ("ommand" in message or "The process" in message) and _FAILED.match(message)
    if not found and "returned non-zero" in message:
        found = _FAILED_REPR.match(message)
    if not found and "Cannot run program" in message:
        found = _NOT_STARTED.match(message)
    if not found:
        return None
    text = _PREPARATION.sub("", _EMPTY_LINES.sub("", found["quoted"][:_READ]))
    name = _name_command(list(filter(None, _ARGUMENT.findall(text))))
    return Command(name, f"{message[: found.start('quoted')]}'{name}'{message[found.end() :]}")


def _name_command(arguments: list[str]) -> str:
    program = ""
    for before, argument in zip(["", *arguments], arguments, strict=False):
        is_value = before in _WITH_VALUE or (program, before) == ("sudo", "-u")
        if argument in ("-c", "-e") and program in ("python", "node", "ruby", "perl"):
            break  # source code follows
        if is_value or argument[0] == "-" or "=" in argument or (program and argument[0].isdigit()):
            continue
        if program in _WITH_SUBCOMMANDS or program in _WITH_SCRIPTS:
            if not _SUBCOMMAND.match(argument):
                break
            program = f"{program} {argument}"
            if program in _RUNNERS or program in _WITH_SCRIPTS:
                continue
            break
        name = argument.rpartition("/")[2]
        program = _CHANGING.sub("", name)
        if program not in _STARTERS and program not in _WITH_SUBCOMMANDS:
            is_chosen = sum(map(str.isdigit, name)) <= 2 and not name.startswith("tmp")
            return name if is_chosen else program
    return program

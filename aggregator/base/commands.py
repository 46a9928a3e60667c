"""A command that a pattern or a fix names."""

from shlex import join

Command = tuple[str, ...]  # a program and its arguments; no shell is involved


def show(command: Command) -> str:
    """The command as people type it, and a shell script as its lines."""
    match command:
        case ("sh", "-ec", lines):
            return lines
        case _:
            return join(command)

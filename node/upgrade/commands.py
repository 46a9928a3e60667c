"""Command lines of f80939c that the parser does not know."""

from collections.abc import Sequence

PLACES = ("--config", "--socket")  # these options may precede the command, and take a value
COMPLETION = "see `aggregator help completion`"
RETIRED = {
    "demo": "run `make demo` in a clone of the repository",
    "rotate-key --grace": "the old key works for one more hour; a machine that misses it needs `aggregator invite`",
    "rotate-key --fleet": "to replace fleet.key, start a new fleet with `aggregator init` in an empty node.directory",
    "--install-completion": COMPLETION,
    "--show-completion": COMPLETION,
}


def explain_retired(arguments: Sequence[str]) -> str:
    """What to use instead, if the command or one of its options is gone. Otherwise empty."""
    command, *rest = [each.partition("=")[0] for each in skip_places(arguments)] or [""]
    options = [each for each in rest if each.startswith("--")]
    for name in (command, *(f"{command} {each}" for each in (*rest[:1], *options))):
        if name in RETIRED:
            return f"`{name}` no longer exists: {RETIRED[name]}"
    return ""


def current_arguments(arguments: Sequence[str]) -> list[str]:
    """`join -` is `join`, which reads standard input."""
    is_join = skip_places(arguments)[:1] == ["join"]
    return [each for each in arguments if not (is_join and each == "-")]


def skip_places(arguments: Sequence[str]) -> list[str]:
    """The arguments from the command on, without the options that precede it."""
    rest = list(arguments)
    while rest and rest[0].partition("=")[0] in PLACES:
        del rest[: 1 if "=" in rest[0] else 2]
    return rest

"""The functions of the library, with their docstrings."""

import inspect
import textwrap

import aggregator

FIRST = ("install", "watch", "capture", "report")  # Most programs need only these functions.
# The page shows this many paragraphs of a docstring. The default is one, and None means all of them.
PARAGRAPHS = {"install": None, "watch": None, "capture": 2, "flush": None, "scope": None}


def write_functions():
    yield "# Functions"
    yield (
        "These functions of [the Python library](library.md) never raise an exception of their own. "
        "Python's `help()` shows more about each function."
    )
    public = [name for name in aggregator.__all__ if not name.startswith("_")]
    for name in dict.fromkeys([*FIRST, *public]):
        yield f"## {name}"
        yield f"```text\n{_describe(name)}\n```"


def _describe(name):
    function = getattr(aggregator, name)
    parameters = inspect.signature(function).parameters.values()
    untyped = inspect.Signature([each.replace(annotation=each.empty) for each in parameters])
    call = textwrap.fill(f"{name}{untyped}", 110, subsequent_indent="    ")
    paragraphs = inspect.cleandoc(function.__doc__).split("\n\n")
    return "\n\n".join([call, *paragraphs[: PARAGRAPHS.get(name, 1)]])

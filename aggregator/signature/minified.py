"""The names that a minifier gives to JavaScript. They change with each build.

`node --enable-source-maps` restores files and most functions. It does not restore classes, `async` functions, or the
variables in a message: `at n.total (src/invoice.ts:4:39)`. There the signature leaves such names out. Without a source
map they stay, because nothing else tells the places in a bundle apart.
"""

import re

from aggregator.records.record import Frame

COMPILED = (".ts", ".tsx", ".mts", ".cts", ".jsx", ".vue", ".svelte")
SCRIPTS = (".js", ".mjs", ".cjs")
LONG_LINE = 300  # characters; people write shorter lines
MESSAGE_CHARS = 500

# Minifiers count upwards with the most frequent letters first. So a third letter is nearly always `e`.
_SHORT = re.compile(r"\A(?:[A-Za-z_$][\w$]?|[A-Za-z_$][\w$]e|[A-Za-z_$][A-Z\d_$][a-z])\Z")
_WORDS = frozenset(
    "DB IO UI S3 at cb db fn fs go id io is of ok on to tx up age die due fee one pre use Age Fee".split()  # noqa: SIM905
)
_BUILT = re.compile(r"\Ahttps?:|(?:\A|/)(?:dist|build|out|assets|\.next|node_modules)/|\.min\.js\Z")
_SOURCES = re.compile(r"(?:\A|(?<!/usr)/)src/")
_KEYWORD = re.compile(r"\A(?:async |new )?")
_VARIABLE = re.compile(r"(?<![\w$.\"])[\w$]{1,3}+(?![\w$])")
# The code that V8 quotes in its messages.
_CODE = re.compile(
    r"\A(.{1,200}?) is not (?:a function|a constructor|(?:async )?iterable)"
    r"|\ACannot destructure (?:property '[^']{1,99}' of )?'([^']{1,200})'"
    r"|\ACannot access '([^']{1,3})' before|\AClass constructor (\S{1,3}) cannot|#<([\w$]{1,3})>"
)


def is_short(name: str) -> bool:
    return len(name) <= 3 and name not in _WORDS and bool(_SHORT.match(name))


def is_source(file: str) -> bool:
    """Whether a source map may have led to this file."""
    if not file.endswith(SCRIPTS):
        return file.endswith(COMPILED)
    file = file.replace("\\", "/")
    return bool(_SOURCES.search(file)) and not _BUILT.search(file)


def is_minified(frame: Frame) -> bool:
    """Whether a frame lies in a minified script, for which the program had no source map."""
    file = frame.file.partition("?")[0]
    if not file.endswith(SCRIPTS):
        return False
    has_short_name = is_short(_split(frame.function)[0])
    is_one_line = frame.line == 1 and frame.column > 0 and has_short_name and not is_source(file)
    return frame.column > LONG_LINE or is_one_line or file.endswith(".min.js")


def has_lost_name(frame: Frame) -> bool:
    return is_source(frame.file) and is_short(_split(frame.function)[-1])


def _split(function: str) -> list[str]:
    return _KEYWORD.sub("", function).partition(" [as ")[0].split(".")


def stable_function(function: str, file: str) -> str:
    """`total` for `n.total`, and `?` for `async o`. A script that may have run as it is loses only the class."""
    has_map = is_source(file)
    if not has_map and (not file.endswith(SCRIPTS) or _BUILT.search(file)):
        return function
    *owners, name = parts = _split(function)
    kept = [each for each in owners if not is_short(each)]
    kept.append("?" if has_map and is_short(name) else name)
    return function if kept == parts else ".".join(kept)


def stable_message(message: str, frame: Frame) -> str:
    """`_.pay is not a function` for `e.pay is not a function`, unless the source line of `frame` has that code."""
    found = _CODE.search(message, 0, MESSAGE_CHARS) if is_source(frame.file) else None
    if not found:
        return message
    start, end = found.span(found.lastindex or 0)
    written = _VARIABLE.findall(frame.source) if message[start:end] in frame.source else []
    code = _VARIABLE.sub(
        lambda name: "_" if is_short(name[0]) and name[0] not in written else name[0], message[start:end]
    )
    return message[:start] + code + message[end:]

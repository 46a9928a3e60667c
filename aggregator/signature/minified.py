"""The names that a minifier gives to JavaScript. They change with each build.

`node --enable-source-maps` restores files and most functions. It does not restore classes, `async` functions, or the
variables in a message: `at n.total (src/invoice.ts:4:39)`. There the signature leaves such names out. Without a source
map they stay in a bundle for Node.js, because nothing else tells its places apart.

Browsers apply no source maps, so the signature leaves out all short names in a bundle for them. The message, the
remaining names and the number of frames tell its errors apart.

Only its form shows that a name is minified. So with a source map, the signature also leaves out a function that a
person named `f`, and a minified name that is a word, such as `on`, still splits an error.
"""

import re
from collections.abc import Iterable

from aggregator.records.record import Frame
from aggregator.signature.generated import find_bundle_hash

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
_SERVED = re.compile(r"\A(?:https?|app|capacitor|ionic):|(?:\A|/)(?:assets|static|public)/")
_NAME = re.compile(r"(?<![\w$\[])[\w$]++")  # It skips the keyword in `fu [as render]`.
_OWNERS = re.compile(r"(?<![^ ])(?>(?:\?\.)+)")
_KEYWORD = re.compile(r"\A(?:async |new )?")
_VARIABLE = re.compile(r"(?<![\w$.\"])[\w$]{1,3}+(?![\w$])")
# The code that V8 quotes in its messages.
_CODE = re.compile(
    r"\A(.{1,200}?) is not (?:a function|a constructor|(?:async )?iterable)"
    r"|\ACannot destructure (?:property '[^']{1,99}' of )?'([^']{1,200})'"
    r"|\ACannot access '([^']{1,3})' before|\AClass constructor (\S{1,3}) cannot|#<([\w$]{1,3})>"
)
_CODE_OF_FIREFOX = re.compile(r"\A(\S{1,200}+) is (?:undefined|null)\Z")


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


def find_bundles(frames: Iterable[Frame]) -> set[str]:
    """The files of these frames that are minified builds for a browser. One frame decides for its whole file."""
    return {
        frame.file
        for frame in frames
        if ".js" in frame.file or ".mjs" in frame.file
        if _is_bundle(frame)
    }


def _is_bundle(frame: Frame) -> bool:
    if is_source(frame.file) or "-extension:" in frame.file or "/node_modules/" in frame.file:
        return False
    is_served = bool(_SERVED.search(frame.file))
    if find_bundle_hash(frame.file):
        return is_served or is_minified(frame)
    return is_served and is_minified(frame)


def is_generated(name: str) -> bool:
    """In a bundle, even `on` and `id` may be the names of a minifier."""
    return (len(name) <= 2 and not name.isdecimal()) or is_short(name)


def without_short_names(function: str) -> str:
    """`total` for `n.total`, and `?` for `fu`, if the function is in a bundle."""
    parts = (
        _NAME.sub(lambda name: "?" if is_generated(name[0]) else name[0], each)
        for each in function.split(" [as ")
    )
    return _OWNERS.sub("", " [as ".join(parts))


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


def stable_message(message: str, frame: Frame, is_bundle: bool = False) -> str:
    """`_.pay is not a function` for `e.pay is not a function`, unless a person wrote that code in `frame`."""
    found = _CODE.search(message, 0, MESSAGE_CHARS) if is_bundle or is_source(frame.file) else None
    if is_bundle and not found:
        found = _CODE_OF_FIREFOX.match(message)
    if not found:
        return message
    start, end = found.span(found.lastindex or 0)
    written = _VARIABLE.findall(frame.source) if message[start:end] in frame.source else []

    def is_unstable(name: str) -> bool:
        return is_generated(name) if is_bundle else is_short(name) and name not in written

    code = _VARIABLE.sub(lambda name: "_" if is_unstable(name[0]) else name[0], message[start:end])
    return message[:start] + code + message[end:]

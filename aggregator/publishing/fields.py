"""Reduces the context of a record. Each value counts as a gap with one word, unless it is one of our own facts."""

import re
from collections.abc import Mapping
from typing import Any

from aggregator.publishing.text import Reducer
from aggregator.publishing.vocabulary import Allowed
from aggregator.records.facts import select_versions
from aggregator.records.fields import as_list, as_map
from aggregator.records.hangs import OTHER_STACKS
from aggregator.redact import redact_strictly

_NAME = r"(?!.*\d{7})\S{1,256}"
_PRODUCT = r"(?:[\w.\-/]++ ){0,3}v?\d++(?:\.[\w.\-+~]++)?(?<!\d{7})|Windows|Linux|Darwin"  # `Mobile Safari 17.1`
_ROUTE = r"(?!.*\d{7})(?:[A-Z]{3,10} )?\S{1,256}"
# The library, the reporters and the SDKs write these fields, which describe the program and not its data. A program may
# use the same name for anything else, so a value must also have the expected shape.
_FACTS = {
    name: re.compile(rf"\A(?:{shape})")
    for name, shape in {
        **dict.fromkeys(("host", "task.name", "request.route"), _NAME),
        **dict.fromkeys(("library", "python", "platform", "runtime", "browser"), _PRODUCT),
        **dict.fromkeys(("transaction", "span"), _ROUTE),
        **dict.fromkeys(("trace", "task.id"), r"(?=.*[a-f])[\da-f\-]{4,36}"),
        "request.method": r"[A-Z]{3,7}",
        "seconds": r"\d{1,6}(?:\.\d++)?",
        "unit": r"\S+\.(?:service|scope)",
        "result": r"exit-code|signal|core-dump|timeout|watchdog|oom-kill|start-limit-hit|resources|protocol",
    }.items()
}
# These fields have several words. The program has worded a note, so the words around its values are code.
_PROSE = {
    "notes": Allowed.TECHNICAL,
    **dict.fromkeys(("transaction", "span", "thread"), Allowed.ORDINARY),
}
_SETTING = re.compile(r"env\.[A-Z][A-Z\d_]*+")
_KEY = re.compile(r"\A(?!.*\d{5})[a-z_][\w.\-]{0,60}+", re.ASCII)
_OWN_FRAMES = re.compile(r"(?:\n  \S+, line \d++, in \S++)*+\Z")


def reduce_context(context: Mapping[str, Any], reducer: Reducer) -> dict[str, Any]:
    return {
        _reduce_key(str(name), "", reducer): _reduce_field(str(name), value, reducer)
        for name, value in context.items()
    }


def _reduce_key(key: str, path: str, reducer: Reducer) -> str:
    """A programmer has chosen the names of fields and tags. A key further down may be a customer's login."""
    if (path in ("", "tags") and _KEY.fullmatch(key)) or _SETTING.fullmatch(f"{path}.{key}"):
        return key
    return reducer.reduce(redact_strictly(key), label="key ")


def _reduce_field(path: str, value: Any, reducer: Reducer) -> Any:
    """`path` has the names that lead to the value, such as `task.id`."""
    if path == "packages" and (versions := select_versions(as_map(value))):
        return versions
    if isinstance(value, dict):
        return {
            _reduce_key(str(key), path, reducer): _reduce_field(f"{path}.{key}", each, reducer)
            for key, each in as_map(value).items()
        }
    if isinstance(value, list):
        return [_reduce_field(path, each, reducer) for each in as_list(value)]
    text = str(value)
    if isinstance(value, bool | None) or _is_fact(path, text):
        return value
    reduced = _reduce_text(path, redact_strictly(text), reducer)
    return value if reduced == text else reduced


def _is_fact(path: str, text: str) -> bool:
    shape = _FACTS["host"] if _SETTING.fullmatch(path) else _FACTS.get(path)
    return bool(shape and shape.fullmatch(text))


def _reduce_text(path: str, text: str, reducer: Reducer) -> str:
    if path == "command":
        program, space, arguments = text.partition(" ")
        return program.rpartition("/")[2] + space + reducer.reduce(arguments, Allowed.JARGON)
    if path == OTHER_STACKS:  # The name of a thread or a task precedes its frames.
        name, newline, frames = text.partition("\n")
        if _OWN_FRAMES.match(newline + frames):
            return reducer.reduce(name) + newline + frames
    # The name explains a figure, as in `step=120000`. With a colon, `type: ada.okafor` would pass for code.
    return reducer.reduce(text, _PROSE.get(path, Allowed.JARGON), label=f"{path.rpartition('.')[2]}=")

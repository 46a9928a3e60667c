"""The parts of a Sentry event that explain an error, but never name it."""

import re
from itertools import islice
from typing import Any

import msgspec
from msgspec.structs import replace

from aggregator.base import limits
from aggregator.records.fields import Map, as_list, as_long_text, as_map, as_text, drop_empty
from aggregator.records.generated_code import is_compiled_or_generated
from aggregator.records.record import MESSAGE, ErrorRecord, Frame
from aggregator.records.sentry_message import read_message
from aggregator.redact import hide_queries
from aggregator.redact.assignments import is_secret_entry

VARIABLES = 10  # of a frame; SDKs send no more
VARIABLE_CHARS = 200
INNERMOST = 3  # frames that keep their variables if none is the program's own
ITEMS, DEPTH = 10, 3  # of a list or map in a variable
PACKAGES = 20
# Each browser also names those that follow it.
BROWSERS = {"Edg": "Edge", "OPR": "Opera", "Firefox": "Firefox", "Chrome": "Chrome", "Version": "Safari"}

_BROWSER = re.compile(rf"({'|'.join(BROWSERS)})/(\d{{1,4}})")
_WORD = re.compile(r"[\w-]+")
_NODE_PACKAGE = re.compile(r"node_modules/((?:@[\w.\-]{1,100}+/)?[\w.\-]{1,100}+)")


def read_evidence(event: Map, record: ErrorRecord) -> dict[str, Any]:
    """Further fields for the context of the event's record."""
    contexts = as_map(event.get("contexts"))
    has_exception = record.exceptions and record.exceptions[0].type != MESSAGE
    logged = read_message(event).text.partition("\n")[0] if has_exception else ""
    found = {
        "logged": logged != record.message and hide_queries(as_long_text(logged, limits.LOG_LINE_CHARS)),
        "trace": as_text(as_map(contexts.get("trace")).get("trace_id")),
        "browser": _name_browser(as_map(contexts.get("browser")), as_map(event.get("request"))),
        "packages": _find_versions(as_map(event.get("modules")), record),
    }
    return drop_empty(found)


def add_variables(frames: list[Frame], sent: list[Map], is_python: bool) -> None:
    """To the program's own functions. A program that was installed with pip has none, so then to the innermost."""
    functions = [at for at, each in enumerate(sent) if each.get("function") != "<module>"]
    marked = [at for at in functions if sent[at].get("in_app") is True]
    own = [at for at in marked if not is_compiled_or_generated(frames[at].file, frames[at].function)]
    for at in own or functions[-INNERMOST:]:
        variables = islice(as_map(sent[at].get("vars")).items(), VARIABLES)
        used = frozenset(_WORD.findall(frames[at].source))
        shown = {
            as_text(name): as_long_text(_show(value, is_python, used), VARIABLE_CHARS)
            for name, value in variables
        }
        frames[at] = replace(frames[at], variables=shown)


def _show(value: Any, is_python: bool, used: frozenset[str], depth: int = DEPTH) -> str:
    """Python's SDK keeps lists and maps, and sends the `repr` of each item. JSON would quote those again.

    `used` has the words of the failing line. Those keys come first, so that they remain when the text is shortened.
    """
    if isinstance(value, str):
        return value
    fields, items = as_map(value), as_list(value)
    if not used.isdisjoint(fields) and not is_secret_entry(fields):
        fields = {**{key: fields[key] for key in sorted(used) if key in fields}, **fields}
    is_python = is_python or any(as_text(each).startswith("'") for each in items[:1])
    if not is_python or not (fields or items):
        return msgspec.json.encode(fields or value).decode()
    most = ITEMS if depth else 0
    parts = [
        f"{name!r}: {_show(each, True, used, depth - 1)}" for name, each in islice(fields.items(), most)
    ]
    parts += [_show(each, True, used, depth - 1) for each in items[:most]]
    text = ", ".join([*parts, "…"] if len(value) > most else parts)
    return f"{{{text}}}" if fields else f"[{text}]"


def _name_browser(named: Map, request: Map) -> str:
    """Most SDKs send only the header, which would tell more about a person."""
    if name := as_text(named.get("name")):
        return f"{name} {as_text(named.get('version'))}".strip()
    headers = as_map(request.get("headers"))
    agent = as_text(headers.get("User-Agent") or headers.get("user-agent"))
    versions: dict[str, str] = dict(_BROWSER.findall(agent)) if agent.startswith("Mozilla/") else {}
    return next((f"{name} {versions[mark]}" for mark, name in BROWSERS.items() if mark in versions), "")


def _find_versions(installed: Map, record: ErrorRecord) -> dict[str, str]:
    """Of the packages in the stack, the innermost first. It misses those whose module has another name."""
    frames = (
        (frame for each in record.exceptions for frame in reversed(each.frames)) if installed else ()
    )
    names = dict.fromkeys(
        name
        for frame in frames
        for name in (
            *_NODE_PACKAGE.findall(frame.file),
            frame.module,
            frame.module.partition(".")[0].lower(),
        )
    )
    spellings = (
        each for name in names for each in (name, name.replace("_", "-"), f"py{name}", f"{name}-binary")
    )
    versions = {each: as_text(installed[each]) for each in spellings if each in installed}
    return dict(islice(versions.items(), PACKAGES))

"""The fingerprint of a Sentry event, with its variables filled in."""

import re

from aggregator.base import limits
from aggregator.records.fields import Map, as_list, as_long_text, as_map, as_text, tags_of

_VARIABLE = re.compile(r"\A\{\{\s*+([^\s{}]++)\s*+\}\}\Z")
_SHORT_NAMES = {
    "type": "error.type",
    "value": "error.value",
    "function": "stack.function",
    "module": "stack.module",
    "package": "stack.package",
    "path": "stack.abs_path",
}


def read_fingerprint(event: Map, message: str, exception: Map, frames: list[Map]) -> list[str]:
    """Empty for the usual grouping. That is also used if a variable is unknown, which would merge different bugs."""
    given = as_list(event.get("fingerprint"))[: limits.FINGERPRINT_PARTS]
    parts: list[str] = []
    for part in given:
        variable = _VARIABLE.match(as_text(part))
        name = variable[1] if variable else ""
        if name == "default" and len(given) == 1:
            return []
        if name.startswith("tags."):
            part = as_text(tags_of(event).get(name.removeprefix("tags."))) or f"<no {name}>"
        elif name and name != "default":
            name, values = _SHORT_NAMES.get(name, name), _find_values(event, message, exception, frames)
            if name not in values:
                return []
            part = as_long_text(values[name]) or f"<no {name}>"
        parts.append(as_long_text(part, limits.NAME_CHARS))
    return parts


def _find_values(event: Map, message: str, exception: Map, frames: list[Map]) -> Map:
    own = [frame for frame in frames if frame.get("in_app") is True] or frames
    frame = as_map(own[-1] if own else None)
    return {
        **{name: event.get(name) for name in ("transaction", "level", "logger")},
        "message": message or exception.get("value"),
        "error.type": exception.get("type"),
        "error.value": exception.get("value"),
        "stack.function": frame.get("function"),
        "stack.module": frame.get("module"),
        "stack.package": as_text(frame.get("package")).replace("\\", "/").rpartition("/")[2],
        "stack.abs_path": frame.get("abs_path") or frame.get("filename"),
        "stack.filename": frame.get("filename") or frame.get("abs_path"),
    }

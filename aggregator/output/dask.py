"""Reads Dask's log entry `Compute Failed`, which has the `repr` of the exception and of its frames."""

import re

START = "Compute Failed"
FIELDS = ("Key: ", "State: ", "Task: ", "Function: ", "args: ", "kwargs: ", "Exception: ", "Traceback: ")
CHARS = 32_768  # of a field

_FIELD = re.compile(rf"""(?m)^(Exception|Traceback): {{1,9}}(['"].{{1,{CHARS}}}+)$""")
_REPR = re.compile(r"(?s)\A<?([A-Za-z_][\w.]{0,199}+)(.*+)")
_QUOTED = re.compile(r"""(?s)\A(['"])(?>(?:\\.|(?!\1)[^\\])*)\1\Z""")
_ESCAPE = re.compile(r"""\\([nt'"\\])""")
_ERRNO = re.compile(r"\A(-?\d{1,6}), '([^']{1,200}+)'\Z")


def restore_traceback(entry: str) -> str:
    """The traceback as Python prints it. Empty for any other entry."""
    if not entry.partition("\n")[0].endswith(START):
        return ""
    fields = {name: read_repr(text) for name, text in _FIELD.findall(entry)}
    found = _REPR.match(fields.get("Exception", ""))
    if not found:
        return ""
    type, message = found[1], found[2].removeprefix("(").removesuffix(")")
    if errno := _ERRNO.match(message):
        message = f"[Errno {errno[1]}] {errno[2]}"
    elif type != "KeyError" and _QUOTED.match(message):
        message = read_repr(message)
    frames = fields.get("Traceback", "").splitlines()
    return "\n".join(["Traceback (most recent call last):", *frames, f"{type}: {message}".rstrip(": ")])


def read_repr(quoted: str) -> str:
    """A text without the quotes and the common escapes of its `repr`. Its end may be cut off."""
    inner = quoted[1:].removesuffix(quoted[0])
    return _ESCAPE.sub(lambda each: {"n": "\n", "t": "\t"}.get(each[1], each[1]), inner)

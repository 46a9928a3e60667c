"""Shortens the value of a local variable, and keeps the keys of a dictionary that the failing line uses."""

from __future__ import annotations

import functools
import reprlib
from dis import get_instructions
from itertools import islice

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import CodeType, FrameType
    from typing import Any

_KEY_TYPES = (str, int)  # Hashing a value of another type could run the program's code.
_MOST_USED_KEYS = 8


class ShortRepr(reprlib.Repr):
    """`reprlib` shows the four smallest keys of a dictionary. This class shows the used keys first."""

    def __init__(self, frame: FrameType, offset: int, chars: int) -> None:
        super().__init__()
        self.maxstring = self.maxother = self.maxlong = chars
        self._frame, self._offset = frame, offset  # The offset locates the failing instruction.
        self._operands: list[object] | None = None  # They are found only if there is a dictionary.

    def _find_operands(self) -> list[object]:
        """The constants of the line and the values of its variables: `order["tax"][country]` uses two keys."""
        constants, names = _read_line(self._frame.f_code, self._offset)
        local, other = self._frame.f_locals, self._frame.f_globals
        values = [*constants, *(local.get(name, other.get(name)) for name in names)]
        return list(dict.fromkeys(each for each in values if type(each) in _KEY_TYPES))

    def repr_dict(self, x: dict[Any, Any], level: int) -> str:
        # `install()` has already loaded this module, and a disabled library does not need it.
        from aggregator.redact.assignments import is_secret_entry

        if self._operands is None:
            self._operands = self._find_operands()
        used = [key for key in self._operands if key in x][:_MOST_USED_KEYS]
        if not used or level <= 0 or is_secret_entry(x):
            return super().repr_dict(x, level)
        others = islice((key for key in x if key not in used), max(0, self.maxdict - len(used)))
        keys = [*used, *others]
        items = [f"{self.repr1(key, level - 1)}: {self.repr1(x[key], level - 1)}" for key in keys]
        return "{" + ", ".join([*items, "..."] if len(x) > len(keys) else items) + "}"


@functools.lru_cache(maxsize=256)
def _read_line(code: CodeType, offset: int) -> tuple[list[object], list[str]]:
    """The constants and the names of the variables that the failing lines load. This opens no file."""
    first, last, _, _ = next(islice(code.co_positions(), offset // 2, None))
    lines = range(first or 0, (last or 0) + 1)  # A call may span several lines.
    constants: list[object] = []
    names: list[str] = []
    for each in get_instructions(code):
        if not each.positions or each.positions.lineno not in lines:
            continue
        if each.opname in ("LOAD_CONST", "LOAD_SMALL_INT"):
            constants.append(each.argval)
        elif each.opname.startswith(("LOAD_FAST", "LOAD_DEREF", "LOAD_NAME", "LOAD_GLOBAL")):
            # One instruction may load two variables.
            names += [each.argval] if isinstance(each.argval, str) else each.argval
    return constants, names

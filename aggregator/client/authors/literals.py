"""Tells the constant texts of a program from those that it computes, such as the result of an f-string."""

from __future__ import annotations

from dis import get_instructions
from functools import lru_cache
from itertools import islice, takewhile
from types import ModuleType

from aggregator.client.authors.formats import list_literals
from aggregator.client.authors.wording import is_within
from aggregator.redact.gaps import GAP

TYPE_CHECKING = False
if TYPE_CHECKING:
    from dis import Instruction
    from types import CodeType, FrameType
    from typing import Any

_MEMBERS = 256  # At most this many items of a dictionary of messages are searched.
_HAS_STARS = 0x0C  # inspect.CO_VARARGS | inspect.CO_VARKEYWORDS
_VARIABLES = ("LOAD_FAST", "LOAD_DEREF", "LOAD_NAME", "LOAD_GLOBAL")


def is_constant(message: object, frame: FrameType) -> bool:
    """Whether the function has this literal, or reads it as in `FAILED`, `texts.FAILED` or `TEXTS[code]`."""
    if type(message) is str and message in list_literals(frame.f_code):
        return True
    names, variables = frame.f_code.co_names, frame.f_globals
    is_script = frame.f_code.co_name == "<module>"  # All its variables are global.
    values: list[object] = []
    for name in variables.keys() & names:
        if name.isupper() or not is_script:
            values.append(variables.get(name))
        values += _list_members(name, variables.get(name), names)
    if frame.f_code.co_varnames[:1] == ("self",):
        for kind in type(frame.f_locals.get("self")).__mro__:
            values += _list_members("self", kind, names)
    return any(each is message for each in values)


def may_pass_on(message: object, frame: FrameType) -> bool:
    """Whether the function may have got the message from its caller, as a helper for logging does."""
    code = frame.f_code
    parameters = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    return bool(code.co_flags & _HAS_STARS) or any(
        frame.f_locals.get(name) is message for name in parameters
    )


def _list_members(name: str, owner: Any, names: tuple[str, ...]) -> list[object]:
    """Return these attributes of a module or class, and the values of an enum or a constant dictionary."""
    # `isinstance` would wake a lazy object of the program.
    is_namespace = issubclass(type(owner), type) or type(owner) is ModuleType
    members: Any = vars(owner) if is_namespace else owner
    if is_namespace:
        return [*map(members.get, names), *islice(members.get("_value2member_map_", ()), _MEMBERS)]
    return list(islice(members.values(), _MEMBERS)) if type(owner) is dict and name.isupper() else []


def find_argument_in(text: str, frame: FrameType) -> str:
    """Return the part of `text` that is an argument of the running call, or else all of it.

    The result of an f-string is gone, so only its first words show where it begins.
    """
    for first, is_whole in _list_arguments(frame.f_code, frame.f_lasti):
        values: list[Any] = [first.argval]
        if first.opname.startswith(_VARIABLES):
            name = first.argval[-1] if "_LOAD_FAST" in first.opname else first.argval  # It may load two.
            value = frame.f_locals.get(name, frame.f_globals.get(name))
            values = [value] if is_whole else _list_members(name, value, frame.f_code.co_names)
        for value in (each for each in values if type(each) is str and each):
            if (start := text.find(value if is_whole else GAP().split(value)[0])) >= 0:
                return value if is_whole else text[start:]
    return text


@lru_cache(maxsize=256)
def _list_arguments(code: CodeType, offset: int) -> list[tuple[Instruction, bool]]:
    """Return the first instruction of each argument that begins with a name or a literal, and whether it is all."""
    *before, call = (each for each in get_instructions(code) if each.offset <= offset)
    # The last instruction of an expression spans all of its source text, so the search runs backwards.
    arguments: list[list[Instruction]] = []
    for each in takewhile(lambda each: is_within(each.positions, call.positions), reversed(before)):
        if arguments and is_within(each.positions, arguments[-1][0].positions):
            arguments[-1].append(each)
        elif each.positions != call.positions:
            arguments.append([each])
    loads = ("LOAD_CONST", *_VARIABLES)
    return [(each[-1], len(each) == 1) for each in arguments[::-1] if each[-1].opname.startswith(loads)]

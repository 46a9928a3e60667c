"""Reads the bytecode that follows a log call, to learn what the rest of an `except` block will do.

Many handlers log a sentence first and the exception afterwards. Both calls describe one failure. The library could hold
the sentence back and wait for the exception, but a signal would then lose the report. So it looks ahead instead.

An answer is true only if it holds on every path through the code. In doubt, each log call is an error of its own.
"""

from __future__ import annotations

import functools
from dis import get_instructions
from itertools import pairwise

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Container, Iterator
    from dis import Instruction
    from types import CodeType, FrameType

# These are names as `_list_names` writes them.
_SHOWS = frozenset((".exception", ".print_exc", ".print_exception", "print_exc", "print_exception"))
_FORMATS = frozenset(dot + name for dot in (".", "") for name in ("format_exc", "format_exception"))
_ERROR_LEVELS = frozenset((".error", ".critical", ".fatal"))
_QUIET_LEVELS = frozenset((".debug", ".info"))  # These are often turned off.
_WRITES = _ERROR_LEVELS | {".warning", ".warn", ".log", ".write", "print"}
_LEAVES = ("POP_EXCEPT", "RETURN_VALUE", "RETURN_CONST", "RAISE_VARARGS", "RERAISE")
_OUTSIDE = -1  # No instruction has this offset.


def shows_exception_next(frame: FrameType) -> bool:
    """Whether the function will log or print the exception before it leaves the `except` block, or returns."""
    return _shows_exception_after(frame.f_code, frame.f_lasti)


@functools.lru_cache(maxsize=256)
def _shows_exception_after(code: CodeType, offset: int) -> bool:
    instructions = list(get_instructions(code))
    return bool(_follow_paths(instructions, offset, set(_find_showing(instructions))))


@functools.lru_cache(maxsize=256)
def ends_handling(code: CodeType, offset: int) -> bool:
    """Whether the `except` block around this offset ends without a `raise`."""
    instructions = list(get_instructions(code))
    ends = {each.offset for each in instructions if each.opname == "POP_EXCEPT"}
    return bool(_follow_paths(instructions, offset, ends))


@functools.lru_cache(maxsize=256)
def list_raises_after(code: CodeType, offset: int) -> frozenset[int]:
    """If the `except` block around this offset always goes on to a `raise`, return the lines of these statements."""
    instructions = list(get_instructions(code))
    return _list_raises(instructions, [offset])


@functools.lru_cache(maxsize=256)
def list_unconditional_raises(code: CodeType) -> frozenset[int]:
    """Return the lines of the `raise` statements in those `except` blocks that always end with one."""
    instructions = list(get_instructions(code))
    starts: list[int] = []
    for before, each in pairwise(instructions):
        if each.opname == "PUSH_EXC_INFO":
            starts.append(each.offset)
        elif before.opname == "CHECK_EXC_MATCH":
            # The block follows this jump, and its target may be a bare `except:`.
            starts += each.offset, each.argval - 1
    return _list_raises(instructions, starts)


@functools.lru_cache(maxsize=256)
def catches_everything(code: CodeType, offset: int) -> bool:
    """Return whether the innermost `except` block around this offset catches `Exception` or more.

    The last clause before the offset may be another one, because the block may contain a `try` statement of its own.
    """
    instructions = list(get_instructions(code))
    call = max((each.offset for each in instructions if each.offset <= offset), default=0)
    return any(
        call in _find_ends(instructions, start, {call}) for start in _find_catch_alls(instructions)
    )


def _find_catch_alls(instructions: list[Instruction]) -> Iterator[int]:
    """Yield the offset after which each block of `except Exception`, `except BaseException` or `except:` begins."""
    # A bare `except:` discards the exception at the place where another clause would compare it.
    discards = {each.offset for each in instructions if each.opname == "POP_TOP"}
    for before, each, after in zip(instructions, instructions[1:], instructions[2:], strict=False):
        is_bare = each.opname == "PUSH_EXC_INFO" and after.offset in discards
        is_wide = each.opname == "CHECK_EXC_MATCH" and before.argval in ("Exception", "BaseException")
        if is_bare or is_wide:
            yield after.offset
        if each.opname == "CHECK_EXC_MATCH" and after.argval in discards:  # It follows another clause.
            yield after.argval


def _list_raises(instructions: list[Instruction], starts: list[int]) -> frozenset[int]:
    """Lines identify the statements, because the compiler may copy an instruction to several offsets."""
    lines = {
        each.offset: (each.positions and each.positions.lineno) or 0
        for before, each in pairwise(instructions)
        # `raise … from None` disowns the exception that was caught.
        if each.opname == "RAISE_VARARGS" and not (each.arg == 2 and before.argrepr == "None")
    }
    return frozenset(lines[end] for start in starts for end in _follow_paths(instructions, start, lines))


def _follow_paths(instructions: list[Instruction], start: int, goals: Container[int]) -> set[int]:
    """Return the `goals` at which the paths after the offset `start` end, or none if a path leaves the block first."""
    ends = _find_ends(instructions, start, goals)
    return set() if _OUTSIDE in ends else ends


def _find_ends(instructions: list[Instruction], start: int, goals: Container[int]) -> set[int]:
    """Return the `goals` at which the paths after the offset `start` end, and `_OUTSIDE` if a path leaves the block."""
    indexes = {each.offset: index for index, each in enumerate(instructions)}
    pending = [sum(each.offset <= start for each in instructions)]
    seen: set[int] = set()
    reached: set[int] = set()
    while pending:
        if (index := pending.pop()) in seen:
            continue
        seen.add(index)
        if index < len(instructions) and instructions[index].offset in goals:
            reached.add(instructions[index].offset)
            continue
        if index == len(instructions) or (name := instructions[index].opname) in _LEAVES:
            reached.add(_OUTSIDE)
            continue
        if "JUMP" in name or name in ("FOR_ITER", "SEND"):
            pending.append(indexes[instructions[index].argval])
        if not name.startswith("JUMP") or "_IF_" in name:
            pending.append(index + 1)
    return reached


def _find_showing(instructions: list[Instruction]) -> Iterator[int]:
    """The offsets of the calls that show the exception, and of the loops over the lines of its traceback.

    Bytecode has no types, so this goes by the names that each statement uses.
    """
    exceptions: set[str] = set()  # the variables of `except … as`
    tracebacks = set(
        _FORMATS
    )  # These functions give its text, and so do variables that were assigned from them.
    names: set[str] = set()  # The present statement has used these so far.
    is_clause = False
    for before, each in pairwise(instructions):
        if each.opname.startswith("STORE_"):
            variable, *loaded = _list_names(each)  # It may also load a variable.
            if is_clause:
                exceptions.add(variable)
            elif names & tracebacks:
                tracebacks.add(variable)
            names, is_clause = set(loaded), False
        elif each.opname == "POP_TOP":
            names, is_clause = set[str](), False
        elif each.opname == "CHECK_EXC_MATCH" or each.opname.startswith("POP_JUMP"):
            names, is_clause = set[str](), is_clause or each.opname == "CHECK_EXC_MATCH"
        elif each.opname == "GET_ITER" and names & tracebacks:
            yield each.offset
        elif each.opname.startswith("CALL"):
            if _shows_exception(names, exceptions, tracebacks):
                yield each.offset
        elif (used := _list_names(each))[-1:] == ["exc_info="] and _is_false(before):
            names.update(used[:-1])
        else:
            names.update(used)


def _shows_exception(names: set[str], exceptions: set[str], tracebacks: set[str]) -> bool:
    """Whether a statement with these names logs or prints the exception."""
    if names & _QUIET_LEVELS:
        return False
    if names & _SHOWS or "exc_info=" in names or {".opt", "exception="} <= names:
        return True
    if names & _WRITES and names & tracebacks:
        return True
    # Other objects also have a method `error`, such as the flash messages of Django.
    has_logger = any("log" in name.lower() for name in names)
    return has_logger and bool(names & _ERROR_LEVELS and names & exceptions)


def _is_false(instruction: Instruction) -> bool:
    return instruction.opname.startswith("LOAD_") and instruction.argrepr in ("False", "None")


def _list_names(instruction: Instruction) -> list[str]:
    """The variables that it names, an attribute as `.name`, or the keywords of a call as `name=`."""
    kind, value = instruction.opname, instruction.argval
    names: list[object] = list(value) if isinstance(value, tuple) else [value]  # pyright: ignore[reportUnknownArgumentType]
    if kind == "LOAD_CONST":
        return [f"{name}=" for name in names] if isinstance(value, tuple) else []
    if kind.endswith(("_ATTR", "_METHOD")):
        return [f".{value}"]
    return list(map(str, names)) if kind.startswith(("LOAD_", "STORE_")) else []

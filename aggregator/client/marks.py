"""Marks on exceptions, so that one failure counts once, however often it is logged, raised and wrapped.

The first report with a stack trace stands. A mere log line gives way to the wrapper, because one log statement may tell
of many different bugs. A sentence that does not even name the exception is replaced by any later report of it.

Programs send `vars(error)` as JSON, so to an encoder each mark must look like plain numbers, strings and sequences.
"""

from __future__ import annotations

import contextlib
import functools
import sys
from dis import opmap

from aggregator.client.capture import members_of
from aggregator.client.look_ahead import ends_handling, list_raises_after, list_unconditional_raises

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from types import CodeType, FrameType, TracebackType
    from typing import Any

    from aggregator.client.capture import ExceptionSnapshot

MARK = "__aggregator_id__"  # on an exception that was reported, so that no hook reports it again
WRAPPED = "__aggregator_wrapped__"  # a wrapper has inherited its report
LINE = "__aggregator_line_id__"
SENTENCE = "__aggregator_sentence_id__"  # A handler has logged a line that does not name the exception.
SHOWN = "__aggregator_shown__"  # It names the handler and the function that have logged or printed the exception.
RAISES = "__aggregator_raises__"  # It names the handler, and the lines in which it will raise.

_RAISE = opmap["RAISE_VARARGS"]
# Python itself raises these at a `raise` instruction: for an `assert`, and for a value that is no exception.
_IMPLICIT = (AssertionError, TypeError)
_RESETS = frozenset(("with_traceback", "__traceback__"))


class Catches:
    """Counts how often one exception object has failed a piece of work.

    A failed task raises the same object in every request that awaits it. Within one request, several handlers may see
    the object, but each of them only once. So the handler that has caught it most often knows the number of failures.
    A handler that raises again does not count, because a recursion or a decorator passes through it several times.
    """

    __slots__ = ("_most", "_seen")

    def __init__(self, exception: BaseException) -> None:
        self._most = 1
        # By code and offset of a call in a handler: its count, and the identity of its last catch.
        self._seen: dict[tuple[CodeType, int], tuple[int, object]] = {}
        if (traceback := exception.__traceback__) and exception is sys.exception():
            place = traceback.tb_frame.f_code, traceback.tb_frame.f_lasti
            self._seen[place] = 1, _identify_catch(traceback)

    def is_further_failure(self, exception: BaseException) -> bool:
        """Whether the handler that reports it now has caught it more often than any handler before.

        Several calls in one run of a handler see the same traceback object, and count as one catch.
        """
        traceback = exception.__traceback__
        if traceback is None or exception is not sys.exception():
            return False
        place = traceback.tb_frame.f_code, traceback.tb_frame.f_lasti
        count, last = self._seen.get(place, (0, None))
        if last == _identify_catch(traceback) or (count and not ends_handling(*place)):
            return False
        self._seen[place] = count + 1, _identify_catch(traceback)
        before, self._most = self._most, max(self._most, count + 1)
        return self._most > before


def _identify_catch(traceback: TracebackType) -> object:
    """Return the id of the traceback, because the object would keep frames alive that the program may discard.

    A traceback only grows when its exception is raised again, so the id stays unique. But asyncio's tasks and
    `raise error.with_traceback(None)` replace it, and its successor may get the same id. Only then is the object kept.
    """
    events = sys.modules.get("asyncio.events")
    if events and events._get_running_loop():
        return traceback
    node: TracebackType | None = traceback
    while node is not None:
        code = node.tb_frame.f_code
        if code.co_code[node.tb_lasti] == _RAISE and not _RESETS.isdisjoint(code.co_names):
            return traceback
        node = node.tb_next
    return id(traceback)


class Mark(list["Any"]):
    """The id and place of a report. It is a list, because orjson refuses the subclasses of `tuple`.

    A pool pickles the exception for the parent, and may then end this process. The parent treats the exception as
    reported, so `release` must hand the report over first.
    """

    release: Callable[[], None]
    chain: list[ExceptionSnapshot] | None = None  # as it was reported, because the traceback may grow
    catches: Catches | None = None

    def __reduce__(self) -> tuple[type, tuple[list[object]]]:
        with contextlib.suppress(Exception):
            self.release()
        return tuple, (list(self),)


def pickle_with_report(reduced: tuple[Any, ...], exception: BaseException) -> tuple[Any, ...]:
    """Extend a result of `__reduce__` that rebuilds `exception`, so that the other process does not count it again.

    Most exceptions take their marks along, but a class such as `JSONDecodeError` pickles only its arguments.
    """
    mark = tuple(read_mark(exception))
    if not mark[0] or len(reduced) != 2 or type(exception).__setattr__ is not BaseException.__setattr__:
        return reduced
    return *reduced, {MARK: mark}, None, None, BaseException.__setstate__


def find_report(exception: BaseException) -> str:
    """The id of the record that contains `exception` already, or "". Another process may have reported it.

    A group in which all members were reported says nothing new.
    """
    own = read_mark(exception)[0]
    if own or not members_of(exception):
        return own
    ids = [find_report(member) or inherit_report(member) for member in members_of(exception)]
    return ids[0] if all(ids) else ""


def inherit_report(wrapper: BaseException, place: int = 0) -> str:
    """Mark `wrapper` as reported if one of its causes is. Returns the id of that record, or "".

    Only the first wrapper inherits it. A program may keep an exception, and name it as the cause of later failures.
    """
    for cause in _list_causes(wrapper):
        if not _read(cause, WRAPPED, False) and (record_id := _find_own_report(cause)):
            object.__setattr__(cause, WRAPPED, True)
            object.__setattr__(wrapper, MARK, (record_id, place))
            return record_id
    return ""


def _find_own_report(exception: BaseException) -> str:
    """Like `find_report`, but follows no causes, which may form a cycle."""
    ids = [_find_own_report(member) for member in members_of(exception)]
    return read_mark(exception)[0] or (ids[0] if ids and all(ids) else "")


def mark_line(exception: BaseException, record_id: str) -> None:
    """Note the record of a log line that has the text of `exception`."""
    object.__setattr__(exception, LINE, record_id)


def mark_replaceable(exception: BaseException) -> None:
    """Let the report of a wrapper replace the report of `exception`, as it replaces a log line."""
    object.__setattr__(exception, WRAPPED, True)
    mark_line(exception, find_report(exception))


def mark_shown(exception: BaseException, caller: FrameType) -> None:
    """Note that `caller` logs or prints the exception. The mark ends when the exception leaves its handler."""
    object.__setattr__(exception, SHOWN, (id(exception.__traceback__), id(caller.f_code)))


def is_shown_by(exception: BaseException, caller: FrameType) -> bool:
    """Whether the exception was logged or printed by this function, or within its `except` block."""
    traceback = exception.__traceback__
    handler, function = _read(exception, SHOWN, (0, 0))
    if traceback is None or handler != id(traceback):
        return False
    return function == id(caller.f_code) or traceback.tb_frame is caller


def expect_raise(exception: BaseException) -> bool:
    """Return whether the running handler of `exception` is certain to end with a `raise`, and mark it if so."""
    traceback = exception.__traceback__
    if traceback is None or exception is not sys.exception():
        return False
    code, offset = traceback.tb_frame.f_code, traceback.tb_frame.f_lasti
    # Most handlers raise nothing, and the search in the bytes is far quicker than the cache.
    if _RAISE not in code.co_code[offset::2] or not (raises := _list_raises(code, offset)):
        return False
    if _read(exception, RAISES, (0, None))[1] is raises:  # The same call has caught the object again.
        mark_sentence(exception, "")
    with contextlib.suppress(Exception):  # The class may refuse attributes.
        object.__setattr__(exception, RAISES, (id(traceback), raises))
    return True


@functools.lru_cache(maxsize=256)
def _list_raises(code: CodeType, offset: int) -> tuple[int, ...]:
    """Each call in a handler gets a tuple of its own, so the identity of that tuple names the call."""
    return tuple(list_raises_after(code, offset))


def has_line(exception: BaseException) -> bool:
    return bool(_read(exception, LINE, ""))


def replaces_line(exception: BaseException) -> bool:
    """Whether a report of `exception` would withdraw a line that one of its handlers has logged."""
    for failure in list_failures(exception):
        causes = list(_list_causes(failure))
        if any(map(has_line, causes)) or any(_read(each, SENTENCE, "") for each in (failure, *causes)):
            return True
    return False


def list_failures(exception: BaseException) -> list[BaseException]:
    """Return `exception` and the members of its groups. The handlers of each of them may have logged a line."""
    failures, seen = [exception], {id(exception)}
    for failure in failures:  # The list grows meanwhile. Causes may form a cycle.
        *_, last = failure, *_list_causes(failure)
        members = [each for each in members_of(last) if id(each) not in seen]
        seen.update(map(id, members))
        failures += members
    return failures


def take_line(wrapper: BaseException) -> str:
    """Remove the mark of `mark_line` from a cause of `wrapper`. Returns its id, or ""."""
    return _take_mark(_list_causes(wrapper), LINE)


def mark_sentence(exception: BaseException, record_id: str) -> None:
    """Note the record of a log line that the handler of `exception` has written before its `raise`."""
    object.__setattr__(exception, SENTENCE, record_id)


def take_sentence(exception: BaseException) -> str:
    """Remove the mark of `mark_sentence` from an exception or one of its causes. Returns its id, or ""."""
    return _take_mark((exception, *_list_causes(exception)), SENTENCE)


def _take_mark(exceptions: Iterable[BaseException], name: str) -> str:
    for each in exceptions:
        if record_id := _read(each, name, ""):
            object.__setattr__(each, name, "")
            return record_id
    return ""


def _list_causes(wrapper: BaseException) -> Iterator[BaseException]:
    """They end at a group, because its members are failures of their own."""
    seen = {id(wrapper)}
    while not members_of(wrapper):
        if (cause := _find_wrapped(wrapper)) is None or id(cause) in seen:
            return
        yield cause
        seen.add(id(cause))
        wrapper = cause


def _find_wrapped(wrapper: BaseException) -> BaseException | None:
    """Return the cause, or the exception whose handler has raised `wrapper` unconditionally and without `from`."""
    caught, last = wrapper.__context__, wrapper.__traceback__
    if caught is None or last is None or wrapper.__suppress_context__:
        return wrapper.__cause__
    while last.tb_next is not None:
        last = last.tb_next
    code, handler = last.tb_frame.f_code, caught.__traceback__
    if handler is None or handler.tb_frame is not last.tb_frame or code.co_code[last.tb_lasti] != _RAISE:
        return None
    if type(wrapper) in _IMPLICIT and type(wrapper).__name__ not in code.co_names:
        return None
    reporter, raises = _read(caught, RAISES, (0, ()))
    is_expected = reporter == id(handler) and last.tb_lineno in raises
    return caught if is_expected or last.tb_lineno in list_unconditional_raises(code) else None


def read_mark(exception: BaseException) -> tuple[str, int]:
    """The id of the record, and the place if the program itself has reported the exception."""
    return _read(exception, MARK, ("", 0))


def _read(exception: BaseException, name: str, default: Any) -> Any:
    try:
        return exception.__dict__.get(name, default)
    except Exception:  # it defines its attributes itself
        return default

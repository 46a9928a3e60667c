"""One call that logs an error. An exception names the error if the call has one, and else its format does.

The format is the message that the program has written, before an adapter, a processor or a logger changes it.
`LogCall.set_format` has the rule for all loggers.
"""

from __future__ import annotations

import os
import re
import sys
from itertools import islice
from traceback import walk_stack, walk_tb

from aggregator.client.authors.formats import find_author_frame, find_format
from aggregator.client.authors.literals import is_constant, may_pass_on
from aggregator.client.capture import LINE_CHARS, find_caller, is_library, read_message
from aggregator.client.log_fields import read_log_fields
from aggregator.client.logged.adapters import adds_only_literals, find_adapter_call, read_given_message
from aggregator.client.logged.masking import choose_text, is_unmasked, keep_rendered_words
from aggregator.client.logged.structlog_calls import fill_in, find_awaiting_caller, read_given_event
from aggregator.client.printed import find_crash
from aggregator.client.reraise import find_told, is_raised_next, tells_of
from aggregator.output import dask
from aggregator.output.http_status import find_status

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping
    from types import FrameType
    from typing import Any

VALUES = r"%(?:\(\w+\))?[^a-zA-Z%]*[a-zA-Z]|\{[^{}]*\}"  # in the template of a message
FRAMES_OF_STRUCTLOG = 12  # between the program and `logging`
TRACEBACK = "Traceback (most recent call last)"
ARGUMENTS = 32  # that are searched


class LogCall:
    """`arguments` fill the `template`, as a sequence or a map. `extra` has the fields of a log record."""

    def __init__(
        self, text: str, template: str, exc_info: Any, arguments: Any, extra: Mapping[str, Any]
    ) -> None:
        self.text = text[:LINE_CHARS]
        self._whole_text = text
        self.message = self.text  # It lacks what an adapter has added to the text.
        self._caller: FrameType | None = None
        # This function awaits the call, which runs in another thread.
        self._awaiting: FrameType | None = None
        self.template = template
        self.exc_info = exc_info
        self.arguments = arguments
        self.extra = extra
        self.fields: Iterable[Mapping[str, Any]] = ()  # structlog keeps its fields apart from `extra`.
        self.logger = ""  # structlog's own loggers have no name.
        self._given: BaseException | None = None
        self.is_held = False  # its exception is raised further, so its report waits for the outcome

    def set_format(self, given: object, is_filled: bool) -> None:
        """Name the error after the message that the program has given, if that is a constant or `is_filled` in.

        An f-string has no format, so the node finds the values in its text. A computed format must not bring back what
        the program has masked in the text.
        """
        if is_filled:
            is_format = self._is_constant(given) or is_unmasked(str(given), self._whole_text)
            self.template = str(given) if is_format else ""
        elif given is None or self._is_constant(given):  # A call of structlog may have only fields.
            self.template = choose_text(str(given), self.text)
        else:
            self.template = ""

    def _is_constant(self, given: object) -> bool:
        if self._awaiting:  # Its callers leave the stack while it waits.
            return is_constant(given, self._awaiting)
        frame = self.find_caller()
        while not is_constant(given, frame):
            if frame.f_back is None or not may_pass_on(given, frame):
                return False
            frame = frame.f_back
        return True

    def find_caller(self) -> FrameType:
        self._caller = self._caller or find_caller()
        return self._awaiting or self._caller

    def name_logger(self) -> str:
        """Return the name that the call's log line shows. For a logger without a name, that is the caller's module."""
        return self.logger or str(self.find_caller().f_globals.get("__name__"))

    def read_adapter(self, adapted: object) -> None:
        """Take the call as if the program had given it to a plain logger. The logger has got the message `adapted`."""
        call = find_adapter_call()
        given = call and read_given_message(call, adapted)
        if call is None or given is adapted or not issubclass(type(given), str):
            return
        is_filled, words = bool(call.f_locals.get("args", self.arguments)), str(given)
        if is_filled:
            self.set_format(given, is_filled)
        if type(adapted) is not str or not words or words not in adapted:
            return
        before, _, after = adapted.partition(words)
        if not is_filled and adds_only_literals(call, (before, after)) and self._is_constant(given):
            return  # The whole text is constant.
        self.message = self._whole_text.removeprefix(before).removesuffix(after)[:LINE_CHARS]

    def read_structlog(self) -> None:
        """Take the call as the program made it, but without the words and fields that the rendered line lacks."""
        caller = sys._getframe(1)  # pyright: ignore[reportPrivateUsage] - `inspect` takes 10 ms to import
        for frame, _ in islice(walk_stack(caller), FRAMES_OF_STRUCTLOG):
            if frame.f_code.co_name == "_process_event":  # A processor logs an error of its own.
                return
            if frame.f_code.co_name == "_proxy_to_logger":
                event, fields = frame.f_locals["event"], frame.f_locals["event_kw"]
                arguments = fields.get("positional_args") or ()
                rendered, self.text = self._whole_text, fill_in(event, arguments)
                if type(event) is str:
                    self.text = keep_rendered_words(self.text, rendered)
                self.message, self._awaiting = self.text, find_awaiting_caller()
                given, filled = read_given_event(frame)
                self.set_format(given, is_filled=bool(arguments or filled))
                self.exc_info = fields.get("exc_info")
                self.arguments = (*arguments, *filled, *fields.values())
                self.fields = _yield_rendered_fields(frame, rendered)
                return

    def find_quoted_traceback(self) -> list[str]:
        """Dask logs the exception of a task only as text."""
        if not self.text.startswith(dask.START):
            return []
        return dask.restore_traceback(self._whole_text).splitlines()

    def find_exceptions(self) -> tuple[BaseException | None, BaseException | None]:
        """Return the exception that is the error, or else, as the second item, the handled one that the text names."""
        exception = find_exception(self.exc_info, self.text)
        if exception is not None:
            return exception, None
        if (crash := find_crash()) is not None and tells_of(self.text, crash):
            return crash, None
        given = self._given = self._find_argument()
        if given is None:
            return None, find_told(self.text)
        # An outer handler sees more frames, and may wrap the exception.
        is_raised_further = given is sys.exc_info()[1] and is_raised_next(given)
        return (None, given) if is_raised_further else (given, None)

    def needs_place(self, exception: BaseException) -> bool:
        """Whether it is an argument without a frame of the program, such as a timeout that `gather` returns."""
        files = (frame.f_code.co_filename for frame, _ in walk_tb(exception.__traceback__))
        return exception is self._given and all(map(is_library, files))

    def _find_argument(self) -> BaseException | None:
        """`str(error)` and `repr(error)` stand for the exception that is being handled."""
        given: Any = self.arguments or ()
        arguments: list[Any] = list(
            islice(given.values() if hasattr(given, "values") else given, ARGUMENTS)
        )
        for each in (*arguments, *self.extra.values()):
            # `isinstance` would wake a lazy object of the program
            if issubclass(type(each), Exception):
                return each
        handled, texts = sys.exc_info()[1], [each for each in arguments if type(each) is str and each]
        if texts and isinstance(handled, Exception):
            is_shown = read_message(handled) in texts or any(
                each.startswith(f"{type(handled).__name__}(") for each in texts
            )
            return handled if is_shown else None
        return None

    def find_dependency_format(self) -> str | None:
        """Return the format string if a dependency makes this call. See `find_format`."""
        message, author = self.template or self.extra.get("msg"), find_author_frame(frame=self._awaiting)
        return find_format(message, self.extra.get("pathname", ""), author)

    def has_words(self) -> bool:
        return bool(re.search(r"\w", re.sub(VALUES, "", self.template)))

    def make_fingerprint(self, caller: FrameType) -> tuple[str, ...]:
        """Empty if the template has no words, as in `%s: %s`. Then only the text says which error it is."""
        if not self.has_words():
            return ()
        status = find_status(self.message, self.template)
        return self.template, _name_place(caller), *([status] if status else [])


def _yield_rendered_fields(call: FrameType, rendered: str) -> Iterator[dict[str, str]]:
    """Yield one map with the given and the bound fields. It is lazy, because a mere repeat needs no fields."""
    sources = [call.f_locals["event_kw"], getattr(call.f_locals.get("self"), "_context", {})]
    fields = read_log_fields(sources)
    yield {name: text for name, text in fields.items() if keep_rendered_words(text, rendered) == text}


def find_exception(exc_info: Any, text: str) -> BaseException | None:
    """The exception that an error was logged with. RQ and many programs write the traceback into the text."""
    if isinstance(exc_info, BaseException):
        return exc_info
    if hasattr(exc_info, "__getitem__"):
        return exc_info[1]
    return sys.exc_info()[1] if exc_info or TRACEBACK in text else None


def _name_place(frame: FrameType) -> str:
    module = str(frame.f_globals.get("__name__"))
    if module in ("__main__", "__mp_main__"):  # a script is known by its file
        module = os.path.basename(frame.f_code.co_filename)
    return f"{module}.{frame.f_code.co_qualname}"

"""One call that logs an error. An exception names the error if the call has one, and else its format does."""

from __future__ import annotations

import os
import re
import sys
from itertools import islice
from traceback import walk_stack, walk_tb

from aggregator.client.authors.formats import find_author_frame, find_format
from aggregator.client.capture import LINE_CHARS, is_library, read_message
from aggregator.client.log_fields import read_log_fields
from aggregator.client.logged.masking import keep_rendered_words
from aggregator.client.logged.structlog_calls import fill_in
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
        self.template = template
        self.exc_info = exc_info
        self.arguments = arguments
        self.extra = extra
        self.fields: Iterable[Mapping[str, Any]] = ()  # structlog keeps its fields apart from `extra`.
        self._given: BaseException | None = None
        self.is_held = False  # its exception is raised further, so its report waits for the outcome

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
                # An f-string is its own template.
                self.template = str(event) if arguments else self.text
                self.exc_info = fields.get("exc_info")
                # the default logger has filled in its arguments already
                filled = frame.f_back.f_locals.get("args", ()) if frame.f_back else ()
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
        return find_format(
            self.template or self.extra.get("msg"), self.extra.get("pathname", ""), find_author_frame()
        )

    def has_words(self) -> bool:
        return bool(re.search(r"\w", re.sub(VALUES, "", self.template)))

    def make_fingerprint(self, caller: FrameType) -> tuple[str, ...]:
        """Empty if the template has no words, as in `%s: %s`. Then only the text says which error it is."""
        if not self.has_words():
            return ()
        status = find_status(self.text, self.template)
        return self.template, _name_place(caller), *([status] if status else [])


def _yield_rendered_fields(call: FrameType, rendered: str) -> Iterator[dict[str, str]]:
    """Yield one map with the given and the bound fields. It is lazy, because a mere repeat needs no fields."""
    sources = [call.f_locals["event_kw"], getattr(call.f_locals.get("self"), "_context", {})]
    if variables := sys.modules.get("structlog.contextvars"):
        sources.append(variables.get_contextvars())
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

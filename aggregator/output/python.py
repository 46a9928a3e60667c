"""Reads the tracebacks of Python, with causes, contexts and groups of exceptions.

`aggregator exec` writes a function as `shop.cart:Cart.total` where it can, because Python prints only `total`.

A log does not mark the end of a message, so an exception whose message has several lines may get another signature than
the library gives it.
"""

import re

from aggregator.base import limits
from aggregator.output import cpp, faulthandler, ray
from aggregator.output.noise import is_closing, is_other
from aggregator.output.raised import AT, CAUSE, CONTEXT, Frame, Link, Raised, split_type

HEADERS = ("Traceback (most recent call last):", "Exception Group Traceback (most recent call last):")
_QUOTES = '"""'
LINKS: dict[str, Link] = {CAUSE: "cause", CONTEXT: "context"}
MESSAGE_LINES = 100  # more text is not a message, but what the program printed later

_FRAME = re.compile(
    r'^  File "(?P<file>[^"\n]{0,4096})", line (?P<line>\d{1,9})(?:, in (?P<function>.{1,512}))?$'
)
_NAMED = re.compile(r"^(?P<module>[\w.]{1,256}):(?P<function>[\w.<>]{1,256})$")
_RAISED = re.compile(
    r"^(?P<type>[^\W\d][\w.<>]{0,255}(?:(?<=RayTaskError)\(\w{1,99}\))?)"
    r"(?::(?: |$|(?=\n))(?P<message>.*))?$",  # The journal removes the space at the end of a line.
    re.DOTALL,
)
# A group has a margin. Each of its members has one that is two columns further right.
_MARGIN = re.compile(
    r"^(?P<indent>(?:  ){1,32})"
    r"(?:\|(?: (?P<text>.*))?|\+ (?P<header>Exception Group .*)"
    r"|(?P<border>(?P<first>\+-)?\+-{3,99}(?P<number> [\d.]{1,9} -{3,99})?))$"
)
# Python says this only when it prints an exception. It is not part of the exception's own message.
_HINT = re.compile(
    r"(?<=[^.])\. Did you forget to import '[\w.]{1,100}'\??$|\. Did you mean: '\w{1,100}'\?(?: Or .{1,200})?$"
)
# Python goes on after these exceptions. Most come while it shuts down.
_IGNORED = (
    "Exception ignored ",
    "Error in atexit.",
    "Error in sys.excepthook",
    "Exception in thread ",
    "future: <",
    "handle: <",
)
_ONE_LINE_TYPES = (
    "KeyError",
    "IndexError",
    "NameError",
    "AttributeError",
    "ZeroDivisionError",
    "UnboundLocalError",
)
_RAISES_TEXT = re.compile(r"""^raise [\w.]{1,99}\((?:"[^"\\]*+"|'[^'\\]*+')\)""")
_DETAIL = re.compile(
    r"^(?:\s|[\])}]|\[SQL|\[parameters|\(Background|LINE \d|DETAIL:|HINT:|CONTEXT:"
    r"|For (?:more|further|debugging) |CUDA kernel |Compile with |Original Traceback)"
)


def is_start(line: str) -> bool:
    """Whether a traceback begins with `line`. Some exceptions have no frames, but the text of another process."""
    is_header = line in (HEADERS[0], f"  + {HEADERS[1]}")
    return is_header or line.startswith('  File "') or line.endswith("RemoteTraceback: ")


def is_ignored(above: str) -> bool:
    """Whether the traceback below this line did not end its program."""
    return above.startswith(_IGNORED)


class _Chain:
    """Reads the exceptions of a program, or of one member of a group. The one that was raised last comes last."""

    def __init__(self) -> None:
        self.raised = Raised()
        self.is_message = False  # the frames have ended
        self._link: Link = ""
        self._place: Frame | None = None  # without its source line, which follows it
        self._lines: list[str] = []
        self._is_quoted = False  # the message is the traceback of another process
        self._worker_lines = 0  # So many lines of the message precede a Ray worker's last frame.

    def read(self, line: str) -> bool:
        """Returns False if the line does not belong to the traceback any more."""
        if self._is_quoted:
            self._lines.append(line)
            self._is_quoted = line != _QUOTES
        elif line in LINKS and self.is_message:
            self._link = LINKS[line]
        elif line in HEADERS:
            if self.is_message and not self._link:
                return False
            self._begin()
        elif self._link and ray.has_header(line):
            self._continue_worker(line)
        elif self.is_message:
            if self._ends_message(line):
                return False
            if self._worker_lines and _FRAME.match(line):
                self._worker_lines = len(self._lines)
            self._lines.append(line)
            self._is_quoted = len(self._lines) == 2 and line == _QUOTES
        elif line.startswith("  "):
            self._read_frame(line)
        elif line and not is_other(line):  # another thread may log between two frames
            self.is_message = True
            self._lines = [line]
            self._worker_lines = 1 if ray.has_header(line) else 0
        return True

    def finish(self) -> Raised:
        """The exception that was raised last."""
        self._add_frame("")
        text = "\n".join(self._lines).rstrip()
        found = _RAISED.match(text)
        raised = self.raised
        raised.module, raised.type = split_type(found["type"]) if found else ("", "")
        raised.message = _HINT.sub("", (found["message"] or "") if found else text)
        if raised.type.endswith(("SyntaxError", "IndentationError", "TabError")) and self._place:
            # as `str()` of it says
            raised.message += f" ({self._place.file.rpartition('/')[2]}, line {self._place.line})"
        return raised

    def _begin(self) -> None:
        if self._link:
            older = self.finish()
            self.raised = Raised()
            self.raised.children.append((self._link, older))
        self.is_message, self._link, self._place, self._lines = False, "", None, []

    def _ends_message(self, line: str) -> bool:
        if self._worker_lines and ray.ends_message(self._lines, line):
            return True
        # The program has logged this exception and crashed later, unless the message quotes another program's crash.
        is_crash = line.startswith((faulthandler.START, cpp.START))
        if is_crash and not self._lines[-1].rstrip().endswith(":"):
            return True
        is_full = len(self._lines) == self._worker_lines + MESSAGE_LINES
        return is_full or is_other(line) or is_ignored(line)

    def _continue_worker(self, header: str) -> None:
        """Read the header of a further exception in the chain of a Ray worker."""
        if self._worker_lines:
            if not self._lines[-1]:  # This empty line stood below the link.
                self._lines.pop()
            self._lines += [CAUSE if self._link == "cause" else CONTEXT, "", header]
            self._link, self._worker_lines = "", len(self._lines)
        else:  # The program has printed only the message of the `RayTaskError`.
            self._begin()

    def _read_frame(self, line: str) -> None:
        found = _FRAME.match(line)
        if found:
            self._add_frame("")
            self._place = Frame(found["function"] or "", "", found["file"], int(found["line"]))
        elif line.startswith("    "):
            self._add_frame(line.strip())

    def _add_frame(self, source: str) -> None:
        place = self._place
        if place is None or not place.function:  # a `SyntaxError` names a place without a function
            return
        named = _NAMED.match(place.function)
        module, function = (named["module"], named["function"]) if named else ("", place.function)
        source = source[: limits.NAME_CHARS]
        self.raised.frames.append(Frame(function, module, place.file, place.line, None, source))
        self._place = None


def read_python(lines: list[str], start: int) -> tuple[Raised | None, int]:
    """The exception whose traceback begins at `lines[start]`, and the number of the line after it."""
    chains = [_Chain()]  # of the program, of a member of its group, of a member of that one …
    end = start
    for end in range(start, len(lines)):
        line = lines[end]
        margin = _MARGIN.match(line)
        if not margin:
            if not chains[-1].read(line):
                break
            continue
        level = len(margin["indent"]) // 2 - 1
        if margin["border"]:
            level += bool(margin["first"])
            _end_members(chains, max(level, 1))
            if margin["number"] and len(chains) == level:
                chains.append(_Chain())
        elif level < len(chains):
            is_read = chains[level].read(margin["text"] or margin["header"] or "")
            if not is_read and level == 0:
                break
    else:
        end += 1
    _end_members(chains, 1)
    raised = chains[0].finish()
    return (raised if raised.type else None), max(end, start + 1)


def _end_members(chains: list[_Chain], level: int) -> None:
    """Give the members from `level` on to their groups."""
    while len(chains) > level:
        member = chains.pop().finish()
        chains[-1].raised.children.append(("member", member))


def count_foreign_lines(raised: Raised, is_running: bool) -> int:
    """How many of the last lines of the message are later output. Python does not mark the end of a message.

    `is_running`: the program went on, so a line belongs to the message only if something shows that.
    """
    if ray.has_header(raised.message):
        restored = ray.restore_traceback(raised.message)
        raised = read_python(restored, 0)[0] or raised
    lines = raised.message.split("\n")
    source = raised.frames[-1].source if raised.frames else ""
    is_short = _RAISES_TEXT.match(source) or (
        raised.type in _ONE_LINE_TYPES and not source.startswith("raise ")
    )
    for index in range(1 + source.count("\\n"), len(lines)):
        line, above = lines[index], lines[index - 1]
        if not line or _DETAIL.match(line) or above.endswith(":") or not lines[0]:
            continue
        # The message quotes the traceback of a worker, and this is its exception.
        if above.startswith("  ") and _RAISED.match(line) and HEADERS[0] in raised.message:
            continue
        is_heading = (
            index + 1 < len(lines)
            and lines[index + 1].startswith("  ")
            and not AT.match(lines[index + 1])
        )
        if is_closing(line) or ((is_running or is_short) and not is_heading):
            return len(lines) - index
    return 0

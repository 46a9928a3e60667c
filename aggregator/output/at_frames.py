"""Reads the stack traces of JavaScript and Java: `Type: message`, then lines that begin with `at`."""

import re

from aggregator.base import limits
from aggregator.output import dotnet, java, javascript
from aggregator.output.noise import is_other
from aggregator.output.raised import AT, BEFORE, Frame, Raised, Read, reverse_frames, split_type

MESSAGE_LINES = 100  # of a message that begins with a type

_HEAD = re.compile(
    r"^(?P<before>Exception in thread \"[^\"]{0,256}\" |Uncaught "
    r"|Caused by: |\s{1,16}\[cause\]: )?"
    r"(?:<ref \*\d{1,9}> )?"  # Node marks an error that refers to itself
    r"(?P<minified>[\w$]{1,3} \[(?=\w{0,99}(?:Error|Exception)\]))?"  # `r [Error]`: a class, and its `name`
    r"(?P<type>[A-Za-z_$][\w.$]{0,255})(?(minified)\])(?: \[\w{1,99}\])?(?::(?: (?P<message>.*)|$)|$)"
)
# Node prints an error without frames in brackets: `[AggregateError: All promises were rejected] {`.
_BRACKETED = re.compile(r"(?<!\S)\[(?=[\w$]{0,99}(?:Error|Exception)(?: \[\w{1,99}\])?[:\]])")
_CLOSING_BRACKET = re.compile(r"\](?: \{|,)?$")
_BRACKETED_CAUSE = re.compile(rf"^ {{1,16}}\[cause\]: {_BRACKETED.pattern}")
_MEMBERS = re.compile(r"^ {2,16}\[errors\]: \[$")
_CODE = re.compile(r"^ {2,16}code: '(\w{1,99})',?$")
_NESTED = re.compile(r"(?<=...)\$|\$(?=...)")  # a class within a class of Java; `$t` is a minified name
_MORE = re.compile(r"^\s{1,16}\.\.\. (?P<count>\d{1,9}) (?:more|common frames omitted)$")
_BETWEEN = re.compile(
    r"^ {0,9}\.\.\. \d{1,9} lines matching cause stack trace|^ {0,9}--- End of .{0,99} ---$"
)
# `console.error("Upload failed:", error)` prints the type within a line.
_WITHIN = re.compile(
    r"(?<= )(?:[\w.$]{0,99}(?:Error|Exception)(?: \[\w{1,99}\])?|[\w$]{1,3} \[\w{0,99}(?:Error|Exception)\]): "
)
# Playwright's stack trace begins with the call instead of a type, and the steps of its call log precede the frames.
_BROWSER_CALL = re.compile(r"^[a-z]\w{1,40}\.[a-z$][\w$]{1,40}: ")
_BROWSER_STEP = re.compile(r"^ {2,40}(?:-|\d{1,9} \u00d7) ")


def read_at(lines: list[str], head: int, start: int) -> Read:
    """The error whose message begins at `lines[head]`, and whose first frame is `lines[start]`."""
    raised, end = _read_error(lines, head, start)
    reverse_frames(raised)
    return raised, end


def _read_error(lines: list[str], head: int, start: int) -> tuple[Raised, int]:
    first = raised = _read_head(lines[head:start])
    outer: list[Frame] = []  # the frames of the exception that `raised` is the cause of
    # JavaScript prints the properties of an error in braces.
    is_open = start > head and has_no_frames(lines[start - 1])
    causes: dict[int, Raised] = {}  # by the indentation of their properties
    index = start
    while index < len(lines):
        line = lines[index]
        index += 1
        found = _HEAD.match(line)
        if (found and (found["before"] or "").endswith(": ")) or _BRACKETED_CAUSE.match(line):
            end = _find_message_end(lines, index - 1)
            cause = causes[_count_indent(line) + 2] = _read_head(lines[index - 1 : end])
            raised.children.append(("cause", cause))
            outer, raised, index = raised.frames, cause, end
        elif _MEMBERS.match(line):
            members, index = _read_members(lines, index)
            for member in members:
                causes.get(_count_indent(line), first).children.append(("member", member))
        elif is_open and (code := _CODE.match(line)):
            # If all addresses of a host refuse, the message is empty, and `console.error` omits the members.
            if (owner := causes.get(_count_indent(line), first)).type == "AggregateError":
                owner.message = owner.message or code[1]
        elif more := _MORE.match(line):
            shared = min(int(more["count"]), limits.FRAMES - len(raised.frames))
            raised.frames += outer[len(outer) - shared :] if 0 < shared <= len(outer) else []
        elif _BETWEEN.match(line):
            continue
        elif AT.match(line):
            frame = java.read_frame(line) or javascript.read_frame(line) or dotnet.read_frame(line)
            raised.frames += [frame] if frame else []
            is_open = is_open or line.endswith(" {")
        elif line == "}" and is_open:
            break
        elif is_other(line) or not (
            is_open or line.startswith("\t")
        ):  # Java indents suppressed exceptions
            index -= 1
            break
    if first.type == "SyntaxError":
        first.frames = javascript.find_shown_line(lines[max(0, head - BEFORE) : head]) or first.frames
    if first.type == "UnhandledPromiseRejection":  # a long, fixed text comes before the reason
        first.message = (
            first.message.partition('with the reason "')[2].removesuffix('".') or first.message
        )
    return first, index


def _read_members(lines: list[str], start: int) -> tuple[list[Raised], int]:
    """The errors of an `AggregateError` below the line `[errors]: [`, and the index after them."""
    margin = " " * (_count_indent(lines[start - 1]) + 2)
    blocks: list[list[str]] = []
    end = start
    while end < len(lines) and (lines[end].startswith(margin) or not lines[end]):
        line = lines[end].removeprefix(margin)
        # A comma ends each member but the last. A member's further lines are indented, except those of its message.
        if not blocks or (lines[end - 1].endswith(",") and _begins_error(line)):
            blocks.append([line])
        else:
            blocks[-1].append(lines[end].removesuffix(","))
        end += 1
    errors = [block for block in blocks[: limits.EXCEPTIONS] if _begins_error(block[0])]
    members = [_read_error(block, 0, _find_message_end(block, 0))[0] for block in errors]
    for member in members:
        # Otherwise Node's `createConnectionError` would replace the program's function in the title.
        if all(frame.file.startswith("node:") for frame in member.frames):
            member.frames = []
    return members, end


def _begins_error(line: str) -> bool:
    """Whether a member is an error. A promise may also be rejected with a text or an object."""
    return bool(_BRACKETED.match(line) or ((found := _HEAD.match(line)) and _is_type(found["type"])))


def has_no_frames(line: str) -> bool:
    """Whether `line` has the whole head of an error without frames, so that its properties follow."""
    return line.endswith("] {") and bool(_BRACKETED.search(line))


def _count_indent(line: str) -> int:
    return len(line) - len(line.lstrip(" "))


def _find_message_end(lines: list[str], head: int) -> int:
    """The index after the message that begins in `lines[head]`."""
    is_bracketed = _BRACKETED_CAUSE.match(lines[head]) or _BRACKETED.match(lines[head])
    last = min(len(lines), head + 1 + BEFORE)
    for end in range(head + 1, last):
        if AT.match(lines[end]) or _MORE.match(lines[end]):
            return end
        if is_bracketed and _CLOSING_BRACKET.search(lines[end - 1]):
            return end
    return last


def find_head(lines: list[str], first: int, frame: int) -> int:
    """The number of the line, from `first` on, in which the message before a frame begins."""
    window = range(max(first, frame - MESSAGE_LINES), frame)
    for index in reversed(window):
        if _is_uncaught(lines, index):
            return index
    if (call := _find_browser_call(lines, window)) is not None:
        return call
    begin = max((index for index in window if is_other(lines[index])), default=window.start)
    typed = [(index, found) for index in range(begin, frame) if (found := _HEAD.match(lines[index]))]
    sure = [index for index, found in typed if found["before"] or _is_type(found["type"])]
    # A message may have empty lines, but more often they separate it from earlier output.
    gap = max((index for index in range(begin, frame) if not lines[index].strip()), default=-1)
    near = range(max(begin, gap + 1, frame - BEFORE), frame)
    choices = (
        [index for index in sure if index in near]
        or [index for index in near[-1:] if _WITHIN.search(lines[index])]
        or sure[-1:]
        or [
            index
            for index, found in typed
            if index in near and found["type"][0].isupper() and not is_other(lines[index])
        ]
        or [
            index
            for index, found in typed
            if not near and found["type"][0].isupper() and found["message"]
        ][-1:]
        # The message may quote the log of another program.
        or [n for n in window[-BEFORE:] if (found := _HEAD.match(lines[n])) and _is_type(found["type"])][
            -1:
        ]
    )
    return choices[0] if choices else max(near.start, frame - 1)


def _find_browser_call(lines: list[str], window: range) -> int | None:
    last = next((lines[index] for index in reversed(window) if lines[index]), "")
    if not _BROWSER_STEP.match(last):
        return None
    log = max((index for index in window if lines[index] == "Call log:"), default=window.start)
    return next((n for n in reversed(range(window.start, log)) if _BROWSER_CALL.match(lines[n])), None)


def _is_uncaught(lines: list[str], index: int) -> bool:
    """Whether Java or Node announce that the error in this line was not caught."""
    if lines[index].startswith('Exception in thread "'):
        return True
    above = [line for line in lines[max(0, index - 2) : index] if line]
    is_shown = (
        bool(above)
        and javascript.is_pointer(above[-1])
        and any(map(javascript.is_place, lines[max(0, index - 4) : index]))
    )
    return is_shown and bool(_HEAD.match(lines[index]))


def _is_type(name: str) -> bool:
    last = name.rpartition(".")[2]
    return last.endswith(("Error", "Exception", "Throwable", "Rejection")) or (
        last != name and last[:1].isupper()
    )


def _find_opening_bracket(line: str) -> re.Match[str] | None:
    """A log message may precede the bracket, as in `Upload failed: [AggregateError: All promises were rejected] {`."""
    if has_no_frames(line):
        return _BRACKETED.search(line)
    return _BRACKETED_CAUSE.match(line) or _BRACKETED.match(line)


def _read_head(lines: list[str]) -> Raised:
    if (
        "Call log:" in lines
        and _BROWSER_CALL.match(lines[0])
        and not _is_type(lines[0].partition(":")[0])
    ):
        return Raised("Error", "", "\n".join(lines).strip())
    if lines and _CLOSING_BRACKET.search(lines[-1]) and (opening := _find_opening_bracket(lines[0])):
        lines = _CLOSING_BRACKET.sub("", "\n".join(lines)[opening.end() :]).split("\n")
    found = _HEAD.match(lines[0]) if lines else None
    if lines and not (found and _is_type(found["type"])) and (within := _WITHIN.search(lines[0])):
        found = _HEAD.match(lines[0][within.start() :])
    if not found:
        return Raised("Error", "", "\n".join(lines))
    module, type = split_type(_NESTED.sub(".", found["type"]))
    message = "\n".join([found["message"] or "", *lines[1:]])
    return Raised(type, module, message.strip())

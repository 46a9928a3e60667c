"""Whether a text shows the reported exception: its type and its message, apart from quoted values and numbers."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from fnmatch import fnmatchcase

from aggregator.issues.code.built import find_uncompiled
from aggregator.pulls.fix import Crash, find_file
from aggregator.records.record import MESSAGE, ErrorRecord, ExceptionInfo, Frame

_READ_CHARS, _COMPARED_CHARS = 1000, 100  # of a message, with and without its values
_VALUE = re.compile(
    r"""(?<!\w)b?(?:'[^']*(?:'|$)|"[^"]*(?:"|$)|`[^`']*[`'])"""
    r"|(?<![\w./-])[\w.-]*/[\w./-]+"  # a path differs between machines
    r"|\b(?:0x)?(?=[a-f-]{0,40}\d)[\da-f-]{6,}\b|\d+(?:e[+-]?\d+)?"
)
_HINT = re.compile(r"\. Did you (?:mean|forget).*| \[recovered.*")  # only a printed trace has it
_ATTRIBUTE = re.compile(r"(?<=has no attribute )'(\w+)'")  # a name in the code, and no value
# These are the ways in which Node, Firefox, Safari, Bun and Ruby quote the name of a property or a method.
_PROPERTY = re.compile(
    r"""\b(?:reading|setting|evaluating|property|method) \\?['"`](?:[^'"]{0,200}\.)?([\w$#]++)[?!=]?\\?['"]"""
)
_AFTER_DOT = re.compile(r"(?<!\.)\.\s*+((?!\d)[\w$#]+)")
_COMPUTED = re.compile(r"[\w$)\]]\[(?!\d)")
_HIDDEN = re.compile(r"\[(?:redacted|email|card|cut)\]|…")
# This also matches the rest of a word that was partly left out, such as `….csv`.
_WITH_HIDDEN = re.compile(rf"[\w./:-]{{0,200}}(?:{_HIDDEN.pattern}|\[masked\])[\w./-]*+")
_ANY = "anywords"  # Masking takes it for a plain word.

# The ways in which runners print an exception. NAME stands for its type, and the group is its message.
_HEADING = r"(?:[\w$<>]{1,80}(?:\.|::|\\)){0,12}NAME(?: \[\w+\])?"
_FORMS = (
    rf"^(?:E |Caused by:| *\[cause\]:)?[ \t|#]*+{_HEADING}(?:$|:\s+(.*)|:$)",
    r'^ *(?:Error name: +"NAME"\s+Error|Actual|Received) message: +"(.*?)"?$',  # "does not throw"
    r"^ *Rejected to value: \[NAME: (.*?)\]?$",
)
_FORMS_OF_OTHERS = (
    r"\bNAME(?: \[\w+\])?: (.*)",
    r"""['"]NAME: (.*)['"](?: was thrown)?$""",
    r"""\bNAME\(['"](.*)['"]\)$""",  # Python's `repr`
    r"^(?:.*?:in \S+: )(.*) \(NAME\)$",  # Ruby
    r"\bNAMEked at .*:\n(.*)",  # Rust's panic
    r'Received "NAME"\s+Error message:\s+(.*)',  # `assert.throws` of Node
    r"""^ *\+ +message: ['"`](.*)['"`],?$""",
)
# `node --test` prints the message in quotes, and some lines later any type other than `Error`.
_TAP = re.compile(
    r"""^( ++)error: (?:['"`](.*)['"`]|\|-\n +(.*))\n(?=(?>(?:\1(?: |code:).*\n|\n){0,50})(?:\1name: '(\w+)')?)""",
    re.MULTILINE,
)
_BUILT_IN = ("TypeError", "RangeError", "ReferenceError", "SyntaxError", "URIError")
# The title of a test and a comment in its code may quote the error.
_MENTION = re.compile(r"^ *+(?:(?:not )?ok \d|# Subtest|[✔✓✖▶●]).*|(?<=\S) ++(?:#|//) .*", re.MULTILINE)


def list_crashes(
    records: Iterable[ErrorRecord], published: ErrorRecord | None = None
) -> tuple[Crash, ...]:
    """The exceptions with their causes, because a test of the inner function fails only with the cause.

    `published` is the only record, as the agent sees it.
    """

    def make_crash(name: str, record: ErrorRecord, index: int) -> Crash:
        message, shown = (_first_line(each.message_of(index)) for each in (record, published or record))
        return Crash(name, message, "" if shown == message else shown)

    found = (
        make_crash(name, record, index)
        for record in records
        if any(each.frames for each in record.exceptions)
        for index, each in enumerate(record.exceptions)
        if each.type != MESSAGE
        for name in _list_names(each)
    )
    return tuple(dict.fromkeys(found))


def _list_names(exception: ExceptionInfo) -> list[str]:
    """Node prints the name of a program's own class, but its test runners may print only `Error`."""
    name = re.split(r"[.:\\]", exception.type)[-1]
    is_script = any(re.search(r"\.[cm]?[jt]sx?$", frame.file) for frame in exception.frames)
    return [name, "Error"] if is_script and name not in _BUILT_IN else [name]


def _first_line(message: str) -> str:
    return message.strip().partition("\n")[0][:_READ_CHARS]


def list_properties(records: Iterable[ErrorRecord], files: Mapping[str, str]) -> tuple[str, ...]:
    """The quoted names in the messages that are part of the code, such as `city` for the line `address.city`.

    Any other name may be a value, as in `users[name]`, and a test is free to choose another value.
    """
    names = list[str]()
    for record in records:
        for index, exception in enumerate(record.exceptions):
            message = _first_line(record.message_of(index))
            if not (name := _read_property(message)):
                continue
            code = _read_failing_code(exception.frames, files)
            # The name in `const { city } = address` follows no dot, but Node never quotes a computed name there.
            if name in _AFTER_DOT.findall(code) or message.startswith("Cannot destructure property"):
                names.append(name)
    return tuple(dict.fromkeys(names))


def _read_property(message: str) -> str:
    found = _PROPERTY.search(message)
    return found[1] if found else ""


def _read_failing_code(frames: list[Frame], files: Mapping[str, str]) -> str:
    """Most stack traces of JavaScript have no source, so the code then comes from the repository.

    The line may have moved since the release, so the whole file counts unless that line has a computed access.
    """
    if not frames:
        return ""
    frame = frames[-1]
    if frame.source:
        return frame.source
    if sources := find_uncompiled(frame.file, files):
        return "\n".join(files[path] for path in sources)
    text = files.get(find_file(frame.file, files) or "", "")
    line = "".join(text.split("\n")[frame.line - 1 : frame.line])
    return line if _COMPUTED.search(line) else text


def mask_values(message: str, chars: int = _COMPARED_CHARS) -> str:
    """The words of a message that are the same in each occurrence."""
    bare = _VALUE.sub(" ", _ATTRIBUTE.sub(r"\1", _HINT.sub("", message[:_READ_CHARS])))
    return " ".join(re.findall(r"\w+", bare))[:chars]


def choose_keyword(crash: Crash) -> str:
    """A text by which the sandbox finds the exception in a long output."""
    known = _HIDDEN.split(_HINT.sub("", crash.published or crash.message))[0]
    phrases = re.findall(r"\w[\w ]+\w", _VALUE.sub("|", known))
    return max(phrases, key=len, default=crash.type)[:_COMPARED_CHARS]


def count_crash(
    crash: Crash, text: str, any_runner: bool = False, properties: Collection[str] = ()
) -> int:
    """How often `text` shows it. With `any_runner`, other words may precede the type.

    If the crash names one of `properties`, the text must name the same property.
    """
    known, *hidden = _HIDDEN.split(crash.message)
    wanted = mask_values(known)
    if not wanted and crash.type in ("", "Error"):
        return 0
    messages = _find_messages(crash.type, text, any_runner)
    if (name := _read_property(crash.message)) in properties:
        messages = (each for each in messages if _read_property(each) == name)
    pattern = _make_pattern(crash)

    def is_same(message: str) -> bool:
        found = mask_values(message)
        if found.startswith(wanted) if hidden else found == wanted:
            return True
        return bool(pattern) and fnmatchcase(mask_values(message, _READ_CHARS), pattern)

    return sum(map(is_same, messages))


def _make_pattern(crash: Crash) -> str:
    """The agent cannot know a value that was left out, so its test may have any words in that place."""
    words = mask_values(_WITH_HIDDEN.sub(_ANY, crash.published), _READ_CHARS)
    pattern = re.sub(f" ?{_ANY} ?", "*", words)
    return pattern if pattern.strip("*") or crash.type not in ("", "Error") else ""


def shows_exactly(crash: Crash, text: str) -> bool:
    """Whether `text` has the message with the reported values. One line of a runner's output is enough."""
    message = _HINT.sub("", crash.message)
    # `node --test` prints the type in a later line, so a single line reads like a plain `Error`.
    found = (each for name in (crash.type, "Error") for each in _find_messages(name, text, True))
    return any(_HINT.sub("", each).strip() == message for each in found)


def _find_messages(name: str, text: str, any_runner: bool) -> Iterator[str]:
    text = "".join(f"{line[:_READ_CHARS]}\n" for line in text.splitlines())
    for form in _FORMS:
        yield from re.findall(form.replace("NAME", re.escape(name)), text, re.MULTILINE)
    if not any_runner:
        return
    for _, quoted, block, kind in _TAP.findall(text):
        if (kind or "Error") == name:
            yield quoted or block
    text = _MENTION.sub("", text)
    for form in _FORMS_OF_OTHERS:
        yield from re.findall(form.replace("NAME", re.escape(name)), text, re.MULTILINE)

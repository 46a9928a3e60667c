"""Finds the code that a message or a log quotes: frames, conditions, classes, and the names in a schema."""

import re
from collections.abc import Iterable, Iterator

from aggregator.records.record import ErrorRecord, ExceptionInfo, bare_name

# A message or a log may quote another stack trace, whose frames are code, too.
_PRINTED_FRAME = re.compile(
    r'File "[^"\n]{1,300}+", line \d{1,6}+, in \S++(?:\n {4}\S[^\n]*+)?'  # Python
    r"|^[ \t]++at (?:async |new )?[^\s(]++(?:\([^()\n]*+\)| \([^\s()]++\)|(?<=\d)$)"  # JavaScript, Java and .NET
    r"|(?<![\w./*()\-])[\w./*()\-]++(?:\(0x[^\n]{0,200}+)?\n\t[^\s:]++:\d"  # Go
    r"|(?<!\S)[^\s:]++:\d{1,6}+:in [`'][^'\n]{1,200}+'"  # Ruby
    r"|^frame #\d++: [^\n]*+"  # C++
    r"|\.[cm]?[jt]sx?:\d++\n[^\n]{1,500}+(?=\n\s*+\^)",  # Node.js prints the failing line above a caret.
    re.MULTILINE,
)
# JavaScript's engines and Jinja2 quote the code in these messages, and their frames have no source line.
_FROM_ENGINE = re.compile(
    r"(?:ReferenceError|UndefinedError): \S++ is (?:not defined|undefined)"
    r"|TypeError: [\w$.\[\]()]++ is not (?:a function|a constructor|iterable)"
    r"|TypeError: Cannot destructure property '\w++' of '[^'\n]++'"
    r"|Error: Cannot find module '[^'\n]++'"
)
# These texts contain only code, regardless of which program has printed them.
_ONLY_CODE = (
    # the condition of a failed assertion in C, CUDA, Rust or glog
    r"\b[A-Z_]{0,40}ASSERT\w{0,20}+\([^\n]{1,300}\) failed|Assertion [`'][^\n]{1,300}[`'] failed",
    r"(?:\b[Aa]ssertion|Check) failed: (?=[^\n'\"]{0,100}(?:[=!<>]=| [<>] |\(\)|->|::))[^\n'\"]{1,300}?(?= \(|$)",
    r"called `\w{1,40}+::\w{1,40}+\(\)` on an? `\w{1,40}+` value",
    # the keys of PyTorch's checkpoints
    r"""loading state_dict for \w++|key\(s\) in state_dict: (?:"[\w.]++"?(?:, )?)++|size mismatch for [\w.]++:""",
    # the columns of a schema, as Arrow, Polars, pandas and PostgreSQL print them
    r"(?:Schema at index \d++ was different: ?|Couldn't cast)(?:\n *+(?:vs|(?:child \d++, )?[\w.]++: [^\n]*+))++",
    r"\bcolumns[a-z ]{0,30}+:? \[(?:['\"][a-z_][a-z_\d]{0,62}+['\"](?:, )?)++",
    r"\bCOPY [a-z_][\w.]{0,127}+, line|(?<=\d, column )[a-z_]\w{0,62}+(?=: )",
    # a missing field of pydantic, an unknown field of Django, and missing arguments
    r"(?<![^\n.])[a-z_]{1,63}+(?=\n  Field required)",
    r"Cannot resolve keyword '[a-z_]{1,63}+' into field\. Choices are: (?:\w{1,100}+(?:, )?)++",
    r"required (?:positional|keyword-only) arguments?: (?:(?:and )?'\w{1,100}+',? ?)++",
    # a class
    r"Object of type \w++ is not JSON serializable|<[\w.<>]{1,200} object at 0x",
)
_CODE = re.compile("|".join(_ONLY_CODE), re.MULTILINE)
# Python names classes at these places of a `TypeError`: `unsupported operand type(s) for +: 'Order' and 'int'`.
_CLASS = re.compile(
    r"""(?:(?:type\(s\) for [^:]{1,12}:|instances of|(?<=') and|instance,|iterable"""
    r"""|(?<!data) type:?|\bnot|\bgot|\bobject|unary .:) |\A(?=\w++[.(]))"""
    r"""(?P<quote>['"]?)(?P<name>(?:\w{1,60}+\.){0,8}[A-Z]\w{0,100}+)(?P=quote)(?=[ .()]|\Z)"""
)
_ESCAPE = re.compile(r'\\[nt"]')  # JSON and `repr` put a whole stack trace on one line.
_UNESCAPED = {r"\n": "\n", r"\t": "\t", r"\"": '"'}


def find_in_texts(texts: Iterable[str]) -> list[str]:
    """Return the parts of the texts whose form shows that they are code."""
    unescaped = _ESCAPE.sub(lambda escape: _UNESCAPED[escape[0]], "\n".join(texts))
    return _PRINTED_FRAME.findall(unescaped) + _CODE.findall(unescaped)


def find_in_messages(record: ErrorRecord) -> Iterator[str]:
    """Yield the parts of the messages that are code because of their exception's type."""
    for index, kind in enumerate([each.type for each in record.exceptions] or [record.type]):
        message = record.message_of(index)
        if quoted := _FROM_ENGINE.match(f"{bare_name(kind)}: {message}"):
            yield quoted[0]
        if kind == "KeyError" and record.exceptions and _is_from_environment(record.exceptions[index]):
            yield message
        if kind == "TypeError" and _is_worded_by_python(record, index):
            yield from (found["name"] for found in _CLASS.finditer(message))


def _is_from_environment(exception: ExceptionInfo) -> bool:
    """A key of `os.environ` is the name of a setting."""
    return any(frame.file.endswith(("<frozen os>", "/os.py")) for frame in exception.frames[-1:])


def _is_worded_by_python(record: ErrorRecord, index: int) -> bool:
    """The program's own `TypeError` may quote a value, unless its statement shows that it names a class."""
    frames = record.exceptions[index].frames if record.exceptions else ()
    if not frames or not frames[-1].file.endswith((".py", ">")) or not frames[-1].source:
        return False
    source = frames[-1].source
    return "raise " not in source or "__name__" in source or "__qualname__" in source

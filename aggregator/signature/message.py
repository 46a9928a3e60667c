"""The template of a message: what its author wrote, with placeholders for the values that the program filled in.

Other versions of Python and other operating systems say some things in other words, so the wording is made equal first.
Then values are replaced. Lists of values and plurals are folded at the end, so one item and twenty give one template.

All of this is part of version s1 of the signature. A change may rename only errors that were grouped wrongly.
"""

import re
from collections.abc import Callable
from functools import lru_cache
from itertools import groupby
from typing import NamedTuple

from aggregator.signature.dumps import fold_dumps
from aggregator.signature.random_ids import with_ordinary_ids
from aggregator.signature.request_fields import with_ordinary_fields
from aggregator.signature.validation import keep_first_complaint
from aggregator.signature.values import N, Q, compile_values, replace_identifier

# ruff: noqa: E501 - an expression reads better on one line than in pieces

READ = 2_048  # characters of a message
KEPT = 400  # characters of a template; a fifth, so that it never contains a value that was cut off

# Windows reports error codes in the language of the user.
_WINDOWS = {
    "2": "No such file or directory",
    "3": "No such file or directory",
    "5": "Permission denied",
    "13": "Permission denied",
    "17": "File exists",
    "183": "File exists",
    "32": "Permission denied",
    "112": "No space left on device",
    "145": "Directory not empty",
    "267": "Not a directory",
    "10013": "Permission denied",
    "10048": "Address already in use",
    "10049": "Cannot assign requested address",
    "10053": "Software caused connection abort",
    "10054": "Connection reset by peer",
    "10057": "Transport endpoint is not connected",
    "10060": "Connection timed out",
    "10061": "Connection refused",
    "10065": "No route to host",
}


def _replace_windows_error(match: re.Match[str]) -> str:
    words = _WINDOWS.get(match["code"])
    return f"[Errno {match['code']}] {words}" if words else match[0].replace("WinError", "Errno")


# of a statement in SQL
_PARAMETER = r"(?:%\(\w{1,64}+\)s|%s|\?|\$\d{1,5}+|:\w{1,64}+)(?>(?:::[A-Z]\w{0,30}+)?)"
# (1054, "Unknown column …")
FROM_MYSQL = re.compile(r"""\(\d{4}, (?:"([^"]{1,400}+)"|'([^']{1,400}+)')\)""")

# A text that each match contains, the expression, and the wording of CPython 3.11 on Linux.
_WORDINGS: tuple[tuple[str, re.Pattern[str], str | Callable[[re.Match[str]], str]], ...] = (
    ("[WinError", re.compile(r"\[WinError (?P<code>\d{1,6})\] [^:'\"\[\]]{0,300}+(?<![ .])\.?"), _replace_windows_error),
    ("Operation timed out", re.compile(r"Operation timed out"), "Connection timed out"),  # macOS
    ("Can't assign requested", re.compile(r"Can't assign requested address"), "Cannot assign requested address"),
    ("Socket is not conn", re.compile(r"Socket is not connected"), "Transport endpoint is not connected"),
    (
        "[Errno ",
        re.compile(
            r"\[Errno -?\d{1,6}\] (?:Name or service not known|nodename nor servname provided, or not known|getaddrinfo failed"
            r"|Name does not resolve|No address associated with hostname)"
        ),
        "[Errno 0] Name or service not known",
    ),
    (", ", FROM_MYSQL, r"\1\2"),
    # PostgreSQL shows the values of a row, and SQLAlchemy those of a statement.
    (")=(", re.compile(r"\)=\((?>(?:[^()]|\([^()]{0,100}+\)){0,500})\)(?= (?:already exists|is not present|is still referenced))"), f")={Q}"),
    ("Failing row", re.compile(r"(Failing row contains) \(.*?(?:\)\.(?= |$)|$)"), rf"\1 {Q}."),
    ("[SQL: ", re.compile(rf"({_PARAMETER})(?>(?:\)?, ?\(?{_PARAMETER}){{1,1000}})"), r"\1"),
    ("[parameters: ", re.compile(r"(\[parameters:) .*?(?=\](?: \(Background|$)|$)"), rf"\1 {Q}"),
    # PostgreSQL cuts these excerpts at any place, also within a value.
    ("LINE ", re.compile(r"(LINE \d{1,5}+:) (?=[^^]{0,99}\.\.\.)(?=[^^]{0,99}(?:'|\[masked))[^^]{0,99}+\^"), rf"\1 {Q}"),
    ("JSON data, line", re.compile(r"(JSON data, line \d{1,9}+:) .*?(?= \[SQL: |$)"), rf"\1 {Q}"),
    # Drizzle, DbUtils, EclipseLink, OpenJPA and Jdbi list these values without quotes.
    ("Failed query: ", re.compile(r"( params:) .*+"), rf"\1 {N}"),
    (" Query: ", re.compile(r"( Parameters:) \[(?!\]).*+"), rf"\1 {Q}"),
    ("bind => [", re.compile(r"(bind =>) \[(?!\d{1,5}+ parameters? bound).*?(?:\](?= Query: |$)|$)"), rf"\1 {Q}"),
    ("[params=", re.compile(r"\[params=(?:\(|\[masked).*?(?=\]\}|$)"), f"[params={Q}"),
    (", arguments:{", re.compile(r"(, arguments:)\{.*+"), rf"\1 {Q}"),
    # PyTorch has a sentence for each process on the GPU. In a container, it does not know which one is its own.
    (
        " has a total capac",
        re.compile(r"(?<= is free\.)(?>(?: (?:Process \d{1,12}|Including non-PyTorch memory, this process) has [\d.]{1,24} \w{1,5} memory in use\.)*)"),
        " Including non-PyTorch memory, this process has 1 GiB memory in use.",
    ),
    ("$", re.compile(r"(\$(?:HibernateProxy|ByteBuddy|MockitoMock|auxiliary|EnhancerBy\w{1,20}\$)\$)\w{1,32}"), r"\1<n>"),
    ("id you mean", re.compile(r"[.:;]? ?\(?[Dd]id you mean:? [^?]{0,200}\?\)?\.?"), ""),
    (
        "referenced before assignment",
        re.compile(r"(local|free) (variable '[^']{1,200}') referenced before assignment(?: in enclosing scope)?"),
        r"cannot access \1 \2 where it is not associated with a value",
    ),
    ("in enclosing scope", re.compile(r"(associated with a value) in enclosing scope"), r"\1"),
    ("recursion depth exceeded", re.compile(r"(maximum recursion depth exceeded).{0,200}"), r"\1"),
    ("Stack overflow (used", re.compile(r"Stack overflow \(used .{0,200}"), "maximum recursion depth exceeded"),
    ("too many values to unpack", re.compile(r"(too many values to unpack \(expected \d{1,9}), got \d{1,9}\)"), r"\1)"),
    (
        " by zero",
        re.compile(r"(?:float |integer |complex )?(?:floor )?(?:division|modulo|divmod\(\))(?: or modulo)? by zero"),
        "division by zero",
    ),
    ("is not a container or iterable", re.compile("is not a container or iterable"), "is not iterable"),
    ("(unhashable type", re.compile(r"cannot use '[^']{1,200}' as a [a-z ]{1,20} \((unhashable type: '[^']{1,200}')\)"), r"\1"),
    ("can't be awaited", re.compile(r"'([^']{1,200})' object can't be awaited"), r"object \1 can't be used in 'await' expression"),
    ("sub-exception", re.compile(r" ?\(\d{1,9} sub-exceptions?\)"), ""),
    ("Path(", re.compile(r"\b(?:Pure)?(?:Posix|Windows)Path\("), "Path("),
    ("in position", re.compile(r"(characters?|bytes?)(?: '[^']{1,12}'| 0x[0-9a-f]{2})? in position \d{1,12}(?:-\d{1,12})?"), "data in position 0"),
    ("\x1b[", re.compile(r"\x1b\[[0-9;]{0,20}[A-Za-z]"), ""),
)  # fmt: skip

# Interpreters and databases quote names of the program and values alike. Only the words around them tell which is which.
# Any other quoted word is a value.
_OPERATORS = "+ - * / // % @ << >> & | ^ divmod()".split()  # noqa: SIM905

# Words before a name.
_BEFORE = (
    *(
        "attribute ",
        "attributes ",
        "variable ",
        "import name ",
        "module ",
        "package ",
        "No module named ",
        "method ",
    ),
    *(
        "keyword argument ",
        "for argument ",
        "positional argument: ",
        "positional arguments: ",
        "keyword arguments: ",
    ),
    *("keyword-only argument: ", "keyword-only arguments: ", "non-default argument ", "methods "),
    *(
        "type object ",
        "unhashable type: ",
        "of type ",
        "immutable type ",
        "instances of ",
        "descriptor ",
        "pickle ",
    ),
    *("number, not ", "required, not ", "string, not ", "integer, not ", "(not ", "cannot create "),
    *(f" for {operator}{assigns}: " for operator in _OPERATORS for assigns in ("", "=")),
    *(" for ** or pow(): ", " unary -: ", " unary +: ", " unary ~: "),
    # JavaScript
    *(
        "(reading ",
        "(setting ",
        "(evaluating ",
        "property ",
        "Cannot access ",
        "Identifier ",
        "export named ",
    ),
    # Java
    *("Cannot invoke ", "Cannot read field ", "Cannot assign field "),
    # Go
    *("function ",),
    # databases
    *("column ", "relation ", "constraint ", "for key "),
    # validation
    *("required field ", "required field: ", "Required field "),
)
# Words after a name.
_AFTER = (
    *(
        " object has ",
        " object is ",
        " object does ",
        " object doesn't ",
        " object cannot ",
        " object can't ",
    ),
    *(
        " object attribute ",
        " objects is ",
        " object expected",
        " is an invalid keyword argument",
        " codec can't ",
    ),
    *(
        " not supported between ",
        " is not defined",
        " is undefined",
        " is null",
        " has already been declared",
    ),
    # jsonschema
    " is a required property",
    # programs that ended
    *(" exited with status ", " was ended by ", " not found (exit status "),
)
_BETWEEN = (", ", " and ", ", and ", " from ", " for ", " of ")  # one name and the next
_NAME_DIGITS = 3  # a name with more digits was made by a program
_NAME_CHARS = 200

_PROSE = re.compile(
    r"""(['"])(?=[^'"]*\b(?:not|no|is|are|was|must|missing|invalid|cannot|unknown|failed|required|expected|already"""
    r"""|unable|exists?|too|without)\b)(?>(?:[^'"\\]|\\.)+? )(?:[^'"\\]|\\.)+\1"""
)
SAID = re.compile(
    r"""(['"])(message|error|detail|details|reason|msg|code|error_description|title)\1: ?"""
    r"""(['"])((?:(?!\3)[^\\]|\\.){1,1000})\3""",
    re.IGNORECASE,
)
_REPEATED = re.compile(r"(<[a-z]+>)(?:(?:, ?|; ?|,? and | | x )\1)+")
_CONTAINER = re.compile(r"[\[({](?>(?:<[a-z]+>|None|True|False|\.\.\.|[,:=\s])+)[\])}]")
_NESTING = 4  # levels of containers within containers that are folded
_PLURAL = re.compile(r"(<n> (?:[a-z]+ ){0,2}[a-z]{2,}[^\W\d_sui])s(?=[ ,.;:)]|$)")


class Value(NamedTuple):
    """A part of a message that a rule takes for a value. `stands` replaces it in the template."""

    rule: str
    start: int
    end: int
    text: str
    stands: str  # for a quoted name, the name itself


def make_template(message: str) -> str:
    """The template of `message`: at most `KEPT` characters on one line."""
    text = _prepare(message)
    parts: list[str] = []
    end = 0
    for value in find_values(text):
        parts += (text[end : value.start], value.stands)
        end = value.end
    template = fold_dumps("".join((*parts, text[end:])))
    if "<" in template:
        template = _fold(template)
    return template[:KEPT].strip()


def replaced_values(message: str) -> list[Value]:
    """The values that `make_template` replaces, in order."""
    return [value for value in find_values(_prepare(message)) if value.stands != value.text]


@lru_cache(maxsize=64)  # a template and a title are often made of the same text
def find_values(text: str, with_quotes: bool = True) -> list[Value]:
    """All values in `text`, and the names that are quoted like values."""
    pattern, rules = compile_values(with_quotes)
    name_end = -1  # of the last quoted name
    values: list[Value] = []
    for match in pattern.finditer(with_ordinary_ids(text)):
        group = match.lastgroup or ""
        if group not in rules:
            continue
        rule, stands = rules[group]
        start, end = match.span()
        found = text[start:end]
        if rule == "quoted" and _is_name(text, start, end, name_end):
            stands, name_end = found, end
        elif rule == "url":
            stands += found[len(found.rstrip(".,;:!?)]")) :]
        elif not stands:
            stands = replace_identifier(match[0])
        values.append(Value(rule, start, end, found, stands))
    return values


def _is_name(text: str, start: int, end: int, name_end: int) -> bool:
    """Whether the quoted word from `start` to `end` is a name. `name_end`: where the last name before it ends."""
    follows_name = 0 <= name_end < start and text[name_end:start] in _BETWEEN
    if not follows_name and not text.endswith(_BEFORE, 0, start) and not text.startswith(_AFTER, end):
        return False
    word = text[start + 1 : end - 1]
    if len(word) > _NAME_CHARS or word.startswith(("/", "~", "\\")) or word[1:2] == ":":
        return False
    return sum(char.isdigit() for char in word) <= _NAME_DIGITS


def _prepare(message: str) -> str:
    """The beginning of `message` on one line, in the common wording."""
    text = with_ordinary_fields(" ".join(keep_first_complaint(message[:READ]).split()))
    for literal, pattern, replacement in _WORDINGS:
        if literal in text:
            text = pattern.sub(replacement, text)
    text = unquote(text)
    return SAID.sub(r"\2: \4", text) if ":" in text else text


def unquote(text: str) -> str:
    """A sentence without the quotes around it. A KeyError quotes its argument, and Django makes a list of messages."""
    inner = text[1:-1] if text.startswith(("['", '["')) else text
    return inner[1:-1] if _PROSE.fullmatch(inner) else text


def _fold(template: str) -> str:
    """One placeholder for lists and containers of values, and the singular for plurals."""
    template = _REPEATED.sub(r"\1", template)
    for _ in range(_NESTING):
        before = template
        template = _REPEATED.sub(r"\1", _CONTAINER.sub(_fold_container, template))
        if template == before:
            break
    if ". " in template:  # a sentence for each item
        template = ". ".join(each for each, _ in groupby(f"{template} ".split(". "))).rstrip()
    return _PLURAL.sub(r"\1", template).replace(f"{N} were given", f"{N} was given")


def _fold_container(container: re.Match[str]) -> str:
    return Q if "<" in container[0] else container[0]

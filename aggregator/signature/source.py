"""Values that only the source line shows: `marta` in the message of `raise Error(f"customer {login} has no address")`.

A gap in a format may also take the reason of the failure, or a name of the program. These tell errors apart, so they
stay. So does everything that the template replaces anyway, such as a number.
"""

import re
from functools import lru_cache
from typing import NamedTuple

from aggregator.signature.message import find_values

VALUE_WORDS = 4  # more are a sentence
VALUE_CHARS = 80

_LITERAL = re.compile(
    r"(?<![\[\\])(?<!get\()(?:\b[fFrRs]{1,2}|\$)?([\"'`])(?![\])](?: ?[+,)]|\Z))"
    r"((?>(?:\{[^{}]{0,80}+\}|\\.|(?!\1)[^\\]){0,256}))\1"
)
_GAP = re.compile(
    r"[$#]?\{([^{}]{0,80}+)\}|%(?:\((\w{1,40}+)\))?[\-+#\d.]{0,6}+[sdrvfqw]|\$([A-Za-z_][\w>\-]{0,60}+)"
)
_MAY_FORMAT = re.compile(r"[{%$+]| \. ")
_ADDED_BEFORE = re.compile(r"([\w.\[\]\"'$]{1,60}+\)?) ?(?:\+| \.) ?\Z")
_ADDED_AFTER = re.compile(r"\A ?(?:\+|\. ) ?([^+,]{1,80})")
_ARGUMENTS = re.compile(r"\A(?: ?% ?[(\[]?|\.format(?:ted)?\(|, ?)(.*)")
_WORD = re.compile(r"[^\W\d_]{2}")
_NAME_PART = re.compile(r"[A-Z]?[a-z]++")
_CONSTANT = re.compile(r"\A(?:\w{1,40}+\.)?[A-Z][A-Z_\d]++\Z|__(?:qual)?name__|\btype(?:\(|of )")
_SETTING = re.compile(r"(?i)\benv|variable|setting")
_NUMBERED = re.compile(r"\A[A-Z]?[a-z][a-z._]++\d{1,4}\Z")  # a login, unlike `ORD-17`
_REASONS = frozenset(
    """
    e ex exc err error errors errno exception reason cause why problem failure msg message detail details description
    stderr strerror cmd command
    """.split()  # noqa: SIM905
)
# The last word of an expression says what it is: `message.sender` is a value, and `response.text` a reason.
_VALUES = frozenset(
    "name username login user sender author owner customer tenant product item title city id".split()  # noqa: SIM905
)
_ANSWERS = ("text", "body", "content", "output", "stdout")


class Format(NamedTuple):
    texts: list[str]  # before, between and after the gaps
    gaps: list[str]  # the expressions that fill them


def has_format(source: str) -> bool:
    return bool(_MAY_FORMAT.search(source) and find_formats(source))


def replace_words(message: str, source: str, placeholder: str) -> str:
    """`message` with `placeholder` for each word that the line `source` has filled in."""
    quote = message[:1] if message[:1] == message[-1:] in "'\"" else ""  # of a KeyError
    for format in find_formats(source):
        values = _read_gaps(message.strip(quote), format.texts) or _read_gaps(message, format.texts)
        if values is None:
            continue
        parts, is_changed = [format.texts[0]], False
        for value, gap, text in zip(values, format.gaps, format.texts[1:], strict=True):
            is_word = _is_word(value, gap, parts[-1])
            is_changed = is_changed or is_word
            parts += (placeholder if is_word else value, text)
        return "".join(parts) if is_changed else message
    return message


def _read_gaps(message: str, texts: list[str]) -> list[str] | None:
    """The parts of `message` between `texts`; None if it was made of other texts."""
    first, *middle, last = texts
    if not message.startswith(first) or not message.endswith(last, len(first)):
        return None
    rest = message[len(first) : len(message) - len(last)]
    values: list[str] = []
    for text in middle:
        at = rest.find(text)
        if at < 0:
            return None
        values.append(rest[:at])
        rest = rest[at + len(text) :]
    return [*values, rest]


def _is_word(value: str, gap: str, before: str) -> bool:
    if not value[:1].isalpha() or len(value) > VALUE_CHARS or before.endswith(("'", '"', "`")):
        return False
    names = [name.lower() for name in _NAME_PART.findall(gap.partition("!")[0])] or [""]
    is_value = names[-1] in _VALUES
    is_field = is_value and names[0] in ("message", "msg", "details")
    if _CONSTANT.search(gap) or not (is_field or _REASONS.isdisjoint(names)):
        return False
    if names[-1] in _ANSWERS and len(names) > 1 and before.endswith(": "):
        return False
    if value.isupper() and (
        "_" in value or _SETTING.search(before)
    ):  # each setting needs its own repair
        return False
    words = value.split(", ")[0].split()
    is_phrase = len(words) > 1 and words[-1].islower() and before.endswith((": ", "- ", "("))
    if (is_phrase and not is_value) or len(words) > VALUE_WORDS:
        return False
    return bool(_NUMBERED.match(value)) or all(each.stands == each.text for each in find_values(value))


@lru_cache(maxsize=1_024)
def find_formats(source: str) -> list[Format]:
    """The strings in a line that have both words and gaps. Strings that are added up are one."""
    formats: list[Format] = []
    literals = list(_LITERAL.finditer(source))
    is_continued, end = False, 0
    for number, literal in enumerate(literals, 1):
        if not is_continued:
            added = _ADDED_BEFORE.search(source, end, literal.start())
            formats.append(Format(["", ""], [added[1]]) if added else Format([""], []))
        end = literal.end()
        _add_literal(formats[-1], literal[2], source[end:])
        after = source[end : literals[number].start() if number < len(literals) else None]
        added = _ADDED_AFTER.match(after.rstrip())
        if added:
            formats[-1].gaps.append(added[1].strip(" .);"))
            formats[-1].texts.append("")
        is_continued = after.strip()[-1:] in ("", "+", ".")
    return [each for each in formats if each.gaps and _WORD.search(" ".join(each.texts))]


def _add_literal(format: Format, literal: str, rest: str) -> None:
    """`rest` follows in the line, and may have the arguments for gaps without a name."""
    given = _ARGUMENTS.match(rest)
    arguments = iter(given[1].split(",") if given else ())
    literal = literal.replace("\\n", "\n").replace('\\"', '"').replace("\\'", "'")
    end = 0
    for gap in _GAP.finditer(literal):
        name = gap[1] or gap[2] or gap[3] or ""
        format.texts[-1] += literal[end : gap.start()] + (name if name.endswith("=") else "")
        format.gaps.append(name if name.strip("0123456789") else next(arguments, "").strip(" );"))
        format.texts.append("")
        end = gap.end()
    format.texts[-1] += literal[end:]

"""Values that only the source line shows: `marta` in the message of `raise Error(f"customer {login} has no address")`.

A gap in a format may also take the reason of the failure, or a name of the program. These tell errors apart, so they
stay. So does a value that the template replaces anyway, such as a number. A value that the template would replace
only in part, such as `amber-homework-2`, is replaced as a whole.
"""

import re
from functools import lru_cache
from typing import NamedTuple

from aggregator.output.http_status import find_status
from aggregator.signature.message import find_values, make_template
from aggregator.signature.reasons import is_code, read_field

VALUE_WORDS = 4  # more are a sentence
VALUE_CHARS = 80
_ITEM_WORDS = 2  # A joined collection with longer items is a list of reasons, such as `name is missing`.
_JOIN_CHARS = 60  # The words of a joined collection stand for it as one variable of at most this length.

_LITERAL = re.compile(
    r"(?<![\[\\])(?<!get\()(?:\b[fFrRs]{1,2}|\$|(?<![\w\"'])(?i:tr?|rt)(?!`))?"  # The last is a template string.
    r"([\"'`])(?![\])](?: ?[+,)]|\Z))"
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
_QUOTES = "'\"`"
# This matches `", ".join(sorted(columns))`, whose separator is no part of the format.
_JOIN = re.compile(r"""(['"])[^'"]{0,8}+\1\.(join\((?>(?:[^()]|\((?>(?:[^()]|\([^()]*+\))*)\))*)\))""")
_ITEM_END = re.compile(r"[,;] ?")
_PLACEHOLDER = re.compile(r"<[a-z]{1,5}>")
_LETTER = re.compile(r"[^\W\d_]")
_OPENINGS = "'\"`([{<"  # A quotation or a container keeps its own placeholder.
_EXIT = re.compile(r"(?i)\bexit")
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


class _Gap(NamedTuple):
    before: str  # This text of the format precedes the gap.
    expression: str
    value: str


def has_format(source: str) -> bool:
    return bool(_MAY_FORMAT.search(source) and find_formats(source))


def replace_words(message: str, source: str, placeholder: str, keeps_code: bool = False) -> str:
    """`message` with `placeholder` for each word that the line `source` has filled in.

    An answer's message loses its quotes, because the template would take it for a value.
    """
    gaps, end = _fill_gaps(message, source)
    parts, is_changed = list[str](), False
    for gap in gaps:
        value = gap.value
        if _is_quoted_reason(gap):
            value, is_changed = value[1:-1], True
        elif _is_word(gap) and not (keeps_code and _read_code(gap)):
            value, is_changed = placeholder, True
        parts += (gap.before, value)
    return "".join(parts) + end if is_changed else message


def find_code(message: str, source: str) -> str:
    """The code that the line `source` has read from an answer, or an empty text."""
    gaps, _ = _fill_gaps(message, source)
    return next((code for gap in gaps if (code := _read_code(gap))), "")


def has_quoted_reason(message: str, source: str) -> bool:
    gaps, _ = _fill_gaps(message, source)
    return any(map(_is_quoted_reason, gaps))


def _read_code(gap: _Gap) -> str:
    code = gap.value.strip(_QUOTES)
    is_reason = read_field(gap.expression, gap.before) == "code" and not _EXIT.search(gap.before)
    return code if is_reason and is_code(code) else ""


def _is_quoted_reason(gap: _Gap) -> bool:
    is_quoted = len(gap.value) > 2 and gap.value[0] == gap.value[-1] in _QUOTES
    return is_quoted and read_field(gap.expression, gap.before) == "message"


def _fill_gaps(message: str, source: str) -> tuple[list[_Gap], str]:
    """The gaps of the format that has made `message`, and the text after them. A value includes its quotes."""
    quote = message[:1] if message[:1] == message[-1:] in "'\"" else ""  # of a KeyError
    for format in find_formats(source):
        values = _read_gaps(message.strip(quote), format.texts) or _read_gaps(message, format.texts)
        if values is None:
            continue
        gaps, before = list[_Gap](), format.texts[0]
        for value, expression, after in zip(values, format.gaps, format.texts[1:], strict=True):
            if before and before[-1] == after[:1] in _QUOTES:
                before, value, after = before[:-1], f"{after[0]}{value}{after[0]}", after[1:]
            gaps.append(_Gap(before, expression, value))
            before = after
        return gaps, before
    return [], message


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


def _is_word(gap: _Gap) -> bool:
    before, expression, value = gap
    names = [name.lower() for name in _NAME_PART.findall(expression.partition("!")[0])] or [""]
    if value[:1] in _OPENINGS or before.endswith(tuple(_QUOTES)) or _is_telling(gap, names):
        return False
    is_list = "join" in names and all(
        len(item.split()) <= _ITEM_WORDS for item in _ITEM_END.split(value)
    )
    if len(value) > VALUE_CHARS and not is_list:
        return False
    if all(each.stands == each.text for each in find_values(value)):
        words = value.split(", ")[0].split()
        is_phrase = len(words) > 1 and words[-1].islower() and before.endswith((": ", "- ", "("))
        is_sentence = (is_phrase and names[-1] not in _VALUES) or len(words) > VALUE_WORDS
        return value[0].isalpha() and (is_list or not is_sentence)
    return (is_list or len(value.split()) == 1) and _is_masked_in_part(gap)


def _is_telling(gap: _Gap, names: list[str]) -> bool:
    """Whether the gap has a reason or a name of the program. `names` are the words of its expression."""
    is_field = names[-1] in _VALUES and names[0] in ("message", "msg", "details")
    if _CONSTANT.search(gap.expression) or not (is_field or _REASONS.isdisjoint(names)):
        return True
    if names[-1] in _ANSWERS and len(names) > 1 and gap.before.endswith(": "):
        return True
    # Each missing setting needs its own repair.
    return gap.value.isupper() and bool("_" in gap.value or _SETTING.search(gap.before))


def _is_masked_in_part(gap: _Gap) -> bool:
    """Whether the template would keep some letters of the value. An HTTP status must stay readable."""
    has_letters = _LETTER.search(_PLACEHOLDER.sub("", make_template(gap.value)))
    has_status = find_status(gap.before + gap.value, "") != find_status(gap.before, "")
    return bool(has_letters) and not has_status


@lru_cache(maxsize=1_024)
def find_formats(source: str) -> list[Format]:
    """The strings in a line that have both words and gaps. Strings that are added up are one."""
    formats: list[Format] = []
    if "+" in source:
        source = _JOIN.sub(lambda call: "_".join(_NAME_PART.findall(call[2]))[:_JOIN_CHARS], source)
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

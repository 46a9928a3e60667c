"""Finds the messages in a pasted text: a message, a title, log lines or a stack trace."""

import re
from typing import NamedTuple
from unicodedata import normalize

from aggregator.base.steps import Slowly
from aggregator.base.text import CUT
from aggregator.grouping.patterns.words import mask_title
from aggregator.output.entries import read_head
from aggregator.output.line_ends import split_lines
from aggregator.output.lines import clean
from aggregator.output.raised import flatten
from aggregator.output.stream import LogReader
from aggregator.redact import make_private
from aggregator.search.query import WORDS, unwrap
from aggregator.signature.cause import HASH_BYTES
from aggregator.signature.commands import find_command
from aggregator.signature.message import READ
from aggregator.signature.s1 import digest
from aggregator.signature.title import make_title
from aggregator.state.outages import PREFIX

VALUE = "0"  # stands for one value, or several in a row
ENDS = 4  # of many messages, lines or types, only so many at each end are read

# A chat shows these in place of angle brackets and backticks. NFKC undoes the full-width characters of titles.
_LOOK_ALIKES = str.maketrans("\u2039\u203a\u02cb", "<>`")
_ESCAPE = re.compile(r"\\(?=[*_~|\[\]])")  # of Markdown
_PLACEHOLDER = re.compile(r"<(?:n|q|id|url|email|host|path|time)>|\[(?:redacted|email|card)\]")
_TOKEN = re.compile(r"[^\W_]++")
TYPE = re.compile(r"(?<![\w.])(?:[\w$]{1,60}+\.){0,12}([A-Z]\w{1,80}+|error|panic): ")
_SENTENCE = re.compile(r"""(?<!\w)(["'`])([^"'`\s]{1,200}+ (?:(?!\1).){1,400})\1""")
_RUBY = re.compile(r":in [`'][^']{1,200}+': ([^\t\n]{1,400}?) \(([A-Z][\w:]{1,80}+)\)")
_FUNCTION = re.compile(r"(?:\bin [`']?|\bat |[.#>]|::)<?(\w++)")
_SIGN_OF_PASTE = re.compile(
    r'\n|\d:\d\d:\d|\A\{"|[<\u2039]n[>\u203a]|, called by |, line \d|\s\sat |\tat |\d:in '
)
_TIME = re.compile(r"\d:\d\d:\d")
_NAME = re.compile(r"\b[spc]1-[0-9a-f]{8,32}\b")
_OUTAGE = re.compile(r"(?:\A|outage: )(no connection to \S{1,300}+|disk full)(?=\Z|(?<=\d)|\n)")


class Paste(NamedTuple):
    text: str  # in lower case
    # The masked readings of the whole text, and then those of each message that a reader has found in it.
    messages: list[list[str]]
    is_pasted: bool  # other words may stand around a message. People who type words mean all of them
    functions: frozenset[str]  # words that may name one
    names: list[str]  # of errors, patterns and outages, or their beginnings
    logged: str  # the message, if the text is one log line with a time
    lines: list[str]  # as they were pasted, without colours


def is_pasted(text: str) -> bool:
    text = unwrap(text)
    if len(text.split()) > WORDS or _SIGN_OF_PASTE.search(text):
        return True
    return not text.islower() and not TYPE.match(text) and bool(read_head(text[:READ]))


def restore_title(text: str) -> str:
    if text.isascii():
        return text
    return "…".join(normalize("NFKC", part) for part in text.split("…")).translate(_LOOK_ALIKES)


def mask(message: str) -> str:
    """The words of its template in lower case and in the singular, each between spaces."""
    template = _PLACEHOLDER.sub(f" {VALUE} ", mask_title(message[:READ]))
    words: list[str] = []
    for word in _TOKEN.findall(template.casefold()):
        if word != VALUE or words[-1:] != [VALUE]:
            words.append(word.removesuffix("s") or word)
    return " ".join(("", *words, ""))


def read_paste(given: str) -> Slowly[Paste]:
    plain = _ESCAPE.sub("", restore_title(unwrap(given))).replace(CUT, " …")
    lines = [clean(line) for line in split_lines(plain) if not line.startswith("```") or " " in line]
    text, messages = "\n".join(lines), list[list[str]]()
    is_loose = is_pasted(given)
    found = (yield from _find_messages(lines)) if is_loose else []
    for message in (text, *found):
        readings: list[str] = []
        for part in dict.fromkeys(each[:READ] for each in _list_parts(message, is_loose)):
            yield
            readings += _read_message(part, is_loose)
        messages.append(list(dict.fromkeys(readings)))
    small = text.casefold()
    outages = [PREFIX + digest([cause], HASH_BYTES) for cause in _OUTAGE.findall(small)]
    names = keep_ends(outages + (_NAME.findall(small) if is_loose or small.endswith(")") else []))
    logged = read_head(text) if len(lines) == 1 and _TIME.search(text) else None
    functions = frozenset(_FUNCTION.findall(small))
    return Paste(small, messages, is_loose, functions, names, logged.message if logged else "", lines)


def _find_messages(lines: list[str]) -> Slowly[list[str]]:
    """Those of the exceptions, each with its type, and those of the errors in a log."""
    reader, messages = LogReader(), list[str]()
    findings = reader.feed(lines)
    yield
    for finding in findings + reader.flush():
        if finding.trace:
            messages += [f"{each.type}: {each.message}" for each, _, _ in flatten(finding.trace.raised)]
        elif len(lines) > 1:
            messages.append(finding.message)
    return keep_ends(messages)


def _list_parts(text: str, is_loose: bool) -> list[str]:
    """The text, and the parts of it that may be a message. A search box turns a stack trace into one line."""
    if not is_loose:
        return [text]
    lines = keep_ends([line for line in text.split("\n") if line[:1].strip()])
    return [
        text,
        *(logged.message if (logged := read_head(line[:READ])) else line for line in lines),
        *keep_ends([text[found.start() : found.start() + READ] for found in TYPE.finditer(text)]),
        *keep_ends([f"{kind}: {message}" for message, kind in _RUBY.findall(text)]),
        *keep_ends([each for _, each in _SENTENCE.findall(text)]),
    ]


def _read_message(text: str, is_loose: bool) -> list[str]:
    """As a sample would have it, and as a title would."""
    typed = TYPE.match(text)
    kind, message = (typed[1], text[typed.end() :]) if typed else ("", text)
    message = make_private(message)
    command = find_command(message)
    title = restore_title(make_title("E", command.message if command else message, "")).partition(": ")[
        2
    ]
    forms = [message, title] if is_loose or not title.endswith("…") else [message]
    return [mask(kind).rstrip() + mask(each) for each in forms]


def keep_ends(texts: list[str]) -> list[str]:
    texts = list(dict.fromkeys(texts))
    del texts[ENDS:-ENDS]
    return texts

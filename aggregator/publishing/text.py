"""Reduces one text to its code, its ordinary words, its figures and its hosts:

    no insurance covers Eve Thornbury in this region  ->  no insurance covers … in this region

An ordinary word can be a value, too. So it does not count between quotes or in the gap of a format, where a value is
likely: `unknown diagnosis 'asthma'`. Such a place often has the message of another error, however. Several words
therefore keep their technical terms, and a sentence of only ordinary words stays whole.

All expressions take linear time, whatever the text contains.
"""

import re
from bisect import bisect
from collections.abc import Iterable
from dataclasses import dataclass
from itertools import pairwise

from aggregator.publishing.addresses import is_data_file, reduce_host, reduce_path, reduce_url
from aggregator.publishing.numbers import may_keep_number
from aggregator.publishing.vocabulary import Allowed, is_listed, is_name
from aggregator.publishing.words import is_introduced_name, is_safe_with_capital, may_keep_word
from aggregator.redact.gaps import OMITTED, WORD_CHAR, find_literals, list_words

_CONTEXT_CHARS = 60  # So much of the text before and after a token is read.
_SENTENCE_WORDS = 3

_END = r"(?![\w@]|[\-./]\w)"  # A number is no part of a longer word.
_KEPT = (
    r"<(?:n|q|id|url|email|host|path|time)>|\[(?:redacted|masked|email|card|cut)\]",  # our own placeholders
    r"\\[nrt]|\x1b\[[\d;]{0,20}+m",  # escapes and colours
    r"(?<![\w\-])--[a-z][a-z_\-]{0,40}+\d{0,2}+(?!\w)",  # an option
    r"0x[\da-fA-F]{1,16}+(?!\w)|\b[\da-f]{4}:[\da-f]{2}:[\da-f]{2}(?:\.\d)?(?![\w:])",  # addresses of memory and PCI
    # A date stays only with its time. A date at midnight is probably a birthday.
    r"(?:\d{4}[\-/]\d\d[\-/]\d\d[T ](?!00:00:00))?\d\d?:\d\d:\d\d(?:[.,]\d{1,9}+)?(?:Z|[+\-]\d\d:?\d\d)?(?![\w:])",
    r'(?<=HTTP/\d\.\d" )\d{3}\b',  # The size follows the status in an access log.
    r'(?<!\w)"[a-z_]{1,63}+"\."[a-z_][a-z_\d]{0,62}+"',  # a qualified column
    # a number with its unit
    r"\d{1,15}+(?:[.,]\d{1,9}+){0,4}+ ?"
    r"(?:[kKMGT]i?B|[mµnu]s|bytes|(?:milli)?seconds|minutes|elements|parameters|rows|samples|steps|tokens)(?![\w@])",
    rf"\d{{1,5}}+(?:\.\d{{1,9}}+)?[a-zA-Z]{{1,3}}+(?:/(?:s|it))?(?!:\w){_END}",
    # a version
    r"v?(?!0\d)\d{1,3}+(?:\.\d{1,3}+){1,2}+(?:[+\-.]?(?:alpha|beta|rc|dev|post|cpu|cu|rocm|amd|arm|generic|a|b)\d{0,4}+|-\d\d?)*+"
    + _END,
)
_QUOTED = (
    r"'(?:[^'\n]|(?<=\w)'(?=\w))*+'",
    r'"(?:[^"\\\n]|\\.)*+"',
    r"`[^`\n]*+`",
    r"[\u2018\u201c][^\u2018\u2019\u201c\u201d\n]*+[\u2019\u201d]",
)
_MONTH = r"(?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)[a-z]{0,6}+"
_KINDS = {
    # As with digits alone, a date without a time may be a birthday.
    "date": rf"\b(?:\d\d?[ \-]{_MONTH}[ \-]|{_MONTH} \d\d?, )\d{{4}}\b(?!,? \d\d?:)"
    r"|(?<=date\()\d{4}, \d\d?, \d\d?(?=\))|(?<=datetime\()\d{4}, \d\d?, \d\d?(?=, 0, 0(?:\)|, tz))",
    "kept": "|".join(_KEPT),
    # The quotes around a failed command's list of arguments enclose further quotes.
    "quoted": rf"""(?<![\w\\])(?!'[\[(]b?')b?(?:{"|".join(_QUOTED)})""",
    "url": r"""[a-zA-Z][a-zA-Z\d+]{1,20}+://(?:[^\s'"`<>).,:;]|[).,:;]{1,9}+(?=[^\s'"`<>]))*+""",
    "login": r"""(?<![^\s'"=(])[^\s:@/'"]{1,64}+:[^\s@'"]{1,128}+(?=@\w)""",
    "address": r"(?<![\w:])(?:[\da-fA-F]{0,4}+:){2,7}+[\da-fA-F]{1,4}+(?![\w:])",  # IPv6 or MAC
    # The groups of a phone number, an account or a date are one token.
    "number": rf"(?:\+\d{{1,3}}+ ?)?(?:\(\d{{1,5}}+\) ?(?=\d{{3}}))?\d++(?:[ \-]\d++(?![.:/]\d|\w))++{_END}"
    rf"|\+?\d++(?:(?:[.,:/x]|e[\-+]?)\d++)*+{_END}",
    "word": rf"(?:(?<![\w>\]])[~.]{{0,2}}/)?{WORD_CHAR}++"
    rf"(?:(?:[\-.'\u2019@+/%~]{{1,3}}+|\\++(?![nrt])|:(?!\d{{4}}:)(?=\d)){WORD_CHAR}++)*+",
}
_TOKEN = re.compile("|".join(f"(?P<{kind}>{pattern})" for kind, pattern in _KINDS.items()))
_BEFORE_KEY = re.compile(r"[{,]\s*+\Z")
_AFTER_NAME = (" object", " is a required property")  # These words follow a quoted type or field.
_NO_SENTENCE = re.compile(r"""(?<!\w)(?:['"]|--?\w)""")  # It has quotes, or the options of a command.
_SEVERAL_OMITTED = re.compile(rf"{OMITTED}(?:[ ,.&\-]{{0,3}}+{OMITTED})++")
# Chinese and Japanese have no spaces, so a word ends where a gap begins.
_WITHOUT_SPACES = re.compile(r"[\u3040-\u9fff]")


@dataclass(frozen=True)
class Reducer:
    """`code` has the words of the program's code. `values` has ordinary words that are known to be values."""

    code: frozenset[str] = frozenset()
    values: frozenset[str] = frozenset()

    def reduce(
        self, text: str, allowed: Allowed = Allowed.ORDINARY, format: str = "", label: str = ""
    ) -> str:
        """Return `text` with `…` for each value. `label` is the name of a field, which counts as preceding text."""
        literals = find_literals(text, format.split(OMITTED))
        has_gaps = bool(literals) or format == OMITTED
        edges = [0, *(edge for span in literals for edge in span), len(text)] if has_gaps else []
        # The parts between two edges are gaps and literals in turn.
        levels = [
            allowed if number % 2 else min(allowed, self._rate_gap(text[start:end]))
            for number, (start, end) in enumerate(pairwise(edges))
        ] or [allowed]
        tokens = _split(text, edges)
        shown: list[str] = []
        for token in tokens:
            start, end = token.span()
            before = (
                text[start - _CONTEXT_CHARS : start] if start > _CONTEXT_CHARS else label + text[:start]
            )
            level = min(levels[max(bisect(edges, start) - 1, 0) : max(bisect(edges, end - 1), 1)])
            shown.append(self._show(token, before, text[end : end + _CONTEXT_CHARS], level))
        self._omit_whole_names(text, tokens, shown)
        return _join(text, tokens, shown)

    def _rate_gap(self, gap: str) -> Allowed:
        if len(gap.split()) < 2:
            return Allowed.JARGON
        words = [word for word in list_words(gap) if word.isalpha()]
        # `chronic kidney disease` is no sentence, because every sentence has a term such as `the`, `is` or `not`.
        is_sentence = (
            len(words) >= _SENTENCE_WORDS
            and not _NO_SENTENCE.search(gap)
            and any(is_listed(word, Allowed.TECHNICAL) for word in words)
        )
        return Allowed.ORDINARY if is_sentence and self.reduce(gap) == gap else Allowed.TECHNICAL

    def _show(self, token: re.Match[str], before: str, after: str, allowed: Allowed) -> str:
        text, kind = token[0], token.lastgroup
        words = list_words(text)
        if kind == "kept" or self.code.issuperset(words):
            return text
        if kind == "quoted":
            return self._show_quoted(text, before, after, allowed)
        if kind == "url":
            return reduce_url(text)
        if host := reduce_host(text, before):
            return host
        if kind == "number" and may_keep_number(text, before):
            return text
        if kind != "word":
            return OMITTED
        if after.startswith("="):  # It is a key.
            allowed = Allowed.ORDINARY
        elif is_data_file(text):
            allowed = min(allowed, Allowed.TECHNICAL)
        if self.values.isdisjoint(words) and may_keep_word(text, before, after, allowed, self.code):
            return text
        return reduce_path(
            text, lambda stem: may_keep_word(stem, "in ", "", Allowed.TECHNICAL, self.code)
        )

    def _show_quoted(self, text: str, before: str, after: str, allowed: Allowed) -> str:
        start = 2 if text.startswith("b") else 1
        inner = text[start:-1]
        if is_introduced_name(inner, "type " if after.startswith(_AFTER_NAME) else before):
            return text
        is_key = after.startswith(":") and _BEFORE_KEY.search(before)
        allowed = Allowed.ORDINARY if is_key else min(allowed, self._rate_gap(inner))
        return text[:start] + self.reduce(inner, allowed, label=f"{before}(") + text[-1]

    def _omit_whole_names(self, text: str, tokens: list[re.Match[str]], shown: list[str]) -> None:
        """Omit the listed word in `Harmony Okafor` and in `Ada Driver`. `User` stays in `User Okafor`."""
        for at, (first, second) in enumerate(pairwise(tokens)):
            if text[first.end() : second.start()] != " " or not _look_like_name(first[0], second[0]):
                continue
            is_first_known = (
                first[0] in self.code or is_safe_with_capital(first[0]) or not first[0].isalpha()
            )
            if not is_first_known and (shown[at + 1] == OMITTED or is_name(first[0])):
                shown[at] = OMITTED
            if shown[at] == OMITTED and second[0] not in self.code and second[0].lower() != "error":
                shown[at + 1] = OMITTED


def _look_like_name(first: str, second: str) -> bool:
    is_capitalized = first.istitle() and second.istitle() and second[0].isalpha()
    is_upper_case = first.isupper() and second.isupper() and second.isalpha()
    return first[0].isalpha() and (is_capitalized or is_upper_case)


def _split(text: str, edges: Iterable[int]) -> list[re.Match[str]]:
    breaks = [edge for edge in edges if _WITHOUT_SPACES.search(text, max(edge - 1, 0), edge + 1)]
    return [
        token for span in pairwise([0, *breaks, len(text)]) for token in _TOKEN.finditer(text, *span)
    ]


def _join(text: str, tokens: list[re.Match[str]], shown: list[str]) -> str:
    parts: list[str] = []
    end = 0
    for token, replacement in zip(tokens, shown, strict=True):
        parts += (text[end : token.start()], replacement)
        end = token.end()
    joined = "".join(parts) + text[end:]
    return joined if joined == text else _SEVERAL_OMITTED.sub(OMITTED, joined)

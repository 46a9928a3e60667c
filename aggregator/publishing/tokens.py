"""Splits a text into the tokens that stay or go as a whole. The name of a token's group is its kind.

Every alternative reads only a bounded part of the text before it fails, so splitting takes linear time.
"""

import re
from collections.abc import Iterable
from itertools import pairwise

from aggregator.redact.gaps import WORD_CHAR

Token = re.Match[str]

_END = r"(?![\w@]|[\-./]\w)"  # A number is no part of a longer word.
_UNITS = (
    r"[kKMGT]i?B|[mµnu]?s|[kMG]Hz|it/s|(?:milli)?sec(?:ond)?s?|minutes|bits|bytes|char(?:acter)?s|elements|parameters"
    r"|attempts|columns|connections|entries|files|items|lines|records|requests|rows|samples|steps|times|tokens"
)
_BUILD = r"(?:[+\-.]?(?:alpha|beta|rc|dev|post|cpu|cu|rocm|amd|arm|generic|a|b)\d{0,4}+|-\d\d?){0,8}+"
# These tokens always stay.
_KEPT = (
    r"<(?:n|q|id|url|email|host|path|time)>|\[(?:redacted|masked|email|card|cut)\]",  # our own placeholders
    r"<(?:lambda|locals|module)>",
    r"\\[nrt]|\x1b\[[\d;]{0,20}+m",  # escapes and colours
    r"(?<![\w\-])--[a-z][a-z_\-]{0,40}+\d{0,2}+(?!\w)",  # an option
    r"0x[\da-fA-F]{1,16}+(?!\w)|\b[\da-f]{4}:[\da-f]{2}:[\da-f]{2}(?:\.\d)?(?![\w:])",  # addresses of memory and PCI
    # A date stays only with its time. A date at midnight is probably a birthday.
    r"(?:\d{4}[\-/]\d\d[\-/]\d\d[T ](?!00:00:00))?\d\d?:\d\d:\d\d(?:[.,]\d{1,9}+)?(?:Z|[+\-]\d\d:?\d\d)?(?![\w:])",
    r"\b(?:GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS)(?= (?:/|http))",
    r'(?<=HTTP/\d\.\d" )\d{3}\b',  # The size follows the status in an access log.
    r"""(?<=(?<!\w)\()[1-4]\d{3}(?=, ['"][A-Z])""",  # MySQL's code, as in `(2006, 'MySQL server has gone away')`
    r'(?<!\w)"[a-z_]{1,63}+"\."[a-z_][a-z_\d]{0,62}+"',  # a qualified column
    # a number with its unit
    rf"\d{{1,15}}+(?:[.,]\d{{1,9}}+){{0,4}}+ ?(?:{_UNITS}|%(?![\dA-F]))(?![\w@'])",
    rf"(?:\d{{1,3}}+(?:\.\d\d?)?[a-zA-Z]{{1,3}}+|\d{{1,5}}+(?:[kKMG]i?|m|px))(?:/(?:s|it))?(?!:\w){_END}",
    # The shape of an array stays, unless it could be a list of postcodes.
    r"(?<=[(\[])(?!(?:\d{5}(?:, ?)?){1,9}+[)\]])(?:-?\d{1,5}+(?:, ?|(?=[)\]]))){2,9}+(?=[)\]])|(?<=\()\d{4}(?=,\))",
    # A version stays. `52.516` is more likely a coordinate.
    rf"v?(?!0\d)\d{{1,3}}+\.(?:\d{{1,3}}+\.\d{{1,3}}+|\d\d?+){_BUILD}{_END}",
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
    "postcode": r"\b(?:[A-Z]{1,2}\d[A-Z\d]? \d[A-Z]{2}|[A-Z]\d[A-Z] ?\d[A-Z]\d)\b",  # British or Canadian
    "kept": "|".join(_KEPT),
    # The quotes around a failed command's list of arguments enclose further quotes.
    "quoted": rf"""(?<![\w\\])(?!'[\[(]b?')b?(?:{"|".join(_QUOTED)})""",
    "url": r"""[a-zA-Z][a-zA-Z\d+]{1,20}+://(?:[^\s'"`<>).,:;]|[).,:;]{1,9}+(?=[^\s'"`<>]))*+""",
    "login": r"""(?<![^\s'"=(])[^\s:@/'"]{1,64}+:[^\s@'"]{1,128}+(?=@\w)""",
    "address": r"(?<![\w:])(?:[\da-fA-F]{0,4}+:){2,7}+[\da-fA-F]{1,4}+(?![\w:])",  # IPv6 or MAC
    # The groups of a phone number, an account or a date are one token.
    "number": rf"(?:\+\d{{1,3}}+ ?)?(?:\(\d{{1,5}}+\) ?(?=\d{{3}}))?\d++(?:[ \-]\d++(?![.:/]\d|\w)){{1,16}}+{_END}"
    rf"|\+?\d++(?:(?:[.,:/x]|e[\-+]?)\d++){{0,16}}+{_END}",
    "word": rf"(?:(?<![\w>\]])[~.]{{0,2}}/)?{WORD_CHAR}++"
    rf"(?:(?:[\-.'\u2019@+/%~]{{1,3}}+|\\++(?![nrt])|:(?!\d{{4}}:)(?=\d)){WORD_CHAR}++)*+",
}
_TOKEN = re.compile("|".join(f"(?P<{kind}>{pattern})" for kind, pattern in _KINDS.items()))
# Chinese and Japanese have no spaces, so a word ends where a gap begins.
_WITHOUT_SPACES = re.compile(r"[\u3040-\u9fff]")


def split_tokens(text: str, edges: Iterable[int] = ()) -> list[Token]:
    """`edges` are the positions at which a gap of the text's format begins or ends."""
    breaks = [edge for edge in edges if _WITHOUT_SPACES.search(text, max(edge - 1, 0), edge + 1)]
    return [
        token for span in pairwise([0, *breaks, len(text)]) for token in _TOKEN.finditer(text, *span)
    ]

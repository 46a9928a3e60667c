"""Masks the values that libraries quote in their messages: queries of URLs, pydantic's input and Redis arguments.

No programmer chose to print these values, and they often describe a customer. The names of parameters, fields and
commands stay, and so does the path of a URL, because nobody can debug without them.

The rules also read text that was cut off or put on one line, and titles and templates, in which `<n>` has replaced
numbers. They run after an error has its name.
"""

from __future__ import annotations

import re

from aggregator.redact.call_log import hide_call_log
from aggregator.redact.shapes import MASKED, lazy_pattern

# These are expressions in a source line, as in `f"/search?q={form['q']}"`, or `${page + 1}` in JavaScript.
_EXPRESSION = r"""(?:\{\w[\w.()\[\]'"]{0,100}+\}|(?<=\$)\{[^{}\n]{1,100}+\})"""
# A word with a question mark. If a quote opens the word, the query may contain spaces and ends at the closing quote.
# Otherwise it ends at a space or a quote, except for the quotes in `O'Brien`, `name="Ada"` and `{"name":"Ada"}`.
_QUESTION = lazy_pattern(
    r"""(?P<address>(?:(?<!\w)(?P<quote>['"`])|(?<![^\s'"`]))[^\s'"`?]*+\?)"""
    rf"(?P<query>(?>(?:{_EXPRESSION}"
    r"""|\{["']\S*+|=["']\w[^\s"']*+["']?|'(?=\w)|\\(?![n"'])"""
    r"""|(?(quote)(?!(?P=quote))[^\n\\]|[^\s"'`\\]))*))"""
)
_NAME = r"[\w$%\[<][\w.\-\[\]%$:+<>]{0,100}+=(?![=>])"  # `==` and `=>` are operators.
_PARAMETER = lazy_pattern(rf"\A{_NAME}")
_NAMED_QUERY = lazy_pattern(rf"(?:\A|[?&]){_NAME}")
_PLAIN_ADDRESS = lazy_pattern(r"\A(?:[^/]*+(?<=:)/|['\"`(]?)/[\w/.\-%~:@+]*+\?\Z")
# Source lines and templates have placeholders, and earlier steps may have removed a value already.
_NO_VALUE = lazy_pattern(
    rf"\A(?:[$#]?{_EXPRESSION}|\{{\}}|%[sd]|<\w{{1,10}}+>|\[(?:redacted|masked|email|card)\]|…)?"
    r"[.,;:)\]>…]{0,8}+\Z"
)
_PUNCTUATION = ".,;:)>"
_SCRIPTS = (".js?", ".mjs?", ".jsx?", ".ts?", ".tsx?", ".vue?")
_POSITION = lazy_pattern(r"(?::\d{1,9}+){1,2}\)?\Z")

# Each form has a text that every match contains, and an expression whose first group stays. If the end of a value is
# missing because the text was cut off, the value ends with its line.
_FORMS = tuple(
    (needle, lazy_pattern(f"(?m){pattern}"))
    for needle, pattern in (
        # pydantic's message. The `repr` of the input is short, but may have several lines.
        (
            "input_value=",
            r"(\[type=[^\s,]{1,100}+, input_value=)(?:(?s:.{0,100}?)(?=, input_type=)|.*?(?=, input_type=|$))",
        ),
        # pydantic's list of errors, which FastAPI prints. The input ends where the next error begins.
        (
            "input",
            r"""(['"]msg\\?['"]: ?.{1,300}?, ?\\?['"]input\\?['"]: ?)"""
            r""".*?(?=\},? {0,3}\{\\?['"]type\\?['"]: ?\S{1,100}?, ?\\?['"]loc|\}?\]?$)""",
        ),
        # The same list as indented JSON. The input ends before the next field of the error, or with the error.
        (
            '"input": ',
            r"""^((?P<indent> {1,40}+)"msg": .{1,300}+\n(?P=indent)"input": )"""
            r"""(?s:.*?)(?=,\n(?P=indent)"|\n(?!(?P=indent))|\Z)""",
        ),
        # The same list from `pprint`, which sorts the fields.
        ("'loc': ", r"""('input': )(?s:(?:(?!\}, ?\{'type': ).){1,1000}?)(?=,\s{1,40}+'loc': [(\[])"""),
        # A pipeline of redis-py. A title that was cut off ends with `…` and perhaps a function.
        (
            "Command #",
            r"(Command # \S{1,20}+ \([^\s)]{1,40}+ )(?!of pipeline)"
            r"(?:(?s:.{0,200}?)(?=\) of pipeline)|.*?(?=\) of pipeline|\)?… in |\)?…?$))",
        ),
        # The Redis server's answer to an unknown command.
        ("with args beginning", r"(, with args beginning with: )\S.*"),
    )
)


def hide_quoted_values(text: str) -> str:
    """`text` without the values that libraries quote. A second call changes nothing."""
    text = hide_call_log(text)
    for needle, pattern in _FORMS:
        if needle in text:
            text = pattern().sub(rf"\1{MASKED}", text)
    return _QUESTION().sub(_mask_query, text) if "?" in text else text


def _mask_query(found: re.Match[str]) -> str:
    address, query = found["address"], found["query"]
    if address.endswith("(?") or "^/" in address or "^\\" in address:  # This is a regular expression.
        return found[0]
    # A query without names, as in `/search?Ada`, looks like an ordinary question unless a plain URL precedes it.
    is_unnamed = query[:1].isalnum() and _PLAIN_ADDRESS().match(address)
    if not is_unnamed and not _NAMED_QUERY().search(query):
        return found[0]
    # A browser's stack frame has its line and column after the query of the script.
    position = _POSITION().search(query) if address.endswith(_SCRIPTS) else None
    end = position.start() if position else len(query)
    return address + "&".join(map(_mask_parameter, query[:end].split("&"))) + query[end:]


def _mask_parameter(parameter: str) -> str:
    name = found[0] if (found := _PARAMETER().match(parameter)) else ""
    value = parameter[len(name) :]
    if _NO_VALUE().match(value):
        return parameter
    punctuation = value[len(value.rstrip(_PUNCTUATION)) :]
    return name + MASKED + punctuation

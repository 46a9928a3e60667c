"""Masks the values of SQL statements, which database libraries and servers repeat in messages and log lines.

These values are rows of the program's database, and no name or form tells a password among them from a town. So all of
them are masked, and the statement, its columns and the reason of the failure stay. Values appear in four ways:

- as literals in the statement (Knex, mysql2, Yii, Sequel, JDBC's batches, Django's log);
- as a list after the statement (SQLAlchemy, Drizzle, TypeORM, Sequelize, Doctrine, Rails, MyBatis, EclipseLink);
- in the statement, but without quotes (Laravel);
- in the server's own words, such as `Failing row contains (…)`.

The node masks a record after it has computed the signature, so that these rules rename no error.
"""

import re
from bisect import bisect
from collections.abc import Sequence

from aggregator.redact.shapes import MASKED, REDACTED, lazy_pattern

_LITERAL = f"'{MASKED}'"  # With its quotes, it gives the same template as the value that it replaces.
_SEPARATOR = "\x1e"  # It joins log lines, which may contain line breaks of their own.

_NEXT_LINE = lazy_pattern(_SEPARATOR)
_NAME = r"[\w.`\"\[\]\\$]{1,200}+"
# `_STATEMENT` and `_LABEL` look ahead for the first character of any branch, which rejects most positions at once.
_STATEMENT = lazy_pattern(
    r"\b(?=(?i:[irmufscvlt]))"
    rf"(?:(?i:(?:(?:insert|replace|merge)\s(?:\w{{2,12}}+ ){{0,2}}into\s++{_NAME}\s*+(?=\(|values|set\b|select|using)"
    rf"|update\s++{_NAME}(?: \w{{1,30}}+){{0,2}}\s++set\s"
    rf"|from\s++{_NAME}(?: as)?(?: {_NAME})?\s++(?:where|(?:\w{{4,5}}+ ){{0,2}}join)\s))"
    r"|(?:SELECT|CALL) (?=[\w.]{1,100}+\(|['\"`*]|[^\n]{0,200}FROM )"
    r"|VALUES ?(?=\()|Failed query: |LINE \d{1,5}+: |the right syntax to use near ')"
)
_VERB = lazy_pattern(
    r"(?i:select|insert|replace|merge|update|delete)\s|CALL |VALUES|Failed query|LINE |syntax to use"
)
# Each match of `_STATEMENT` contains one of these after case folding. `nsert` allows for the Turkish forms of `i`.
_STATEMENT_NEEDLES = (
    *("select", "nsert", "replace", "merge", "update", "from"),
    *("call ", "values", "failed query", "line ", "syntax to use"),
)
_QUOTED = r"(?:[NEXb_]|_binary ?)?(?:'(?>(?:[^'\\]|\\.|'')*)'?|\\'(?>(?:(?!\\').)*)(?:\\')?)"
_VALUE = lazy_pattern(
    # A string after a bracket, a comma or an operator, as in `('Ada'` and `LIKE 'Ada'`
    rf"(?s)(?P<before>[(\[,=<>]\s{{0,40}}+|\b(?i:i?like|between|and|then|else|timestamp|date) |\*/ ){_QUOTED}"
    # A long number may be a PIN or a phone number. An id stays, because people search for it.
    r"|(?P<id>(?i:id)[\"`\]]? ?= ?\d++)|(?P<number>(?:[(,]|[ \"`\]]=) ?)-?(?:\d{4,}+(?:\.\d++)?|0x\w++)(?![\w:\-])"
)
# The label before a list of values, if the text has a statement. The first line matches `params: `, `"bindings":`,
# `bind => ` and the like. The other lines match Ebean, Django, Jdbi, Sequelize, Rails and SQLAlchemy's log.
_LABEL = lazy_pattern(
    r"(?=[pPbB\-;, \[])(?:(?i:\b(?:param(?:eter)?s|bindings|binds?)\\?[\"']?(?: ?=>|[:=]| (?=\[)) ?(?:array(?=[({]))?)"
    r"|--bind(?=\()|; args=|, arguments:|; (?=[\"\[{])| (?=\[\[(?:\\?\"|nil))"
    r"|\[(?:generated in|cached since|no key|raw sql|dialect|insertmanyvalues)[^\]\n]{0,100}+\] )"
)
# When Node.js prints an error of Sequelize, these properties repeat the row.
_PROPERTY = lazy_pattern(r"(?<=  )(?:dataValues|_previousDataValues|fields|value): ")
_UNINDENTED = lazy_pattern(r"\x1e(?![ \t\])}])")
_INDENTATION = lazy_pattern(r"[ \t\"']{0,40}+")
_BRACKET = lazy_pattern(  # It also matches strings, so that the brackets within them do not count.
    r"""[\[({]|(?P<close>[\])}])|(?<!\w)b?(?:"(?>(?:[^"\\\x1e]|\\.)*)"?|'(?>(?:[^'\\\x1e]|\\.)*)'?)"""
)
_CLOSING = {"(": ")", "[": "]", "{": "}"}

_LARAVEL = lazy_pattern(r"(?<=[( ]SQL: )(?i:insert|update|select|delete|replace|with) [^\x1e]*+")
_COLUMN = r"[`\"\[][\w.`\"\[\]]{1,200}+"
_LARAVEL_VALUE = lazy_pattern(
    r"(?s)(?P<before> values \()(?:.*(?=\)\)\Z)|.*)"
    rf"|(?P<compared> (?:[!<>]?=|<>|[<>]|i?like|LIKE|between) | in \((?!select ))(?!(?:{_COLUMN}|\?)(?:[ ,)]|\Z))"
    rf".*?(?=, {_COLUMN} = |\){{0,4}} (?:where|and|or|order by|group by|having) \(*+{_COLUMN} | limit \d+\)\Z|\)*\Z)"
)

_QUOTE_END = r'\\?"(?:[\s\x1e"\')]|\Z)'
# Forms that need no statement: a text that each match contains, what precedes the value, and what follows it.
# If the text was cut off, the value ends with its log line.
_REPEATED = tuple(
    (needle, lazy_pattern(rf"({before})[^\x1e]*?(?={after}|\x1e|\Z)"))
    for needle, before, after in (
        # PostgreSQL. A number in a key such as `id` or `order_id` stays, because people search for it.
        ("Failing row", r"Failing row contains \(", r"\)\.(?! ?\w)"),
        (
            ")=(",
            r"Key \((?![\w\"]{0,64}(?i:id)\"?\)=\(\d{1,20}+\))[^=\n]{1,200}+(?<=\))=\(",
            r"\) (?:already exists|is not present|is still referenced|is duplicated)",
        ),
        ("invalid input ", r'invalid input (?:syntax|value) for [\w. ]{1,60}+: \\?"', _QUOTE_END),
        ("out of range: ", r'(?:field value|timestamp|date) out of range: \\?"', _QUOTE_END),
        ("malformed ", r'malformed (?:array|range|record) literal: \\?"', _QUOTE_END),
        ("arameter", r"[pP]arameters?:? (?=\$\d{1,5}+ = ')", r"\n\S"),
        ("LINE ", r"LINE \d{1,5}+: \.\.\.(?=[^'\n\x1e]{0,200}+')", r"\n"),  # It may begin within a string.
        # A row of `COPY` may have quotes and line breaks, so it ends only before the next part of the message.
        (
            "COPY ",
            r'COPY [^\n\x1e]{1,130}?, line \d{1,20}+(?:, column [^\n\x1e]{1,70}?)?: \\?"',
            r"""\\?"(?:\n(?:[\n\[(]|[A-Z]{4,9}+:  | {1,8}+at )|(?:\\n)?'?\)?\n?(?:\x1e|\Z))""",
        ),
        ("JSON data, line", r"JSON data, line \d{1,9}+: ", r"\n"),
        (" is invalid", r'DETAIL: {1,2}Token "', r'" is invalid'),
        ("out of range", r'\bvalue "(?=[^"\n]{1,200}+" is out of range)', '"'),
        ("query argument", r"input for query argument \$\d{1,5}+[^:\n]{0,60}+: b?['\"]", r"['\"] \(|\n"),
        # MySQL and MariaDB
        (" for key", r"Duplicate entry \\?'", r"\\?' for key"),
        (" value: ", r"[Ii]ncorrect \w{1,20}+ value: \\?'", r"\\?'(?! ?\w)|\\?' for column"),
        # SQL Server
        ("key value is", r"duplicate key value is \(", r"\)(?:\.|\Z)"),
        ("Conversion failed", r"when converting the \w{1,20}+ value '", r"' to data type"),
        ("Truncated value", r"Truncated value: '", r"'\."),
        # SQLAlchemy, OpenJPA, MyBatis and Hibernate
        ("[parameters: ", r"\[parameters: (?!\[redacted\])", r"\](?:\n|\\n|\x1e|\Z| ?\(Background)"),
        ("[params=", r"\[params=(?=\()", r"\]\}"),
        ("==> Parameters", r"==> Parameters: (?=[^\x1e])", r"\Z"),
        ("binding parameter", r"binding parameter [\[(]\d[^\n\x1e]{0,60}? <?- \[", r"\](?:\x1e|\Z)"),
    )
)  # fmt: skip


def mask_sql_lines(lines: Sequence[str]) -> list[str]:
    """Log lines without the values of SQL statements. A list of values that spans several lines becomes one line."""
    text = _SEPARATOR.join(line.replace(_SEPARATOR, " ") for line in lines)
    masked = mask_sql(text)
    return list(lines) if masked == text else masked.split(_SEPARATOR)


def mask_sql(text: str) -> str:
    """`text` without the values of SQL statements. A second call changes nothing."""
    for needle, pattern in _REPEATED:
        if needle in text:
            text = pattern().sub(rf"\1{MASKED}", text)
    if "SQL: " in text:
        text = _LARAVEL().sub(lambda found: _LARAVEL_VALUE().sub(_mask_unquoted, found[0]), text)
    if not _find_statement(text) or not _VERB().search(text):
        return text
    return _SEPARATOR.join(map(_mask_literals, _mask_lists(text).split(_SEPARATOR)))


def _find_statement(text: str) -> re.Match[str] | None:
    has_needle = any(map(text.casefold().__contains__, _STATEMENT_NEEDLES))
    return _STATEMENT().search(text) if has_needle else None


def _mask_unquoted(found: re.Match[str]) -> str:
    return (found["before"] or found["compared"]) + MASKED


def _mask_literals(line: str) -> str:
    if not (statement := _find_statement(line)):
        return line
    return line[: statement.start()] + _VALUE().sub(_mask_literal, line[statement.start() :])


def _mask_literal(found: re.Match[str]) -> str:
    if found["id"]:
        return found[0]
    return found["before"] + _LITERAL if found["before"] else found["number"] + MASKED


def _mask_lists(text: str) -> str:
    """Masks the list after each label that begins a line, or that has a statement in its line or the line before."""
    labels = [*_LABEL().finditer(text), *(_PROPERTY().finditer(text) if "Sequelize" in text else ())]
    if not labels:
        return text
    line_starts = [0, *(found.end() for found in _NEXT_LINE().finditer(text))]
    with_statement = {bisect(line_starts, found.start()) - 1 for found in _STATEMENT().finditer(text)}
    parts: list[str] = []
    end = 0
    for label in sorted(labels, key=lambda each: each.start()):
        line = bisect(line_starts, label.start()) - 1
        begins_line = _INDENTATION().fullmatch(text, line_starts[line], label.start())
        if label.start() >= end and (begins_line or not with_statement.isdisjoint((line - 1, line))):
            parts.append(text[end : label.end()])
            mask, end = _read_list(text, label)
            parts.append(mask)
    return "".join((*parts, text[end:]))


def _read_list(text: str, label: re.Match[str]) -> tuple[str, int]:
    """The mask for the values after a label, and the position at which they end."""
    start = label.end()
    line_end = found if (found := text.find(_SEPARATOR, start)) >= 0 else len(text)
    opening = text[start : start + 1]
    if start == line_end or text.startswith((REDACTED, MASKED, "undefined", "()", "[]", "{}"), start):
        return "", start
    is_drizzle = label[0] == "params: " and text.endswith(("\n", _SEPARATOR), 0, label.start())
    if opening not in _CLOSING or is_drizzle:
        stack_trace = text.find("\n    at ", start, line_end)
        return MASKED, line_end if stack_trace < 0 else stack_trace
    depth = 0
    # A list goes on only in indented lines, so one that was cut off does not swallow the rest of the log.
    unindented = _UNINDENTED().search(text, line_end)
    end = unindented.start() if unindented else len(text)
    for bracket in _BRACKET().finditer(text, start, end):
        depth += (bracket[0] in _CLOSING) - bool(bracket["close"])
        if not depth:
            return f"{opening}{_LITERAL}{_CLOSING[opening]}", bracket.end()
    return MASKED, end

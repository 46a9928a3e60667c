"""Rows and objects that a framework prints into a message. Their values have no quotes, so their place shows them.

These functions read templates, in which numbers and quoted texts are placeholders already.
"""

import re
from functools import partial

from aggregator.signature.values import N, Q

# Laravel fills the values into its statement.
_STATEMENT = re.compile(r"[( ]SQL: (?=(?i:insert|update|select|delete|replace) )")
_LIST = re.compile(r"(?i)(\bvalues ?(?=\())(.{1,2048})|(\bin )(\((?!select )[^()]{1,2048}+\)?)")
_COMPARED = re.compile(
    r"( (?:[!<>]?=|i?like|LIKE) )(.{1,200}?)(?=, (?:<q>|\w{1,64} =)| (?:where|and|or|limit|order by|group by"
    r"|(?:inner|left|right) join) |\){0,4}\Z)"
)
_DUPLICATE = re.compile(r"(duplicate key value is )(\([^()]{1,400}+\))")
# `Guest(name=Ida, …)`, `Guest { Name = Ida, … }`, `{name=Ida, …}`, and in Go `{Name:Ida …}`
_OBJECT = re.compile(r"(?:(?<=[\w>])[(\[]|(?<=[a-z] )\[|\{ ?)(?=\w{1,40}+(?: ?=(?!>)|:[^\s:]))")
_BRACKET = re.compile(r"[()\[\]{}]")
_FIELD = re.compile(
    r"(\b\w{1,40}+(?: = |=|:(?=[^\s:])))([^=:()\[\]{}]{1,120}?)(?=[,;]? ?\b\w{1,40}+(?: ?=|:)| ?[)\]}]|\Z)"
)
_RUBY_OBJECT = re.compile(r"(#<[A-Z][\w:]{0,99}+) \w{1,40}+: (?>(?:<[a-z]{1,5}>|[^<>]){1,2048})>?")
# A lone field may say what went wrong, so it is a value only if it names a person or a row.
_PERSON = r"(?:user|customer|tenant|account|owner|author|login|email)(?:_?(?:[Nn]ame|[Ii]d))?"
_LONE_FIELD = re.compile(
    rf"(\b[A-Z]\w{{1,40}}+(?:[(\[]| ?\{{ ?)(?:{_PERSON}|[Nn]ame|id|slug|title)(?: = |=))"
    r"([^=:()\[\]{}]{1,120}?)(?= ?[)\]}])"
)
# `upload failed user=ida try=2`
_LAST_FIELD = re.compile(rf"( {_PERSON}=)([\w.\-]{{1,64}}+)(?=(?: [\w.]{{1,40}}+=\S{{1,99}}+){{0,8}}\Z)")
_OF_DATABASE = ("host=", "dbname=", "database=")  # its user is always the same
# Other forms: the text that shows one, the whole object, and one of its fields.
_FORMS = tuple(
    (sign, re.compile(whole), re.compile(field))
    for sign, whole, field in (
        # `<Guest: Ida>` of Django
        (
            ": ",
            r"(?<!#)<[A-Z]\w{1,40}+(?<!Exception): [^<>]{1,120}+>",
            r"\A(<\w{1,41}+: )([^>]{1,120}+)",
        ),
        # `<Guest name=Ida city=Rome>`
        (
            "=",
            r"<[A-Z]\w{1,40}+ \w{1,40}+=(?>(?:<[a-z]{1,5}>|[^<>]){1,400})>",
            r"( \w{1,40}+=)([^=]{1,120}?)(?=,? \w{1,40}+=|>\Z)",
        ),
        # `{name: Ida, city: Rome}`
        ("{", r"\{\w{1,40}+: [^{},]{1,120}+, [^{}]{1,400}+\}", r"(\b\w{1,40}+: )([^,}]{1,120}+)"),
        # `Array ( [name] => Ida )` of PHP
        ("] => ", r"\( \[[^()]{1,800}+\)", r"(\[\w{1,40}+\] =>)([^\[)]{1,120}+)"),
    )
)
# Such fields say what went wrong.
_TELLING = re.compile(
    r"(?i)(?:code|status|reason|err|error|errno|message|msg|description|details?|cause|type|kind|op|method|device"
    r"|class|path|field|property|constraint|column|table)\W{1,4}\Z"
)
_NO_WORD = re.compile(r"<[a-z]{1,5}>|\[redacted\]|\b(?:None|True|False)\b|%s")
_LETTER = re.compile(r"[^\W\d_]")


def fold_dumps(template: str) -> str:
    if "SQL: " in template and (statement := _STATEMENT.search(template)):
        head, rest = template[: statement.end()], template[statement.end() :]
        return head + _COMPARED.sub(_replace_value, _LIST.sub(_replace_list, rest))
    if "duplicate key value is" in template:
        template = _DUPLICATE.sub(_replace_list, template)
    if "#<" in template:
        template = _RUBY_OBJECT.sub(r"\1>", template)
    if "=" in template:
        template = _LONE_FIELD.sub(_replace_value, template)
        if not any(field in template for field in _OF_DATABASE):
            template = _LAST_FIELD.sub(_replace_value, template)
    for sign, whole, field in _FORMS:
        if sign in template:
            template = whole.sub(partial(_fold_fields, field), template)
    return (
        _fold_objects(template) if "=" in template or "{" in template or "map[" in template else template
    )


def _fold_fields(field: re.Pattern[str], whole: re.Match[str]) -> str:
    return field.sub(_replace_value, whole[0])


def _fold_objects(template: str) -> str:
    parts: list[str] = []
    end = 0
    while found := _OBJECT.search(template, end):
        parts.append(template[end : found.start()])
        end = _find_end(template, found.start())
        fields = template[found.start() : end]
        folded, count = _FIELD.subn(_replace_value, fields)
        parts.append(folded if count > 1 else fields)
    return "".join((*parts, template[end:]))


def _find_end(text: str, start: int) -> int:
    depth = 0
    for bracket in _BRACKET.finditer(text, start):
        depth += 1 if bracket[0] in "([{" else -1
        if not depth:
            return bracket.end()
    return len(text)


def _has_word(value: str) -> bool:
    return bool(_LETTER.search(_NO_WORD.sub("", value)))


def _replace_value(found: re.Match[str]) -> str:
    return found[1] + N if _has_word(found[2]) and not _TELLING.search(found[1]) else found[0]


def _replace_list(found: re.Match[str]) -> str:
    before, values = filter(None, found.groups())
    return before + Q if _has_word(values) else found[0]

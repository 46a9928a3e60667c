"""Makes a validation error one error for each field.

pydantic lists a complaint for each bad field and row, and quotes the input, which it cuts at any place. So its message
counts only up to the field and the kind of its first complaint. The rest is replaced by its most common form, so that
a single complaint about a short text keeps the name that earlier releases gave it.

jsonschema names a missing field first, and goes on with the schema and the input.

marshmallow and others print a map from fields to complaints. All of its words are quoted, so masking leaves none.
"""

import re

_HEADING = re.compile(r"\d validation errors? for ")
_KIND = re.compile(r" \[type=(?P<kind>[\w.\-]{1,100}+)(?=, input_value=|\])")
_KIND_OF_VERSION_1 = re.compile(r"( \(type=[\w.]{1,100}+(?:; limit_value=[\d.\-]{1,40}+(?=\)))?)[;)]")
# A parser says what is wrong with this very input: `Input should be a valid date, month value is outside …`.
_PARSER_REASON = re.compile(
    r"( Input should be a valid (?:date or datetime|datetime or date|date|datetime|time|timedelta|UUID|URL)(?=, )"
    r"| Invalid JSON(?=: )| value is not a valid email address(?=: )).*+"
)
# FastAPI prints each complaint as a map on its own line. The endpoint may follow them.
_LISTED = re.compile(
    r"(?:(?<=validation error:\n  )|(?<=validation errors:\n  )|\A\[)"
    r"\{'type': '(?P<kind>[\w.\-]{1,100}+)', 'loc': \((?P<field>[^()\n]{0,400}+)\), "
    r"""'msg': (?P<quote>['"])(?P<words>[^\n]{0,400}?)(?P=quote)(?:, '|\})[^\n]*+(?>(?:\n  \{[^\n]*+)*)"""
)
# The end of a long map may be cut off within a quotation. Django REST framework wraps each complaint in `ErrorDetail`.
_NO_WORDS = re.compile(
    r"""\A(?:<q>|[\[{](?>(?:<[a-z]{1,5}>|ErrorDetail|string=|code=|[^\w'"])*)(?:['"].*+)?)\Z"""
)


def keep_first_complaint(message: str) -> str:
    """Return a message of pydantic or jsonschema without its input and its later complaints. Other messages stay."""
    message = message.partition("\n\nFailed validating 'required' in schema")[0]
    if "'loc': (" in message:
        message = _LISTED.sub(_write_listed, message, count=1)
    heading = _HEADING.search(message) if " validation error" in message else None
    if not heading:
        return message
    if found := _KIND.search(message, heading.end()):
        words = _PARSER_REASON.sub(r"\1", message[heading.end() : found.start()])
        return message[: heading.end()] + words + _write_ordinary_end(message, found)
    if found := _KIND_OF_VERSION_1.search(message, heading.end()):
        return f"{message[: found.end(1)]})"
    return message


def _write_ordinary_end(message: str, found: re.Match[str]) -> str:
    """A program may hide the input, and a kind that the program has defined has no link."""
    kind = found["kind"]
    input_type = "dict" if kind == "missing" else "str"
    value = f", input_value='', input_type={input_type}" if message[found.end()] == "," else ""
    link = (
        " For further information visit https://errors.pydantic.dev" if f"/v/{kind}" in message else ""
    )
    return f"{found[0]}{value}]{link}"


def _write_listed(found: re.Match[str]) -> str:
    field = found["field"].replace("'", "")
    words = _PARSER_REASON.sub(r"\1", f" {found['words']}")
    return f"{field}:{words} [{found['kind']}]"


def has_no_words(template: str) -> bool:
    """Return whether masking has left only placeholders, as it does of `{'age': ['Not a valid integer.']}`."""
    return bool(_NO_WORDS.match(template))

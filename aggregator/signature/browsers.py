"""Each JavaScript engine has its own words for the same error. The signature uses those of V8 (Chrome, Node.js)."""

import re
from itertools import pairwise

TYPES = frozenset(
    {"TypeError", "ReferenceError", "RangeError", "SyntaxError", "URIError", "InternalError"}
)
OVERFLOW = "Maximum call stack size exceeded"

_READING = r"Cannot read properties of \g<nothing> (reading '\g<name>')"
_SETTING = r"Cannot set properties of \g<nothing> (setting '\g<name>')"
_NOTHING = r"(?P<nothing>null|undefined)"
_NAME = r"(?P<name>[\w$#\-]{1,100}+)"
_WORDINGS = {
    rf"can't access property \"?{_NAME}\"?(?:, .{{1,300}} is| of) {_NOTHING}": _READING,
    rf"{_NOTHING} is not an object \(evaluating '[^=]{{0,300}}\.{_NAME} ?=[^=>].{{0,300}}\)": _SETTING,
    rf"{_NOTHING} is not an object \(evaluating '.{{0,300}}[.\[][\"']?{_NAME}[\"']?\]?'\)": _READING,
    rf"Cannot set property '{_NAME}' of {_NOTHING}": _SETTING,
    rf"Cannot read property '{_NAME}' of {_NOTHING}": _READING,
    r"(.{1,200} is not a (?:function|constructor))(?:\. \(In| \(evaluating) '.{1,600}\)": r"\1",
    rf"(?:Can't find variable:|assignment to undeclared variable) {_NAME}": r"\1 is not defined",
    rf"(?:can't access lexical declaration|Cannot access) [`']{_NAME}' before initialization\.?": (
        r"Cannot access '\1' before initialization"
    ),
    r"invalid assignment to const .{1,100}": "Assignment to constant variable.",
    r"(?:NetworkError when attempting to fetch resource\.|Load failed)( \(.{1,200}\))?": r"Failed to fetch\1",
    r"error loading dynamically imported module.{0,600}|Importing a module script failed\.": (
        "Failed to fetch dynamically imported module: <url>"
    ),
    rf"too much recursion|{OVERFLOW}\.": OVERFLOW,
    r"JSON\.parse: unexpected end of data.{0,99}|JSON Parse error: Unexpected EOF": "Unexpected end of JSON input",
    r"JSON\.parse: unexpected character at.{0,99}|JSON Parse error: Unrecognized token.{0,9}": (
        "Unexpected token '<', \"text\"... is not valid JSON"
    ),
    r"can't convert (?:null|undefined) to object": "Cannot convert undefined or null to object",
    r"invalid array length|Array (?:size is not a small enough|length must be a) positive integer.{0,30}": (
        "Invalid array length"
    ),
    r"invalid date|Invalid Date": "Invalid time value",
    r"malformed URI sequence|URI error": "URI malformed",
    r"reduce of empty array with no initial value": "Reduce of empty array with no initial value",
}
_PATTERNS = [(re.compile(rf"\A(?:{pattern})\Z"), words) for pattern, words in _WORDINGS.items()]
_OF_FIREFOX = re.compile(
    rf"\A(?:can't access property \"{_NAME}\", )?(?P<owner>\S{{1,200}}+) is {_NOTHING}\Z"
)
_ACCESS = re.compile(r"\A([\w$#]{1,100}+)( {0,9}=(?![=>]))?")


def in_words_of_v8(message: str, source: str = "") -> str:
    """`source`: the line that failed."""
    if source and (completed := _complete_from_source(message, source)):
        return completed
    for pattern, words in _PATTERNS:
        if found := pattern.match(message):
            return found.expand(words)
    return message


def _complete_from_source(message: str, source: str) -> str:
    """Firefox does not say whether a property was read or set, and may not name it. Empty if the line is ambiguous."""
    found = _OF_FIREFOX.match(message)
    if not found or "throw " in source:
        return ""
    accesses = {
        (access[1], "set" if access[2] else "read")
        for before, after in pairwise(source.split(f"{found['owner']}."))
        if not (before[-1:].isalnum() or before.endswith((*"._$",)))
        and (access := _ACCESS.match(after))
        and found["name"] in (None, access[1])
    }
    if len(accesses) != 1:
        return ""
    name, verb = accesses.pop()
    return in_words_of_v8(f"Cannot {verb} property '{name}' of {found['nothing']}")

"""Finds the HTTP status in a message. Unlike other numbers, it tells errors apart: a revoked key is no missing file.

These rules are part of the signature. So the phrases stand here: those of `http.HTTPStatus` differ between Pythons.
"""

import re
from collections.abc import Iterator

READ = 2_048  # characters of a message
NEAR = 50  # characters on each side of a status, in which its label or its phrase stands

_TABLE = """
    400 Bad Request, 401 Unauthorized, 402 Payment Required, 403 Forbidden, 404 Not Found, 405 Method Not Allowed,
    406 Not Acceptable, 407 Proxy Authentication Required, 408 Request Time, 409 Conflict, 410 Gone,
    411 Length Required, 412 Precondition Failed, 413 Too Large, 414 URI Too Long, 415 Unsupported Media Type,
    416 Range Not Satisfiable, 417 Expectation Failed, 421 Misdirected Request, 422 Unprocessable, 423 Locked,
    424 Failed Dependency, 425 Too Early, 426 Upgrade Required, 428 Precondition Required, 429 Too Many Requests,
    431 Fields Too Large, 451 Unavailable For Legal Reasons, 500 Internal Server Error, 501 Not Implemented,
    502 Bad Gateway, 503 Service Unavailable, 503 Service Temporarily Unavailable, 504 Gateway Time,
    505 Version Not Supported, 507 Insufficient Storage, 508 Loop Detected, 511 Network Authentication Required
"""
# Some are only the part that their wordings share.
PHRASES = [(each.strip()[:3], each.strip()[4:]) for each in _TABLE.split(",")]

_NUMBER = re.compile(r"[45](?<![\w./\-].)\d\d(?![\w/%]|[.,:\-]\d| (?:ms|[kKMG]i?B|bytes|seconds)\b)")
_LABEL = re.compile(
    r"(?i)(?<![?&/])(?:(?<![a-z])http(?:/\d(?:\.\d)?)?(?!:\Z)|status)"
    r"(?:[ _\-]?(?:error|exception|response|code|is|was|of)){0,3}[\\'\" :=(\[>]{1,6}\Z"
)
_EXIT = re.compile(
    r"(?i)\b(?:exit|wait)(?:ed|ing)?(?: with)?(?: (?:an?|non-?zero|error|bad)){0,2}[ _\-]?\Z"
)
_NO_LETTER = re.compile(r"[^a-z]++")


def find_status(message: str, words: str) -> str:
    """The first status, or an empty text. `words` name the error anyway, so a status that they tell is left out."""
    status = next(_list_statuses(message[:READ].partition("[SQL: ")[0]), "")
    if not status or status in words:
        return ""
    letters = _NO_LETTER.sub("", words.lower())
    is_told = any(_NO_LETTER.sub("", each.lower()) in letters for each in _phrases_of(status))
    return "" if is_told else status


def is_labelled(text: str, start: int) -> bool:
    """Whether a number at `start` follows `HTTP` or `status`, but not `exit status`."""
    label = _LABEL.search(text, max(0, start - NEAR), start)
    return bool(label) and not _EXIT.search(text, max(0, label.start() - NEAR), label.start())


def has_phrase(text: str, phrase: str) -> bool:
    """Werkzeug writes it in capital letters."""
    return phrase in text or phrase.upper() in text


def _list_statuses(text: str) -> Iterator[str]:
    for number in _NUMBER.finditer(text):
        start, end = number.span()
        around = text[max(0, start - NEAR) : end + NEAR]
        if is_labelled(text, start) or any(has_phrase(around, each) for each in _phrases_of(number[0])):
            yield number[0]


def _phrases_of(status: str) -> list[str]:
    return [phrase for code, phrase in PHRASES if code == status]

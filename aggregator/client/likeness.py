"""Compares the messages of errors from one place, for a queue that has no room for a record of each message.

Each function returns the part of a message that must be equal. The first function combines two errors only if they
differ in nothing but a numeric code without a label, which the node recognises by its source line.
"""

from __future__ import annotations

import re

from aggregator.output.http_status import find_status

# The group matches texts whose digits may name an error: a quotation, an error code, the base of a number, or an HTTP
# status. The next alternative matches a UUID or a number that is not part of a word, a date, an address or a version.
_VALUE = re.compile(
    r"""(?<![\w.\-])(?:('[^']{0,200}+'|"[^"]{0,200}+"|(?i:errno|winerror|base|http|code:?)[ /=][\d.]++"""
    r"|[45]\d\d(?![\w\-]))"
    r"|(?<!:)(?<!\d/)(?:[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9]{1,19}+(?:\.[0-9]{1,19}+)?)"
    r"(?![\w\-]|[.:]\w|/\d))"
    r"|(?<=[A-Za-z][\-_])[0-9]{5,19}+(?![\w\-]|[.:/]\w)"  # a long id, as in `ORD-70401`
)


def strip_numbers(message: str) -> tuple[str | None, ...]:
    """Remove the numbers and UUIDs that never change the name of an error."""
    return tuple(_VALUE.split(message))


def keep_words(message: str) -> tuple[str, ...]:
    """Keep the HTTP status and the plain words. This removes quoted words, paths, addresses and all kinds of ids."""
    words = message.replace("_", "").split()
    return keep_status(message), *[word for word in words if word.rstrip(".,:;").isalpha()]


def keep_status(message: str) -> str:
    return find_status(message, "")

"""Decides whether a number stays. A figure says what went wrong, but a long number may identify a person."""

import re

from aggregator.publishing.words import follows_secret

_RUN_DIGITS = 6  # in a range such as `10-20`, or in figures that only spaces separate

_FIGURE = r"\d{1,5}+(?:\.\d++)?(?:e[\-+]?\d{1,3})?"
_SHORT = re.compile(
    rf"(?!\d{{1,3}}(?:,\d{{3}}){{2}}){_FIGURE}(?:[,:]{_FIGURE})*+"  # figures, and a time such as `12:30`
    r"|\d{1,6}(?:x\d{1,6})++"  # a shape
    r"|(?!0\d)\d{1,6}/\d{1,6}"  # a step of a total
)
_COUNT = re.compile(r"\d{1,15}+(?:[/x,.]\d{1,15}+)*+")
_BEFORE_COUNT = re.compile(
    r"(?i)(?<![a-z])(?:(?:step|iter|iteration|epoch|size|len|length|shape|count|offset|position|sector|timeout)s?"
    r"|bytes|tokens|version|pid|ms)(?:\W{1,3}|\W{0,2}[\[(](?:\d++, ?)++)\Z"
)


def may_keep_number(number: str, before: str) -> bool:
    digits = sum(map(str.isdigit, number))
    if digits > 3 and follows_secret(before):
        return False
    if _SHORT.fullmatch(number) or (_COUNT.fullmatch(number) and _BEFORE_COUNT.search(before)):
        return True
    is_run = " " in number or number.count("-") == 1  # Two hyphens make a date.
    return is_run and digits <= _RUN_DIGITS

"""Rules for text that leaves the fleet, such as issues and chat messages. Add every new rule to `RULES`.

The signature hashes a message after `redact_text`, which runs in the reporting program, too. A new rule there would
rename errors and give them second issues. The rules here run when an error already has its name.
"""

from __future__ import annotations

import re

from aggregator.redact.shapes import lazy_pattern

EMAIL, CARD = "[email]", "[card]"

# URLs, JSON, HTML and our own titles each write the `@` in their way.
_AT = r"(?:@\u200b?|\uff20|%40|%2540|\\u0040|&#64;)"
_ANY_AT = lazy_pattern(_AT)
_LETTER = r"\w\u0300-\u036f"
# Both are read away from the `@`, so the first one reads the text backwards.
_MAILBOX = lazy_pattern(rf"\"[\w .]{{1,64}}+\"|(?>(?:[{_LETTER}.+%\-]|(?<=\w)'(?=\w)(?!b\b)){{1,64}})")
_DOMAIN = lazy_pattern(
    rf"(?!v?\d{{1,9}}+\.\d)(?:[{_LETTER}\-]{{1,63}}+\.){{1,8}}(?:xn--[\w\-]{{1,59}}+|[^\W\d_]{{2,24}}+)"
)
_MAILBOX_CHARS = 66
# `logo@2x.png` and `worker@east.service` only look like addresses.
_NOT_DOMAINS = frozenset(
    """
    service socket timer target mount slice scope png jpg jpeg gif svg webp js mjs cjs jsx ts tsx css html json yml
    yaml toml txt log csv pdf conf rb go java tgz
    """.split()  # noqa: SIM905
)
_LOGIN = lazy_pattern(r":[^\s@/]{0,256}+@")

_GAP = r"(?:[ .+_\-\u00a0\u2013\u202f]|%20| - |  )"
_CARD = lazy_pattern(
    r"[2-6](?<![0-9].)[0-9]{3}"
    rf"(?:[0-9]{{9,15}}+|({_GAP})(?:[0-9]{{6}}\1[0-9]{{4,5}}+|[0-9]{{4}}\1[0-9]{{4}}\1[0-9]{{1,4}}+))(?![0-9])"
)
_DECIMAL_POINT = lazy_pattern(r"[0-9]\.")
_FIFTH_GROUP = lazy_pattern(r"[ \-][0-9]{3}(?![0-9])")
_CALLED_CARD = lazy_pattern(
    r"(?i)(?<![a-z])(?:(?:credit|debit)?card|cc|pan)[ _\-]?(?:number|num|no)?\W{1,5}\Z"
)


def hide_emails(text: str) -> str:
    parts: list[str] = []
    end = 0
    for at in _ANY_AT().finditer(text):
        domain = _DOMAIN().match(text, at.end())
        before = text[max(end, at.start() - _MAILBOX_CHARS) : at.start()]
        mailbox = domain and _MAILBOX().match(before[::-1])
        if not domain or not mailbox:
            continue
        start = at.start() - mailbox.end()
        if _is_email(text, start, domain):
            parts += (text[end:start], EMAIL)
            end = domain.end()
    return "".join((*parts, text[end:]))


def _is_email(text: str, start: int, domain: re.Match[str]) -> bool:
    if domain[0].count(".") == 1 and domain[0].rpartition(".")[2] in _NOT_DOMAINS:
        return False
    if text.endswith("://", 0, start):  # a user and a host, unless another host follows
        return bool(_LOGIN().match(text, domain.end())) or text.startswith("@", domain.end())
    return not text.startswith("git@", start)


def hide_cards(text: str) -> str:
    """A number is a card's if its check digit is right, or if the word before it says so."""
    parts: list[str] = []
    end = position = 0
    while found := _CARD().search(text, position):
        start, stop = found.span()
        position = start + 4  # the card may begin at the next group
        if not found[1] and _DECIMAL_POINT().search(text, max(end, start - 2), start):
            continue
        fifth = found[1] and _FIFTH_GROUP().match(text, stop)
        if fifth and _has_check_digit(text[start : fifth.end()]):
            stop = fifth.end()
        if _has_check_digit(text[start:stop]) or _CALLED_CARD().search(text, max(0, start - 32), start):
            if start >= end:
                parts += (text[end:start], CARD)
            end = max(end, stop)
    return "".join((*parts, text[end:]))


def _has_check_digit(number: str) -> bool:
    """The formula of Luhn."""
    digits = [int(char) for char in reversed(number.replace("%20", "")) if char.isdigit()]
    return (sum(digits[::2]) + sum(2 * digit - 9 * (digit > 4) for digit in digits[1::2])) % 10 == 0


RULES = (hide_emails, hide_cards)


def hide_personal(text: str) -> str:
    for rule in RULES:
        text = rule(text)
    return text

"""The words of a masked message: which of them may be values, and whether a pattern's text matches.

A word that usually says what went wrong is never a value. Examples are the first word, a word in capitals, the name
of an exception, and the word after `reason` or `status`.
"""

import re
from collections.abc import Iterator
from functools import lru_cache
from unicodedata import normalize

from aggregator.redact import redact_for_signature
from aggregator.signature.message import KEPT, make_template
from aggregator.signature.values import HOST, N, Q
from aggregator.state.patterns import VALUE_CHARS

EQUAL_WORDS = 3  # that a learned pattern has beside its `*`
# Masking cuts a long message, and the length of the value decides where. So its pattern ends earlier, with this mark.
OPEN_END = "\u22ef"

_PART = r"(?>(?:[\w\u0300-\u036f\u0900-\u0dff]|<[a-z]{1,8}>)+)"  # `\w` lacks accents and Indic vowels
_WORD = re.compile(rf"{_PART}(?>(?:[\-.'\u2019@+/]{_PART})*)")
_QUOTED = r"""(?<!\w)(?:'[^'\n]{0,200}+'|"[^"\n]{0,200}+"|`[^`\n]{0,200}+`|[\u2018\u201c][^\u2019\u201d\n]{0,200}+.)"""
_TOKEN = re.compile(rf"{_QUOTED}|(?P<word>{_WORD.pattern})")
# `OSError`, `socket.gaierror`, `AccessDenied` and `NoSuchKey`, but not `McCoy`
_EXCEPTION = re.compile(
    r"(?:[Ee]rror|Exception|Warning|Timeout)\Z|\.[A-Z][a-z]++[A-Z]|\A[A-Z]++[a-z](?:[a-z]++|[A-Z][a-z]++)[A-Z]"
)
# `reason=`, `error: `, `exit_code ` and `statusCode=`, but not `zipcode `
_BEFORE_REASON = re.compile(
    r"(?:(?i:(?<![a-z])(?:reason|error|code|status))|(?<=[a-z])(?:Reason|Code|Status))[ :=(\[]{1,4}\Z"
)
# A single word in parentheses is a code, as in `An error occurred (Throttling)`. So is the word after `reason=`.
_MARKED_CODE = re.compile(r"(?:(?<=\s)\((?=\w++\))|(?i:\b(?:reason|status)[:=] ?))(\w++)")
PLACEHOLDER = re.compile(r"<[a-z]{1,8}>")
_PLURAL_END = re.compile(r"(?<=[a-z]{3})s\b")
_VALUE_IN_TITLE = re.compile(r"<n>|<id>|(?<!\w)…")
_ALL_QUOTED = re.compile(r"\A['\"\u2018\u201c]([^'\" ]*+ [^'\"]*)['\"\u2019\u201d]\Z")
_ANY_STAR = re.compile(r"""['"`]\*['"`]|\*++""")
_STAR = "Anyword"  # masking takes it for a plain word


class BadPattern(ValueError):
    """The text names the cause and the fix."""


def is_value(word: str) -> bool:
    """Codes and the names of exceptions say what went wrong, so they tell errors apart."""
    return Q not in word and not PLACEHOLDER.sub("", word).isupper() and not _EXCEPTION.search(word)


def find_codes(message: str) -> set[str]:
    """The words that say what went wrong, such as `NOT_FOUND` and `AccessDenied`."""
    words = {word for word in _WORD.findall(message) if "<" not in word and not is_value(word)}
    return words.union(_MARKED_CODE.findall(message))


def find_word_ends(line: str) -> Iterator[int]:
    """The position after each word. Placeholders and quoted texts are no words."""
    for token in _TOKEN.finditer(line):
        if token["word"] and any(map(str.isalpha, PLACEHOLDER.sub("", token[0]))):
            yield token.end()


def generalise(message: str) -> dict[str, str]:
    """For each word that may be a value, in their order, the message with `*` wherever that word stands."""
    spans, barred, count, offset = dict[str, list[int]](), set[str](), 0, 0
    for line in message.split("\n"):
        tokens = list(_TOKEN.finditer(line))
        for token in tokens:
            word, before = token[0], line[: token.start()]
            is_first = token is tokens[0] or " " not in before  # a logger may put `name:` before it
            is_reason = token is tokens[-1] and before.rstrip(" ([{").endswith(":")
            if is_first or is_reason or _BEFORE_REASON.search(before[-20:]) or not token["word"]:
                barred.add(word)
            spans.setdefault(word, []).append(offset + token.start())
        count, offset = count + len(tokens), offset + len(line) + 1
    texts = {
        word: _put_stars(message, starts, len(word))
        for word, starts in spans.items()
        if word not in barred and count - len(starts) >= EQUAL_WORDS and is_value(word)
    }
    if len(message) >= KEPT - 1 and "\n" not in message:
        kept = KEPT - VALUE_CHARS
        return {word: text[:kept] + OPEN_END for word, text in texts.items() if "*" in text[:kept]}
    return texts


def _put_stars(message: str, starts: list[int], length: int) -> str:
    for start in reversed(starts):
        message = f"{message[:start]}*{message[start + length :]}"
    return message


def match_whole(text: str, message: str) -> str | None:
    """The value that makes a learned `text` this message; None if there is none."""
    before = text.partition("*")[0]
    found = _WORD.match(message, len(before)) if message.startswith(before) else None
    if not found:
        return None
    filled = text.replace("*", found[0])
    is_equal = message.startswith(filled[:-1]) if text.endswith(OPEN_END) else filled == message
    return found[0] if is_equal and is_value(found[0]) else None


def match_anywhere(text: str, message: str) -> str | None:
    """The words for the stars of an operator's `text`, which may have none; None if it is not in the message."""
    found = _compile(text).search(message)
    return " ".join(each.strip(".,:;") for each in found.groups() if each) if found else None


@lru_cache(maxsize=1_024)
def _compile(text: str) -> re.Pattern[str]:
    """A word has one star at most, so a search does not try combinations."""
    words: list[str] = []
    for word in text.split():
        before, star, after = map(re.escape, word.partition("*"))
        before = before.replace(HOST, f"{HOST}(?::{N})?")  # a title leaves out the port
        # Masking makes a singular of each plural that follows a number.
        words.append(
            rf"{before}(\S{'+' if word == '*' else '*'}){after}"
            if star
            else _PLURAL_END.sub("s?", before)
        )
    start = r"(?<!\S)" if text.startswith("*") else r"(?<!\w)" if text[:1].isalnum() else ""
    return re.compile(start + r"\s".join(words) + (r"(?!\w)" if text[-1:].isalnum() else ""))


def mask_title(text: str) -> str:
    """The masked message, as far as a title shows it."""
    return make_template(redact_for_signature(_VALUE_IN_TITLE.sub("0", text).removesuffix("…")))


def read_text(typed: str) -> str:
    """Mask a pattern as messages are masked. It may come from a log or from a title. Raises `BadPattern`."""
    if len(typed) > KEPT:
        raise BadPattern(f"a pattern has at most {KEPT} characters: use a part of the message")
    text = normalize("NFC", typed).replace("\u200b", "").replace("\ufeff", "").strip()
    text = _ALL_QUOTED.sub(r"\1", text)
    text = _ANY_STAR.sub("*", text)
    if any(word.count("*") > 1 for word in text.split()):
        raise BadPattern("a word can have only one *: write a single * for the whole word")
    text = mask_title(text.replace("*", _STAR)).replace(_STAR, "*")
    if not any(map(str.isalpha, PLACEHOLDER.sub("", text))):
        raise BadPattern("a pattern needs words of the message, as in 'payment declined for user *'")
    return text.encode(errors="replace").decode()

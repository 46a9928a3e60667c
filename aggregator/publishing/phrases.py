"""Tells the message of another error from a person's sentence. A gap or a quotation may hold either.

`access was denied` reads like an error, and `the key is in the box` does not, although both consist of technical terms.
"""

import re
from collections.abc import Iterator, Sequence

from aggregator.publishing.tokens import Token
from aggregator.publishing.vocabulary import Allowed, is_listed

_SENTENCE_WORDS = 3

# Each of these begins a word of failure, so `fail` stands for `failed` and `failure`, too.
_BEGINNINGS = """
    abort already bad blocked broken cancel cannot conflict corrupt crash deadlock declin denied disabled disallow
    disconnect duplicate empty exceed exhaust expect expir fail fatal fault forbidden illegal impossible inappropriate
    incompatible incomplete incorrect insufficient interrupt invalid killed locked malformed mismatch missing must
    obsolete overflow overload panic quota refus reject requir revoked stale suspended terminated throttl timeout
    truncated unexpected underflow unknown violat wrong
"""
# These are parts of the messages of the operating system and of common programs that have no word of failure.
_MESSAGES = """
    out of, timed out, by zero, connection, socket, is a directory, file exists, resource busy, file busy, in progress,
    is down, read-only, is full, is closed, gone away, rate limit, try again, object is remote, identifier removed,
    link has been severed, owner died, level 2 halted, level 3 halted, level 3 reset, exchange full, address changed,
    needs cleaning, a named type file, transport endpoint, shared library, multihop, non-zero, exit status, exit code,
    died with, returned more than, it returned, closed file, extra data, positional argument, can only, eof, premature,
    is starting up, shutting down, changed size, outside of, data remains, fallen off
"""
_FAILURE = re.compile(
    rf"(?i:\b(?:{'|'.join((*_BEGINNINGS.split(), *map(str.strip, _MESSAGES.split(','))))})"
    r"|err(?:or|no)|exception|\b(?:no|not)\b|n['\u2019]t\b|\btoo (?:big|few|large|long|many|short|small)\b"
    r"|\bun[a-z]{3,20}(?:ed|ble)\b)"
    r"|\b[45]\d\d [A-Z]|\bE(?:CONN|HOST|NET|NO|TIME)[A-Z]"
)
# After these words, a program quotes a person, whose text may well read like an error: `note: no one is home`.
_BEFORE_PERSON = re.compile(
    r"(?i)(?<![a-z])(?:note|comment|remark|wish|instruction|feedback|review|question|subject|caption|wrote)s?"
    r"""(?: was| is)?[ :=('"]{1,4}\Z"""
)
_WITHIN_PHRASE = re.compile(r"[ ,.!?&\-]{1,4}")
# A plain word is one that a person could write in a sentence, unlike `NoneType`, `user_id` or `eu-west-1`.
_PLAIN = re.compile(r"\A(?:[^\W\d_][^\W\d_A-Z]*+(?:['\u2019\-][^\W\d_]++)*+|[A-Z]++)")
_FIRST_PERSON = re.compile(r"\A(?:I|[Ii]['\u2019](?:m|ve|d|ll)|[Mm][ey]|MY)")


def reads_like_error(text: str) -> bool:
    """A single word is more likely a value, such as the status `declined`."""
    return " " in text.strip() and bool(_FAILURE.search(text))


def introduces_person(before: str) -> bool:
    return bool(_BEFORE_PERSON.search(before))


def is_first_person(word: str) -> bool:
    return bool(_FIRST_PERSON.fullmatch(word))


def is_plain(token: Token) -> bool:
    """A key before `=` is code, and so is a constant such as `ECONNREFUSED`."""
    if token.lastgroup != "word" or token.string.startswith("=", token.end()):
        return False
    is_constant = token[0].isupper() and len(token[0]) > 1 and is_listed(token[0], Allowed.JARGON)
    return bool(_PLAIN.fullmatch(token[0])) and not is_constant


def is_sentence(tokens: Sequence[Token], phrase: range) -> bool:
    """Whether a phrase has three words and no word of failure. An error may quote it: `not sent: call after six`."""
    first, last = tokens[phrase[0]], tokens[phrase[-1]]
    is_long = sum(is_plain(tokens[at]) for at in phrase) >= _SENTENCE_WORDS
    return is_long and not reads_like_error(first.string[first.start() : last.end()])


def find_phrases(tokens: Sequence[Token], parts: Sequence[int]) -> Iterator[range]:
    """Yield the indexes of the tokens of each phrase. `parts` tells in which gap or literal each token lies.

    A colon, a bracket or the end of a line ends a phrase. A comma or a full stop does not, because the second
    sentence of a customer's note is as private as the first.
    """
    start = 0
    for end, last in enumerate(tokens, 1):
        continues = (
            end < len(tokens)
            and parts[end] == parts[start]
            and _WITHIN_PHRASE.fullmatch(last.string, last.end(), tokens[end].start())
        )
        if not continues:
            yield range(start, end)
            start = end

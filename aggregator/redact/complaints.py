"""Tells a complaint about a secret from the secret: `{'password': ['This field may not be blank.']}`.

A passphrase may be a sentence, too. So a complaint needs a word that finds fault, and consists almost only of the few
words that validators use.
"""

from __future__ import annotations

from aggregator.redact.shapes import lazy_pattern

LONGEST = 600  # characters
KNOWN_SHARE = 0.75  # of the words of a complaint

_FAULTS = frozenset(
    """
    already blank blacklisted can't cannot compromised denied didn't differ disabled doesn't don't empty ensure enter
    entirely exceeded exceeds expected expired failed forbidden illegal incorrect insufficient invalid isn't least
    locked longer malformed mandatory mismatch missing must needs provide refused rejected required requires revoked
    shorter should timed too unable unauthorized unavailable undefined unexpected unknown unreadable unrecognized
    unsupported weak wrong
    """.split()  # noqa: SIM905
)
# These find fault after `no` or `not`.
_WANTED = frozenset(
    """
    accepted allowed available configured correct defined enough equal exist found given match meet null permitted
    present provided recognized set specified such supplied supported valid
    """.split()  # noqa: SIM905
)
_WORDS = (
    _FAULTS
    | _WANTED
    | frozenset(
        """
        a access account active address again alphanumeric an and another api appeared are at authentication
        authorization be been before between breach but by bytes can capital case change character characters chars
        check choose code common complexity confirm confirmation connection contain contains could credentials current
        data decode did different digit digits directory do does email entered environment error errordetail errors
        exactly exists fewer field fields file for format from got greater has have header in include input integer is
        it key last leak length less letter letters limit log login long lower lowercase max maximum may message min
        minimum more most msg name new no non not number numbers numeric of old on one only or out parameter parse
        password passwords pattern permission please policy previous property read received recently request
        requirements reset same scope secret segments server session short sign signature similar simple size spaces
        special start string strong symbol symbols taken than that the this to token try two type unique upper
        uppercase use used user username validation value variable verification was were with you your
        bearer prefix scheme
        """.split()  # noqa: SIM905
    )
)
_TOKEN = lazy_pattern(r"[^\s.,;:=()\[\]{}\\]++")
_PLAIN = lazy_pattern(r"\A(?:[A-Za-z][a-z'\-]{0,15}+|[A-Z]{2,4}+|\d{1,3}+)!?\Z")
_QUOTE = lazy_pattern(r"\"|(?<![a-z])'|'(?![a-z])")
_CLAUSE = lazy_pattern(r"[A-Za-z][A-Za-z0-9' ]{0,200}+")


def is_complaint(value: str) -> bool:
    """Whether `value` is a complaint, or a list or map that contains nothing else."""
    if " " not in value or len(value) > LONGEST:
        return False
    parts = [_TOKEN().findall(part) for part in _QUOTE().split(value)]
    others = [words for words in parts if not _is_sentence(words)]
    names = (name for words in others for word in words for name in word.lower().split("_"))
    return len(others) < len(parts) and all(name in _WORDS for name in names)


def explains(text: str, start: int, end: int) -> bool:
    """Whether the supposed secret from `start` to `end` is a complaint, or the first word of one."""
    value = text[start : min(end, start + LONGEST + 1)]
    if value.lower() in _WORDS and text.endswith(": ", 0, start):
        clause = _CLAUSE().match(text, start)
        words = clause[0].split() if clause else []
        is_weak_password = value in ("password", "secret")
        return not is_weak_password and any(_is_sentence(words[:most]) for most in (3, 12))
    return is_complaint(value)


def _is_sentence(words: list[str]) -> bool:
    if len(words) < 2 or not all(map(_PLAIN().match, words)):
        return False
    small = [word.lower().rstrip("!") for word in words]
    is_denial = ("not" in small or "no" in small) and not _WANTED.isdisjoint(small)
    known = sum(word in _WORDS or word.isdigit() for word in small)
    return (is_denial or not _FAULTS.isdisjoint(small)) and known > KNOWN_SHARE * len(small)

"""The terms by which an occurrence is found. A term is a hash, so that the index is small."""

import re
from collections.abc import Iterable, Mapping
from hashlib import blake2b

from aggregator.records.fields import as_map, as_text
from aggregator.records.personal import USER_HASH
from aggregator.records.record import ErrorRecord

TAGS = 20  # of an occurrence, beside its route
TAG_CHARS = 100  # of a name or a value
WORDS = 40  # of an occurrence
READ = 2_000  # characters of a message
DIGITS = 3
ROUTE = "route"

_WORD = re.compile(r"[^\W_]++(?:[\-_.][^\W_]++){0,16}")
_JOINT = re.compile(r"[\-_.]")
_WIDE_JOINT = re.compile(r"[_.]")
_HEX_ID = re.compile(r"\A[0-9a-f\-]{12,}+\Z")


def list_terms(
    name: str, record: ErrorRecord, personal: Mapping[str, str], tags: Mapping[str, str]
) -> list[int]:
    """`bill_ORD-70413.pdf` is also found as `ORD-70413` and as `70413`."""
    ids = (name, record.id, as_text(record.context.get("trace")))
    request = (read_route(record), *(personal.get(part, "") for part in ("path", "query", "body")))
    texts = (record.message, read_logged(record), *tags.values(), *record.messages, *request)
    parts = (
        part
        for text in texts
        for word in find_ids(text[:READ])
        for part in (word, *word.split("."), *_WIDE_JOINT.split(word), *_JOINT.split(word))
    )
    words = list(dict.fromkeys([*filter(None, ids), *filter(_is_id, parts)]))[:WORDS]
    words += tags.values()
    users = filter(None, (personal.get(USER_HASH), personal.get("e-mail")))
    return sorted(
        {*map(word_term, words), *map(user_term, users), *(tag_term(*each) for each in tags.items())}
    )


def read_route(record: ErrorRecord) -> str:
    return as_text(as_map(record.context.get("request")).get("route"))


def read_tags(record: ErrorRecord) -> dict[str, str]:
    """With the route. OpenTelemetry calls its tags attributes."""
    context = record.context
    given = as_map(context.get("tags")) or as_map(context.get("attributes"))
    tags = [(str(name), text) for name, value in given.items() if (text := as_text(value))][:TAGS]
    route, view = read_route(record), as_text(context.get("transaction"))
    if route:  # if an SDK names only the view, the record has the path with its values
        tags.insert(0, (ROUTE, view if view and route not in view else route))
    return {name[:TAG_CHARS]: value[:TAG_CHARS] for name, value in tags}


def read_logged(record: ErrorRecord) -> str:
    """The sentence with which the exception was logged."""
    logged = record.context.get("logged")
    return logged if isinstance(logged, str) else ""


def find_ids(text: str) -> Iterable[str]:
    """The words that may name one occurrence, such as an order number."""
    return filter(_is_id, _WORD.findall(text))


def word_term(word: str) -> int:
    """People copy a UUID with and without its hyphens."""
    return _hash(f"word {word.casefold().replace('-', '')}")


def tag_term(name: str, value: str) -> int:
    return _hash(f"tag {name[:TAG_CHARS]}:{value[:TAG_CHARS]}".casefold())


def user_term(user_hash: str) -> int:
    return _hash(f"user {user_hash}")


def _is_id(word: str) -> bool:
    return sum(map(str.isdigit, word)) >= DIGITS or bool(_HEX_ID.match(word))


def _hash(text: str) -> int:
    return int.from_bytes(blake2b(text.encode(errors="replace"), digest_size=8).digest(), signed=True)

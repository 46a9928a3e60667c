"""The terms by which an occurrence is found. A term is a hash, so that the index is small."""

import re
from collections.abc import Iterable, Iterator, Mapping
from hashlib import blake2b
from itertools import chain, islice

from aggregator.records.facts import read_versions, select_machine_facts
from aggregator.records.fields import as_list, as_map, as_text
from aggregator.records.personal import USER_HASH
from aggregator.records.record import ErrorRecord

TAGS = 20  # of an occurrence, beside its route
VERSION_TAGS = 10  # per occurrence
TAG_CHARS = 100  # of a name or a value
WORDS = 40  # of an occurrence
READ = 2_000  # characters of a message
DIGITS = 3
ROUTE = "route"
# So many attached values are examined, so many of them are indexed, and so many characters of each.
VALUES, FIELDS, READ_VALUE = 200, 30, 200
DEPTH = 5  # the maximum nesting depth of lists and maps

# These describe the process or the request, or are indexed in another way.
NOT_ATTACHED = frozenset(
    """
    arch attributes browser ci command cwd env extra frames_left_out host implementation library logged other_stacks
    packages pid platform python request runtime sender span tags thread trace transaction transaction_source
    """.split()  # noqa: SIM905
)

_WORD = re.compile(r"[^\W_]++(?:[\-_.][^\W_]++){0,16}")
_JOINT = re.compile(r"[\-_.]")
_WIDE_JOINT = re.compile(r"[_.]")
_FRACTION = re.compile(r"\A-?\d++\.\d++")
_HEX_ID = re.compile(r"\A[0-9a-f\-]{12,}+\Z")


def list_terms(
    name: str, record: ErrorRecord, personal: Mapping[str, str], tags: Mapping[str, str]
) -> list[int]:
    """`bill_ORD-70413.pdf` is also found as `ORD-70413` and as `70413`."""
    ids = (name, record.id, as_text(record.context.get("trace")))
    request = (read_route(record), *(personal.get(part, "") for part in ("path", "query", "body")))
    fields = read_fields(record)
    texts = (
        record.message,
        read_logged(record),
        *tags.values(),
        *fields.values(),
        *record.messages,
        *request,
    )
    parts = (
        part
        for text in texts
        for word in find_ids(text[:READ])
        for part in (word, *word.split("."), *_WIDE_JOINT.split(word), *_JOINT.split(word))
    )
    words = list(dict.fromkeys([*filter(None, ids), *filter(_is_id, parts)]))[:WORDS]
    words += tags.values()
    users = filter(None, (personal.get(USER_HASH), personal.get("e-mail")))
    task = as_text(as_map(record.context.get("task")).get("name"))
    named = [(name.rpartition(".")[2], text) for name, text in fields.items()]
    pairs = [*tags.items(), *([("task", task)] if task else []), *named][: TAGS + 1]
    pairs += read_version_tags(record, tags).items()
    return sorted({*map(word_term, words), *map(user_term, users), *(tag_term(*each) for each in pairs)})


def read_fields(record: ErrorRecord) -> dict[str, str]:
    """The plain values that the program has attached, apart from tags. Those with an id come first.

    They are the fields of a log call, the arguments of a task, an SDK's extra data, and any context of the program's
    own. A nested value has a name such as `celery-job.args.0`.
    """
    context = {name: value for name, value in record.context.items() if name not in NOT_ATTACHED}
    extra = {
        name: value for name, value in as_map(record.context.get("extra")).items() if name != "sys.argv"
    }
    sources = (record.log_fields, extra, as_map(record.context.get("attributes")), context)
    values = chain.from_iterable(flatten("", source, DEPTH) for source in sources)
    pairs = ((name[1:], str(each)[:READ_VALUE]) for name, each in values if not isinstance(each, float))
    found = dict(sorted(islice(pairs, VALUES), key=lambda pair: not has_id(pair[1])))
    return dict(islice(found.items(), FIELDS))


def flatten(name: str, value: object, depth: int) -> Iterator[tuple[str, str | float]]:
    """Yield the texts and numbers in `value`, with names such as `order.items.0`."""
    if isinstance(value, str | int | float):
        yield name, value
    elif depth:
        for key, item in as_map(value).items() or enumerate(as_list(value)):
            yield from flatten(f"{name}.{key}", item, depth - 1)


def has_id(text: str) -> bool:
    """A measurement such as `753.5` is not an id."""
    return any(find_ids(text)) and not _FRACTION.fullmatch(text)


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


def read_version_tags(record: ErrorRecord, tags: Mapping[str, str]) -> dict[str, str]:
    """The versions of the GPU driver and of the first packages, as tags such as `packages.torch`.

    They get only the room that the program's `tags` leave, because other nodes refuse an occurrence with more tags.
    """
    driver = select_machine_facts(record.machine_facts).get("gpu_driver")
    versions = {"gpu_driver": driver} if driver else {}
    versions |= {f"packages.{name}"[:TAG_CHARS]: text for name, text in read_versions(record).items()}
    room = min(VERSION_TAGS, TAGS + 1 - len(tags))
    return dict(islice((pair for pair in versions.items() if pair[0] not in tags), room))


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

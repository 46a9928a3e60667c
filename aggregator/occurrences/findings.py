"""A question about occurrences, and its findings. Each node adds the findings of its neighbours to its own."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from hashlib import blake2b
from itertools import chain
from typing import Annotated, Literal

import msgspec

from aggregator.base import limits
from aggregator.occurrences.occurrence import Heading, Id, Term

ROWS = 100
CONDITIONS = 8  # of a question
ERRORS = 5_000  # that a question names, and that findings count; the rarest are left out
COMPARED = 2_000  # newest occurrences of each node, whose tags and fields are counted
TAGS, VALUES = 30, limits.COUNTED_VALUES  # the commonest ones stay in findings
HOSTS = 1_000  # Findings name at most so many hosts.
SHOWN_VALUES = 3
REPEATED = 0.2  # A tag has no common values if fewer of its occurrences share a value with another one.

Field = Literal["service", "release", "environment", "machine"]


class Question(msgspec.Struct, frozen=True, omit_defaults=True):
    """An occurrence must meet all conditions. An empty value is none."""

    signatures: Annotated[list[str], msgspec.Meta(max_length=ERRORS)] = []  # one of these
    terms: Annotated[list[list[Term]], msgspec.Meta(max_length=CONDITIONS)] = []  # one of each list
    since: Id = 0
    fields: dict[Field, str] = {}  # of the heading, in any case
    # Of these, only the headings are affected. Without them, those are the newest.
    before: Id = 0
    after: Id = 0
    rows: Annotated[int, msgspec.Meta(ge=0, le=ROWS)] = ROWS
    with_tags: bool = False
    opened: Id = 0  # it asks only for this occurrence, with its body


class TagCounts(msgspec.Struct, frozen=True, array_like=True):
    total: int  # occurrences that have the tag
    values: dict[str, int]


class Findings(msgspec.Struct, frozen=True, omit_defaults=True):
    answered: list[str] = []  # peer ids
    headings: list[Heading] = []  # the newest first
    matching: dict[str, int] = {}  # by signature
    # By `shorten_name`. A node without a match cannot know which errors match elsewhere, so it counts all.
    kept: dict[int, int] = {}
    compared: int = 0  # occurrences whose tags were counted
    tags: dict[str, TagCounts] = {}
    body: bytes = b""
    # For each machine that has counted errors of other hosts, this has its newest occurrences by host.
    hosts: dict[str, dict[str, int]] = {}
    # Fields have a total of their own, because occurrences and nodes of earlier releases contribute only tags.
    compared_fields: int = 0
    fields: dict[str, TagCounts] = {}

    def count(self, signatures: Sequence[str]) -> tuple[int, int]:
        """How many occurrences of these errors match, and how many are kept."""
        matching = sum(self.matching.get(each, 0) for each in signatures)
        return matching, max(matching, sum(self.kept.get(shorten_name(each), 0) for each in signatures))


def shorten_name(signature: str) -> int:
    return int.from_bytes(blake2b(signature.encode(), digest_size=6).digest())


def count_tags(occurrences: Iterable[Mapping[str, str]]) -> dict[str, TagCounts]:
    """Count the values of tags or of fields."""
    pairs = Counter(chain.from_iterable(each.items() for each in occurrences))
    values = defaultdict[str, dict[str, int]](dict)
    for (name, value), count in pairs.items():
        values[name][value] = count
    return _add_tags(
        [{name: TagCounts(sum(counts.values()), counts) for name, counts in values.items()}]
    )


def count_hosts(headings: Sequence[Heading]) -> dict[str, dict[str, int]]:
    """See `Findings.hosts`."""
    relays = {each.counted_on for each in headings if each.counted_on}
    return _add_hosts(
        {machine: {each.machine: each.count}}
        for each in headings
        if (machine := each.counted_on or each.machine) in relays
    )


def _add_hosts(parts: Iterable[Mapping[str, Mapping[str, int]]]) -> dict[str, dict[str, int]]:
    counts = Counter[tuple[str, str]]()
    for part in parts:
        for machine, hosts in part.items():
            counts.update({(machine, host): count for host, count in hosts.items()})
    added: dict[str, dict[str, int]] = {}
    for (machine, host), count in counts.most_common(HOSTS):
        added.setdefault(machine, {})[host] = count
    return added


def combine(question: Question, parts: Sequence[Findings]) -> Findings:
    """The findings of different nodes as one, within the limits."""
    headings = sorted((each for part in parts for each in part.headings), key=lambda each: -each.id)
    matching, kept = Counter[str](), Counter[int]()
    for part in parts:
        matching.update(part.matching)
        kept.update(part.kept)
    return Findings(
        answered=[peer for part in parts for peer in part.answered],
        headings=headings[-question.rows :] if question.after else headings[: question.rows],
        matching=dict(matching.most_common(ERRORS)),
        kept=dict(kept.most_common(ERRORS)),
        compared=sum(part.compared for part in parts),
        tags=_add_tags(part.tags for part in parts),
        body=next((part.body for part in parts if part.body), b""),
        hosts=_add_hosts(part.hosts for part in parts),
        compared_fields=sum(part.compared_fields for part in parts),
        fields=_add_tags(part.fields for part in parts),
    )


def find_common(tags: Mapping[str, TagCounts]) -> dict[str, dict[str, int]]:
    """The commonest values of each tag or field. If nearly all values differ, as order numbers do, it has no entry."""
    return {
        name: dict(Counter(tag.values).most_common(SHOWN_VALUES))
        for name, tag in sorted(tags.items())
        if tag.total < SHOWN_VALUES
        or sum(n for n in tag.values.values() if n > 1) >= REPEATED * tag.total
    }


def _add_tags(parts: Iterable[Mapping[str, TagCounts]]) -> dict[str, TagCounts]:
    totals, values = Counter[str](), defaultdict[str, Counter[str]](Counter)
    for part in parts:
        for name, tag in part.items():
            totals[name] += tag.total
            values[name].update(tag.values)
    return {
        name: TagCounts(total, dict(values[name].most_common(VALUES)))
        for name, total in totals.most_common(TAGS)
    }

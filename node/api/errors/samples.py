"""Presents samples as occurrences, so that users see one list.

A sample is stored apart from the occurrences, and outlives them. Its name consists of its time and the first digits of
its id, so the name is the same on every machine that has a copy.
"""

from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from typing import NamedTuple

import msgspec
import trio
from msgspec.structs import replace

from aggregator.base import limits
from aggregator.counts.release_names import is_same_release
from aggregator.counts.tally import Seen
from aggregator.occurrences.findings import Findings, Question, combine, count_tags, shorten_name
from aggregator.occurrences.occurrence import KEPT_SECONDS, SERIALS, Occurrence, make_id, make_occurrence
from aggregator.records.record import BadRecord, ErrorRecord, decode
from aggregator.records.sample import redact_again
from aggregator.records.stamp import DAY_MS, read_stamp
from aggregator.state import machine_name
from node.api.services import CommonServices
from node.store.store import Sample, read_newest_samples, read_samples_by_prefix

_LISTED = 5  # The list includes this many of an error's newest samples.
_DIGITS = 5  # This many hex digits of a sample's id fill the serial number of an occurrence's id.


class _Named(NamedTuple):
    id: int
    dated: int  # An occurrence that was made of the same record has the same `Heading.dated`.
    sample: Sample
    record: ErrorRecord


async def add_samples(services: CommonServices, question: Question, found: Findings) -> Findings:
    """Add the samples on this machine that are not among the occurrences."""
    read = partial(read_newest_samples, signatures=question.signatures, most=_LISTED)
    samples = await services.context.store.read(read)
    expired = make_id(services.context.clock.now() - KEPT_SECONDS)
    has_none = not found.count(question.signatures)[1]
    # Between these two ids, `found` has all matching occurrences. Any other sample may be on another page.
    after, before = question.after, question.before or 2**63
    low, high = after, before
    if found.headings and len(found.headings) == question.rows:
        low, high = (low, found.headings[0].id) if after else (found.headings[-1].id, high)
    listed = {each.dated for each in found.headings}
    kept, matching = Counter[int](), list[Occurrence]()
    for each in _name_samples(samples):
        is_alone = has_none or each.id < expired
        is_on_page = low // SERIALS < each.id // SERIALS < high // SERIALS
        if each.dated in listed or not (is_alone or is_on_page):
            continue
        with suppress(BadRecord, msgspec.ValidationError):
            occurrence = await _convert(services, each)
            is_match = _matches(occurrence, question)
            matching += [occurrence] if is_match else []
            kept[shorten_name(each.sample.signature)] += is_alone or is_match
    added = Findings(
        headings=[each.heading for each in matching if after < each.heading.id < before],
        matching=Counter(each.heading.signature for each in matching),
        kept=kept,
        compared=len(matching),
        tags=count_tags(each.tags for each in matching),
        compared_fields=len(matching),
        fields=count_tags(each.fields or {} for each in matching),
    )
    return combine(question, [found, added])


async def open_sample(services: CommonServices, id: int) -> Findings:
    """The findings are empty unless `id` names a sample on this machine."""
    read = partial(read_samples_by_prefix, prefix=f"{id % SERIALS:0{_DIGITS}x}")
    for each in _name_samples(await services.context.store.read(read)):
        if each.id == id:
            with suppress(BadRecord, msgspec.ValidationError):
                occurrence = await _convert(services, each)
                return Findings(headings=[occurrence.heading], body=occurrence.body)
    return Findings()


def _name_samples(samples: Iterable[Sample]) -> Iterable[_Named]:
    for sample in samples:
        with suppress(BadRecord, ValueError):  # An earlier release wrote it.
            record, dated = decode(sample.record), read_stamp(sample.record, sample.day).at
            # The stamp has the time of the oldest log line. A program's own clock may be wrong.
            at = record.seconds(0) * 1000
            at = int(at) if record.logs and dated <= at < dated + DAY_MS else dated
            yield _Named(at * SERIALS + int(sample.id[:_DIGITS], 16), dated, sample, record)


async def _convert(services: CommonServices, named: _Named) -> Occurrence:
    """Raises `BadRecord` and `ValidationError`."""
    id, dated, sample, record = named
    record = record.keep_last_lines(limits.CONTEXT_ITEMS)
    record = msgspec.convert(await trio.to_thread.run_sync(redact_again, record), ErrorRecord)
    error = Seen(
        sample.signature, "", "", "", count=1, first=0, last=0, severity=0, service=sample.service
    )
    error = replace(error, release=record.release, environment=record.environment)
    machine = machine_name(services.known.shared, sample.origin.peer)
    return make_occurrence(id, error, dated, machine, record, {})


def _matches(occurrence: Occurrence, question: Question) -> bool:
    def has(field: str, value: str) -> bool:
        own, value = getattr(occurrence.heading, field).casefold(), value.casefold()
        return is_same_release(own, value) if field == "release" else own == value

    has_terms = all(set(each) & set(occurrence.terms) for each in question.terms)
    return has_terms and all(has(*each) for each in question.fields.items())

"""Puts a new issue together: reads its samples, and gives it a title that no other issue has.

Counts do not know callers, so only samples tell errors apart that were raised in one place. All this happens before the
claim, because other nodes may answer slowly, and signing and redacting a crafted sample take up to a second.
"""

from collections.abc import Container, Iterable
from functools import partial

from msgspec.structs import replace

from aggregator.counts.tally import Total
from aggregator.github import Compute, CreateIssue, Elapsed, ReadSample, Steps, ask
from aggregator.issues import render
from aggregator.issues.content import Bundle
from aggregator.issues.outage_text import LISTED, SHORT_NAME
from aggregator.issues.phases import find_phased
from aggregator.issues.source import link_source
from aggregator.issues.task import FilingSettings
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_public
from aggregator.signature.s1 import find_chain, locate
from aggregator.signature.title import name_place
from aggregator.state.outages import is_outage

PATIENCE = 15.0  # seconds for the samples of other errors


def compose(
    bundle: Bundle,
    settings: FilingSettings,
    now: float,
    taken: Container[str] = (),
    *,
    linked: bool = False,
) -> Steps[CreateIssue]:
    """`taken`: the titles of other issues. `linked`: with a link to the source; only that asks GitHub."""
    sample = yield from read_sample_of(bundle.group, bundle.total)
    if members := bundle.members:
        paths = yield from read_paths(each.total for each in members[:LISTED])
        listed = [each._replace(path=path) for each, path in zip(members, paths, strict=False)]
        bundle = replace(bundle, members=(*listed, *members[LISTED:]))
    elif linked and sample and settings.stack_trace:
        bundle = replace(bundle, source=(yield from link_source(bundle.repository, sample)))
    title = yield from ask(Compute(partial(render.title, bundle, sample, settings)))
    if title in taken:
        title = yield from tell_apart(title, bundle, sample, taken)
    write = phased.write_body if (phased := find_phased(bundle)) else render.body
    body = yield from ask(Compute(partial(write, bundle, sample, settings, now)))
    return CreateIssue(bundle.repository, title, body, render.fixed_labels(bundle, settings))


def read_sample_of(group: str, total: Total) -> Steps[ErrorRecord | None]:
    for each in narrow_to_outage(total) if is_outage(group) else [total]:
        if sample := (yield from ask(ReadSample(each, group))):
            return sample
    return None


def narrow_to_outage(total: Total) -> list[Total]:
    """First the samples that the outage's counts name: at other times, its errors may have had another cause."""
    return [replace(total, sources=frozenset()), total]


def tell_apart(
    title: str, bundle: Bundle, sample: ErrorRecord | None, taken: Container[str]
) -> Steps[str]:
    """The title with the innermost caller that the errors of the same title lack, or else with the error's name."""
    namesakes = [each.example for each in bundle.related if each.title == bundle.total.title]
    others = set[str]().union(*(yield from read_paths(filter(None, namesakes))))
    callers = (yield from ask(Compute(partial(find_path, sample))))[1:] if others else []
    endings = [f", called by {redact_public(name)}" for name in callers if name not in others]
    endings += [f" ({bundle.group[:SHORT_NAME]})", f" ({bundle.group})"]
    titles = [render.short(title, render.TITLE_CHARS - len(ending)) + ending for ending in endings]
    return next((each for each in titles if each not in taken), titles[-1])


def read_paths(totals: Iterable[Total]) -> Steps[list[list[str]]]:
    """The path of each error. It is empty if no sample could be read in time."""
    paths: list[list[str]] = []
    end = (yield from ask(Elapsed())) + PATIENCE
    for total in totals:
        sample = (yield from ask(ReadSample(total))) if (yield from ask(Elapsed())) < end else None
        paths.append((yield from ask(Compute(partial(find_path, sample)))))
    return paths


def find_path(record: ErrorRecord | None) -> list[str]:
    """The functions that led to an error, the innermost first."""
    if record is None or not record.exceptions:
        return []
    _, places = locate(record, find_chain(record.exceptions))
    return [name for each in reversed(places) if (name := name_place(each.shown_module, each.function))]

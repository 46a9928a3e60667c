"""Reads from samples which functions led to an error. Counts do not know that."""

from collections.abc import Iterable
from functools import partial

from aggregator.counts.tally import Total
from aggregator.github.calls import Compute, Elapsed, ReadSample, Steps, ask
from aggregator.records.record import ErrorRecord
from aggregator.signature.s1 import find_chain, locate
from aggregator.signature.title import name_place

PATIENCE = 15.0  # seconds for the samples of other errors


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

"""Names the errors of a log as `follow` and `exec` do, together with a node."""

from collections import Counter

import msgspec

from aggregator.output.lines import clean
from aggregator.output.stream import LogReader
from aggregator.records.record import decode
from aggregator.reporters.job import prepare_trace, read_outputs
from aggregator.signature import sign


def sign_fields(**fields):
    return sign(decode(msgspec.msgpack.encode(fields)))


def sign_trace(trace):
    return sign_fields(message="failed", stack_trace="\n".join(prepare_trace(trace.lines)))


def sign_log(lines):
    reader = LogReader()
    return [
        sign_trace(each.trace) if each.trace else sign_fields(type=each.type, message=each.message)
        for each in reader.feed([*map(clean, lines)]) + reader.flush()
    ]


def sign_crash(lines):
    return sign_trace(read_outputs([*map(clean, lines)]).trace)


def count_titles(lines):
    """The occurrences of each title. No two errors may share a title."""
    signed = sign_log(lines)
    titles = Counter(each.title for each in signed)
    assert len(titles) == len({each.name for each in signed})
    return dict(titles)

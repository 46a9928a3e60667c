"""All that patterns, links and callers need to know about one sample.

Signing a sample takes far longer than decoding these values, so the node caches them. They must therefore depend only
on the sample and the version of this program, and never on the process, the settings or the time.
"""

import msgspec

from aggregator.base.steps import Slowly
from aggregator.grouping.callers.mistakes import Mistake, read_mistake
from aggregator.grouping.patterns.statement import Statement, make_statement
from aggregator.grouping.renames.call_paths import CallPath, read_call_path
from aggregator.grouping.renames.upgrades import shows_upgrade
from aggregator.records.record import decode
from aggregator.records.stamp import read_stamp
from aggregator.signature.s1 import sign_and_describe


class Derived(msgspec.Struct, frozen=True, gc=False, array_like=True):
    statement: Statement  # It has the names that this version gives the sample.
    release: str
    at: float  # Unix seconds, or 0 if the record has no time
    path: CallPath | None
    mistake: Mistake | None
    # Both are set only if the sample is stored under another name, and an upgrade can explain that.
    shows_upgrade: bool = False
    stamped_group: str = ""


def derive(sample: bytes, signature: str, service: str) -> Slowly[Derived]:
    """The sample is stored under `signature` and `service`. Raises `BadRecord`."""
    record = decode(sample)
    signed, described = yield from sign_and_describe(record)
    is_upgrade = signed.name != signature and shows_upgrade(sample, record)
    stamped_names = read_stamp(sample).names if is_upgrade else ()
    return Derived(
        statement=make_statement(record, service, signed, described),
        release=record.release,
        at=record.seconds(0.0),
        path=read_call_path(record, described, signature, service),
        mistake=read_mistake(record, described, service),
        shows_upgrade=is_upgrade,
        stamped_group=stamped_names[-1] if stamped_names else "",
    )

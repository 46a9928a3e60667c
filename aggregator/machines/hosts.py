"""Reads on which host a record's error occurred. With a shared spool or `srun`, that is not the host of its node.

An error comes from another host if both its boot id and its host name differ from the node's.
"""

import msgspec

from aggregator.base.text import UNREADABLE


class RanOn(msgspec.Struct, frozen=True, gc=False):
    host: str = ""  # It is empty if a launcher did not say which host failed.
    boot: str = ""  # It is empty if the record was made on another host than `host`.


class _Record(msgspec.Struct, gc=False):
    """`ErrorRecord` lacks this field, so no boot id is stored or published."""

    ran_on: RanOn | None = None


_decoders = (msgspec.msgpack.Decoder(_Record), msgspec.json.Decoder(_Record))


def read_ran_on(frame: bytes | memoryview, json: bool) -> RanOn | None:
    """Return None if the record does not say where it comes from."""
    try:
        return _decoders[json].decode(frame).ran_on
    except UNREADABLE:
        return None

"""Decides whether the local variables of a record may leave the fleet.

They often hold a customer's data, and `erase` reaches neither GitHub nor a model's provider. Our library sends them
only with `with_variables=True`, which is the program's consent. Python's Sentry SDK sends them unasked.

The lines around an SDK's frame need the same consent, because they include constants outside the failing function.
"""

from msgspec.structs import replace

from aggregator.records.record import ErrorRecord, Frame

OWN_LIBRARY = "error-aggregator "  # its version follows


def withhold_variables(record: ErrorRecord, *, allowed: bool) -> ErrorRecord:
    """The record for an issue or a coding agent. `allowed`: the setting `filing.variables`."""
    if allowed or str(record.context.get("library")).startswith(OWN_LIBRARY):
        return record
    exceptions = [
        replace(exception, frames=[_withhold(frame) for frame in exception.frames])
        for exception in record.exceptions
    ]
    return replace(record, exceptions=exceptions)


def _withhold(frame: Frame) -> Frame:
    return replace(frame, variables={}, snippet=(), snippet_start=0)

"""The releases in which a fixed error came back."""

import msgspec

from aggregator.counts.tally import Name
from aggregator.state.triage import Millis

KEPT_RETURNS = 16  # A decision holds the latest returns of one error.


class ReleaseReturn(msgspec.Struct, frozen=True):
    """A node records it once, because the counts that show it expire, and later releases must not inherit it."""

    after: Millis  # This is the time of the closing, or of the order to resolve.
    service: Name
    release: Name

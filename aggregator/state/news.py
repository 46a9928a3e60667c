"""Which returns of errors the fleet has announced. Several nodes see a return, and the filer sees it again later."""

from typing import Annotated

import msgspec

from aggregator.state.cover import Seconds

NO_REPOSITORY = "-"  # in a subject


class Announcement(msgspec.Struct, frozen=True, order=True, omit_defaults=True):
    # Unix milliseconds: the closing or order after which it returned, or the beginning of the outage
    after: Annotated[int, msgspec.Meta(ge=0, lt=2**53)]
    early: Seconds = 0  # when it was announced, if that was before its issue was reopened

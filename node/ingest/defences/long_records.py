"""A crafted record can take long to sign. So a long one is signed in steps, between the turns of other users."""

from collections.abc import Callable, Hashable

from aggregator.base.steps import Slowly
from aggregator.records.record import BadRecord
from node.clock import Slice
from node.ingest.messages import Sent

SHORT_BYTES = 1024  # of further messages and a stack trace
SHORT_MESSAGE_CHARS = 1024
SHORT_FRAME_BYTES = 6 * 1024  # of a whole record
UNFINISHED = 8  # errors of one user that are partly signed; each may hold 3 MiB


def is_long(sent: Sent, frame: memoryview) -> bool:
    """Whether signing the record may take too long for one step."""
    texts = len(sent.messages) + len(sent.stack_trace)
    return (
        texts > SHORT_BYTES or len(sent.message) > SHORT_MESSAGE_CHARS or len(frame) > SHORT_FRAME_BYTES
    )


class Unfinished[T]:
    """Records that are partly signed."""

    def __init__(self) -> None:
        self._steps: dict[int, dict[Hashable, Slowly[T]]] = {}  # by user

    def advance(
        self,
        user: int,
        key: Hashable,
        steps: Slowly[T],
        time: Slice,
        keep: Callable[[Hashable, T], None],
    ) -> bool:
        """Work until `time` is over, and `keep` a result. Returns whether `key` is finished or refused.

        `steps` are used only if the work on `key` has not begun.
        """
        unfinished = self._steps.pop(user, {})
        if key not in unfinished and len(unfinished) < UNFINISHED:
            unfinished[key] = steps
        # Without room, finish the oldest one. If it were dropped, many clients would always begin again.
        chosen = key if key in unfinished else next(iter(unfinished))
        try:
            time.take(unfinished[chosen])
        except StopIteration as end:
            del unfinished[chosen]
            keep(chosen, end.value)
        except BadRecord:  # `KnownErrors.find` raises it again
            del unfinished[chosen]
        if unfinished:
            self._steps[user] = unfinished
        return chosen == key and key not in unfinished

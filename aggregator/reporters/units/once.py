"""Reports an event that several processes may see, or one process again after it was killed.

The event names the session of its record. A node counts the first record of a session once, from socket or spool.
"""

import time
from typing import Any

from aggregator.client.build import Builder
from aggregator.client.capture import MESSAGE_CHARS, Capture
from aggregator.client.counters import Counters
from aggregator.client.machine import add_facts, measure_disk
from aggregator.client.settings import Settings
from aggregator.client.transport import Transport


class OnceReporter:
    """`session`: 16 bytes that stand for the event. `when`: its time in Unix seconds."""

    def __init__(self, settings: Settings, session: bytes, when: float) -> None:
        self.settings = settings
        self._session = session
        self._when = when

    def report(self, message: str, type: str, **options: Any) -> None:
        """Like `Client.report`, but waits. Raises `ConnectionError` if neither the node nor the spool takes it."""
        capture = Capture(self._session.hex(), self._when, "", message[:MESSAGE_CHARS], type)
        for name, value in options.items():
            setattr(capture, name, value)
        transport = Transport(lambda: self.settings, Counters())
        outbox = transport.outbox
        outbox.session = self._session
        record = Builder(self.settings).record(capture)
        add_facts(record, capture)
        # Only the disks are the same for the failed unit and for this process, whose sandbox makes them read-only.
        if record.pop("machine_facts", None):
            record["machine_facts"] = measure_disk(with_read_only_mounts=True)
        outbox.add(record)
        try:
            transport.exchange(time.monotonic())
            while transport.wait_answer(transport.due(time.monotonic())):
                transport.exchange(time.monotonic())
            if outbox.count_in_memory():
                raise ConnectionError("neither the node nor the spool took it")
        finally:
            transport.close()

"""Answers the socket of a private node that has not joined its fleet.

Such a node counts nothing, because counts cannot be turned back into records for the ordinary spool. The library and
`exec` write to the spool themselves if their connection is closed. `aggregator report` and shell scripts cannot do
that, so their records are written to the spool here.
"""

from __future__ import annotations

import contextlib
import os
import socket
import time

from aggregator.base import limits
from aggregator.client.connection import LENGTH_BYTES, JsonLines, choose_codec
from aggregator.client.spool import spool_record

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from io import BufferedReader

    from aggregator.client.connection import Codec, Map

TURN_SECONDS = 0.5  # A client may keep its connection for this long.


def spool_connections(listener: socket.socket, spool: str) -> None:
    """Serve the clients that have connected, for about one turn."""
    listener.setblocking(False)
    deadline = time.monotonic() + TURN_SECONDS
    with contextlib.suppress(BlockingIOError):
        while time.monotonic() < deadline:
            connection, _ = listener.accept()
            with connection, contextlib.suppress(OSError):
                _spool_records(connection, spool)


def _spool_records(connection: socket.socket, spool: str) -> None:
    connection.settimeout(TURN_SECONDS)
    deadline = time.monotonic() + TURN_SECONDS
    with connection.makefile("rb") as file:
        for codec, record in read_messages(file):
            if "hello" in record:
                return
            spool_record(spool, codec, {"time": time.time(), **record})
            with contextlib.suppress(OSError):  # A script need not read the answers.
                os.write(connection.fileno(), codec.frame({"ack": 1}))
            if time.monotonic() > deadline:
                connection.shutdown(socket.SHUT_RD)  # What the client has sent can still be read.


def read_messages(file: BufferedReader) -> Iterator[tuple[Codec, Map]]:
    """Yield the readable messages of a connection or a spool file."""
    while start := file.peek(1)[:1]:
        if start == b"\0":  # The length of every frame begins with this byte, and no line of JSON does.
            length = file.read(LENGTH_BYTES)
            codec, frame = choose_codec(), length + file.read(int.from_bytes(length, "big"))
        else:
            codec, frame = JsonLines(), file.readline(limits.FRAME_BYTES)
        with contextlib.suppress(ValueError, TypeError, RecursionError):
            yield codec, dict(codec.load(frame))

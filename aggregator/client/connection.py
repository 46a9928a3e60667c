"""One connection to the node. Messages are MessagePack if `msgpack` is installed, else JSON lines."""

from __future__ import annotations

import contextlib
import functools
import importlib
import json
import os
import select
import socket
import stat
import time

from aggregator.base import limits
from aggregator.client.spares import SPARES, lacks_descriptor

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    Map = dict[str, Any]

LENGTH_BYTES = 4
SHORT = 20  # log lines, or frames of an exception, that are left of a record that is too large


class MessagePack:
    """Each map has a 4-byte big-endian length before it."""

    def __init__(self) -> None:
        library: Any = importlib.import_module("msgpack")
        self._pack = library.packb
        self._unpack = library.unpackb

    def frame(self, message: Map) -> bytes:
        body: bytes = self._pack(message, unicode_errors="replace")
        return len(body).to_bytes(LENGTH_BYTES, "big") + body

    def load(self, frame: bytes) -> Map:
        return self._unpack(frame[LENGTH_BYTES:])

    def split(self, buffer: bytearray) -> list[Map]:
        """Remove the whole messages from `buffer`. Raises `ValueError` if it contains something else."""
        messages: list[Map] = []
        while len(buffer) >= LENGTH_BYTES:
            end = LENGTH_BYTES + int.from_bytes(buffer[:LENGTH_BYTES], "big")
            if end > LENGTH_BYTES + limits.FRAME_BYTES:
                raise ValueError("too long")
            if len(buffer) < end:
                break
            messages.append(self.load(bytes(buffer[:end])))
            del buffer[:end]
        return messages


class JsonLines:
    """Each line is a map. Bytes are written as hex digits."""

    def frame(self, message: Map) -> bytes:
        text = json.dumps(message, ensure_ascii=False, separators=(",", ":"), default=bytes.hex)
        return text.encode(errors="replace") + b"\n"

    def load(self, frame: bytes) -> Map:
        return json.loads(frame)

    def split(self, buffer: bytearray) -> list[Map]:
        """Remove the whole messages from `buffer`. Raises `ValueError` if it contains something else."""
        *lines, rest = bytes(buffer).split(b"\n")
        if len(rest) > limits.FRAME_BYTES:
            raise ValueError("too long")
        buffer[:] = rest
        return [self.load(line) for line in lines]


Codec = MessagePack | JsonLines


@functools.cache  # A missing msgpack is searched for only once, during `install()`.
def choose_codec() -> Codec:
    try:
        return MessagePack()
    except Exception:  # it is not installed, or broken
        return JsonLines()


def encode_record(codec: Codec, record: Map) -> bytes:
    """The frame of `record`, with fewer details if it is too large. Raises `ValueError` if that is not enough."""
    frame = codec.frame(record)
    for shorten in (_shorten, _keep_first_exception):
        if len(frame) > limits.FRAME_BYTES:
            record = shorten(record)
            frame = codec.frame(record)
    if len(frame) > limits.FRAME_BYTES:
        raise ValueError("a record does not fit into a frame")
    return frame


def _shorten(record: Map) -> Map:
    """`record` with the last log lines, the ends of each traceback, the beginnings of long texts, and bare frames."""
    exceptions: list[Map] = []
    for exception in record.get("exceptions", []):
        frames: list[Map] = exception["frames"]
        if len(frames) > SHORT:
            frames = frames[: SHORT // 2] + frames[-SHORT // 2 :]
        frames = [{**frame, "variables": {}, "snippet": []} for frame in frames]
        exceptions.append({**exception, "frames": frames})
    messages = [message[:500] for message in record.get("messages", [])]
    logs = [line[:500] for line in record.get("logs", [])[-SHORT:]]
    formats = record.get("log_formats", [])[-SHORT:]
    return {
        **record,
        "exceptions": exceptions,
        "messages": messages,
        "logs": logs,
        "log_formats": formats,
    }


def _keep_first_exception(record: Map) -> Map:
    """`record` without its causes, log lines and context: a long chain of exceptions may have thousands of frames."""
    return {
        **record,
        "exceptions": record["exceptions"][:1],
        "messages": [],
        "logs": [],
        "log_formats": [],
        "own_formats": [],
        "context": {},
        "log_fields": {},
    }


QUEUE_SECONDS = 0.5  # for which a connection is tried while the queue is full
READ_BYTES = 64 * 1024
OUT_BYTES = 256 * 1024  # that wait for the kernel; then `send` should not be called
IN_BYTES = 2 * limits.FRAME_BYTES  # read at once: room for a whole answer after a part of another


class Connection:
    """A socket that is connected to the node."""

    def __init__(self, path: str, codec: Codec) -> None:
        self.ready = False  # the node has answered the hello
        self.keeps_requests = False  # The node's answer has asked for the paths and queries of requests.
        self.closed = False
        self._codec = codec
        self._out = bytearray()
        self._in = bytearray()
        spare = None
        try:
            self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        except OSError as error:
            if not lacks_descriptor(error) or (spare := SPARES.take()) is None:
                raise
            self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM, 0, spare)
        try:
            self._socket.setblocking(False)
            self._connect(path)
        except OSError:
            if spare is None:
                self._socket.close()
            else:
                SPARES.put(self._socket.detach())
            raise
        self._identity = _identify(self._socket)

    def _connect(self, path: str) -> None:
        """A Unix socket connects at once, or fails. If the node's queue of new connections is full, try again."""
        deadline = time.monotonic() + QUEUE_SECONDS
        while True:
            try:
                return self._socket.connect(path)
            except BlockingIOError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.001)

    def send(self, frame: bytes) -> None:
        self._out += frame

    def has_written_all(self) -> bool:
        return not self._out

    def takes_more(self) -> bool:
        return not self.closed and len(self._out) < OUT_BYTES

    def exchange(self) -> list[Map]:
        """Write and read as much as possible without waiting. Returns the answers."""
        if not self._is_ours():
            return []
        for transfer in (self._write, self._read):  # read even if writing failed: the node may say why
            try:
                transfer()
            except BlockingIOError:
                continue
            except OSError:
                self.closed = True
        try:
            return self._codec.split(self._in)
        except ValueError, RecursionError:
            self.closed = True  # the program on this socket is not a node
            return []

    def wait(self, seconds: float) -> None:
        """Wait until there is something to read, or to write."""
        if self._is_ours():
            poll = select.poll()
            poll.register(self._socket, select.POLLIN | (select.POLLOUT if self._out else 0))
            poll.poll(seconds * 1000)

    def close(self) -> None:
        if _identify(self._socket) == self._identity:
            self._socket.close()
        else:
            self._socket.detach()

    def _is_ours(self) -> bool:
        """A program that closes all descriptors may have opened a file that has the number of our socket now."""
        if _identify(self._socket) != self._identity:
            self.closed = True
        return not self.closed

    def _write(self) -> None:
        while self._out:
            # The flag is for programs in which SIGPIPE kills.
            del self._out[: self._socket.send(self._out, socket.MSG_NOSIGNAL)]

    def _read(self) -> None:
        while len(self._in) <= IN_BYTES:
            data = self._socket.recv(READ_BYTES)
            if not data:
                raise ConnectionError("the node closed the connection")
            self._in += data


def connect(paths: list[str], codec: Codec) -> Connection | None:
    """A connection to the first of `paths` where a node listens."""
    for path in paths:
        with contextlib.suppress(OSError):
            if _is_trusted(path):
                return Connection(path, codec)
    return None


def _is_trusted(path: str) -> bool:
    """Whether a socket is there that root, this user, or the owner of the directory made."""
    found = os.stat(path)
    owners = (0, os.geteuid(), os.stat(os.path.dirname(path) or ".").st_uid)
    return stat.S_ISSOCK(found.st_mode) and found.st_uid in owners


def _identify(sock: socket.socket) -> tuple[int, int] | None:
    try:
        found = os.fstat(sock.fileno())
    except OSError:
        return None
    return found.st_dev, found.st_ino

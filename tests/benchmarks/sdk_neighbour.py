"""Measures what a Sentry SDK loses while another user attacks the node, as JSON.

`python -m tests.benchmarks.sdk_neighbour [--seconds N] [--large] [--only ATTACK …]`, as root. The real `sentry-sdk`
captures an error every 50 ms. It sends one event at a time and keeps only 100 more, so slow answers lose events.
Meanwhile a third user reports on the ingest socket; `neighbour.py` explains the figures of those waits.
"""

import argparse
import encodings.idna  # noqa: F401 - the other users may not be allowed to read Python's files  # pyright: ignore
import gzip
import json
import os
import socket
import struct
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import brotli as untyped
import sentry_sdk

from node.ingest.sentry import STRINGS, load_key
from tests.benchmarks import neighbour
from tests.benchmarks.neighbour import ATTACKER, EVERY, NEIGHBOUR, as_user
from tests.fleet.harness import DaemonProcess

brotli: Any = untyped
Attack = Callable[[str], None]  # gets the key
ADDRESS = "127.0.0.1", 19465
CONFIG = neighbour.OPEN + f'[sentry]\nlisten = "{ADDRESS[0]}:{ADDRESS[1]}"\n'
# Four blocks of deflate that contain only their tables. They take long to read, and yield nothing.
EMPTY_BLOCKS = bytes.fromhex(
    "04c081000000000090ff6b100007020000000040feaf41001c080000000000f9bf060170200000000000e4ff1a"
)


class SdkError(Exception):
    pass


def connect(is_unknown: bool) -> socket.socket:
    """The node cannot find the user of a socket that is bound to a device, so an attacker has two identities."""
    sock = socket.socket()
    if is_unknown:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
    sock.connect(ADDRESS)
    return sock


def request(body: bytes, encoding: str = "gzip") -> bytes:
    head = f"Content-Encoding: {encoding}\r\nContent-Length: {len(body)}\r\n\r\n"
    return b"POST /api/1/envelope/?sentry_key=KEY HTTP/1.1\r\n" + head.encode() + body


def envelope(payload: Any, kind: str = "event") -> bytes:
    """A request with as many copies of `payload` as fit."""
    item = f'{{"type":"{kind}"}}\n{json.dumps(payload, separators=(",", ":"))}\n'.encode()
    return request(gzip.compress(b"{}\n" + item * min(999, 1_000_000 // len(item))))


def crumbs(number: int) -> bytes:
    return envelope({"event_id": "a" * 32, "message": "m", "breadcrumbs": [{"timestamp": 1}] * number})


def repeat(make: Callable[[], bytes], key: str) -> None:
    """Send the same request on eight connections at once, again and again."""
    data = make().replace(b"KEY", key.encode(), 1)

    def send(is_unknown: bool) -> None:
        while True:
            with suppress(OSError), connect(is_unknown) as sock:
                sock.sendall(data)
                sock.recv(1_024)

    threads = [threading.Thread(target=send, args=(number % 2,)) for number in range(8)]
    for thread in threads:
        thread.start()
    threads[0].join()


def queue_in_advance(key: str) -> None:
    """Send many requests at once, and then stay silent while the node works on them."""
    data = crumbs(170).replace(b"KEY", key.encode(), 1)
    while True:
        socks = [connect(number % 2 == 1) for number in range(24)]
        for sock in socks:
            sock.sendall(data)
        time.sleep(10)
        for sock in socks:
            sock.close()


def open_connections(_key: str, *, resets: bool) -> None:
    """Connect as fast as possible, and never wait for the node."""
    socks: list[socket.socket] = []
    while True:
        socks.append(sock := socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK))
        if resets:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        sock.connect_ex(ADDRESS)
        if len(socks) > (0 if resets else 900):
            socks.pop(0).close()


REQUESTS: dict[str, Callable[[], bytes]] = {
    "strings": lambda: envelope({"message": "m", "extra": {f"{n:x}": 0 for n in range(STRINGS - 9)}}),
    "crumbs": partial(crumbs, 1_000),
    "stack": lambda: envelope({"exception": [{"type": "E", "stacktrace": {"frames": [0] * 490_000}}]}),
    "reports": partial(envelope, {}, "client_report"),
    "deflate": lambda: request(b"\x78\x9c" + EMPTY_BLOCKS * 160_000, "deflate"),
    "brotli": lambda: request(
        brotli.compress(b'{}\n{"length":99000000}\n' + bytes(20_000_000), quality=4, lgwin=24), "br"
    ),
    "chunks": lambda: (
        b"POST /api/1/envelope/?sentry_key=KEY HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n"
        + b"1\r\na\r\n" * 100_000
    ),
    "garbage": lambda: b"x\r\n" + bytes(20_000_000),
}
ATTACKS: dict[str, Attack] = {
    **{name: partial(repeat, make) for name, make in REQUESTS.items()},
    "queued": queue_in_advance,
    "connections": partial(open_connections, resets=False),
    "resets": partial(open_connections, resets=True),
}


def capture(key: str, errors: int, is_large: bool) -> None:
    sentry_sdk.init(f"http://{key}@{ADDRESS[0]}:{ADDRESS[1]}/1", auto_enabling_integrations=False)
    for _ in range(100 if is_large else 0):
        sentry_sdk.add_breadcrumb(
            category="query", message="SELECT a, b, c FROM orders JOIN items " * 20
        )
    start = time.perf_counter()
    for number in range(1, errors + 1):
        try:
            raise SdkError("the shop is closed")
        except SdkError:
            sentry_sdk.capture_exception()
        time.sleep(max(0.0, start + number * EVERY - time.perf_counter()))
    sentry_sdk.get_client().close()  # as at the end of a program, it waits for 2 s


def measure(names: list[str], seconds: float, is_large: bool = False) -> dict[str, Any]:
    """`names` may also name attacks of `neighbour.py`."""
    errors = round(seconds / EVERY)
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        with DaemonProcess(directory, config=CONFIG) as node:
            key = load_key(directory / "state")
            attacks = {name: (ATTACKER, partial(run, key)) for name, run in ATTACKS.items()}
            attacks |= {
                name: (user, partial(run, directory)) for name, (user, run) in neighbour.ATTACKS.items()
            }
            with neighbour.attacking(directory, [attacks[name] for name in names], seconds):
                reporter = as_user(NEIGHBOUR, partial(neighbour.report, directory, seconds))
                os.waitpid(as_user(0, partial(capture, key, errors, is_large)), 0)
                os.waitpid(reporter, 0)
            lost = errors - neighbour.counted(node.database, SdkError.__name__)
        return {"errors": errors, "lost": lost, **neighbour.summary(directory)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=20.0)
    parser.add_argument("--large", action="store_true", help="each event has 80 KB of breadcrumbs")
    parser.add_argument("--only", nargs="*", help=f"a+b runs both at once; default: {' '.join(ATTACKS)}")
    options = parser.parse_args()
    for attack in options.only or ["none", *ATTACKS]:
        names = [] if attack == "none" else attack.split("+")
        print(
            json.dumps({"attack": attack, **measure(names, options.seconds, options.large)}), flush=True
        )


if __name__ == "__main__":
    main()

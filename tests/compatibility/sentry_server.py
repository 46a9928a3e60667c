"""A server that counts the events of a Sentry SDK."""

import gzip
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import pairwise

import brotli


class SentryServer(ThreadingHTTPServer):
    """A context manager. `events` has the errors that have arrived."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Envelopes)
        self.events = []
        self.dsn = f"http://key@127.0.0.1:{self.server_port}/1"

    def __enter__(self) -> SentryServer:
        threading.Thread(target=self.serve_forever).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class Envelopes(BaseHTTPRequestHandler):
    server: SentryServer  # pyright: ignore[reportIncompatibleVariableOverride] - there is no other

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.headers.get("Content-Encoding") == "gzip":
            body = gzip.decompress(body)
        elif (
            self.headers.get("Content-Encoding") == "br"
        ):  # Gradio installs Brotli, which the SDK then prefers.
            body = brotli.decompress(body)
        items = pairwise(body.split(b"\n"))
        self.server.events += [json.loads(payload) for head, payload in items if is_event(head)]
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"{}")

    def log_message(self, format: str, *args: object) -> None:
        """Print nothing."""


def is_event(line: bytes) -> bool:
    """Whether a line of an envelope is the head of an error."""
    if not line.startswith(b"{"):
        return False
    head = json.loads(line)
    return head.get("type") == "event" and "length" in head

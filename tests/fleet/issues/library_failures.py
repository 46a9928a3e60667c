"""`python library_failures.py DSN` lets real libraries fail with markers in their input, and reports with Sentry's SDK.

The markers are built at run time, because an issue shows source lines. The servers are small stand-ins on loopback.
"""

import socket
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from socketserver import StreamRequestHandler, TCPServer

import httpx
import pydantic
import redis
import requests
import sentry_sdk
from sentry_sdk.integrations.redis import RedisIntegration


class NotFound(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_error(404)


class Strings(StreamRequestHandler):
    """Answers like a Redis server in which every key holds a string."""

    def handle(self):
        while header := self.rfile.readline():
            lines = [self.rfile.readline().strip() for _ in range(2 * int(header[1:]))]
            self.wfile.write(b"-WRONGTYPE not a list\r\n" if lines[1] == b"LPUSH" else b"+OK\r\n")


class Guest(pydantic.BaseModel):
    age: int
    town: str


def mark(name):
    return f"M{name}"


def serve(server):
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


def main(dsn):
    sentry_sdk.init(
        dsn, release="inn@1", integrations=[RedisIntegration()], auto_enabling_integrations=False
    )
    # The SDK records no request to the host of its DSN, so the site has another name.
    site = f"http://localhost:{serve(HTTPServer(('127.0.0.1', 0), NotFound))}"
    cache = redis.Redis("127.0.0.1", serve(TCPServer(("127.0.0.1", 0), Strings)), protocol=2)
    session, client = requests.Session(), httpx.Client(trust_env=False, verify=False)
    session.trust_env = False
    unused = socket.socket()
    unused.bind(("127.0.0.1", 0))  # It does not listen, so connections are refused.
    path = f"/{mark('path')}?name={mark('query')}"

    cache.set(mark("key"), mark("cached"))
    session.get(f"{site}/{mark('outgoing')}")
    subprocess.run(["true", mark("argument")], check=True)
    for fail in (
        lambda: session.get(site + path).raise_for_status(),
        lambda: session.get(f"http://127.0.0.1:{unused.getsockname()[1]}{path}"),
        lambda: client.get(site + path).raise_for_status(),
        lambda: cache.pipeline(transaction=False).lpush("guests", mark("piped")).execute(),
        lambda: Guest.model_validate({"age": mark("input")}),
        lambda: subprocess.run(["false", mark("command")], check=True),
    ):
        try:
            fail()
        except Exception:
            sentry_sdk.capture_exception()
    sentry_sdk.flush(60)


if __name__ == "__main__":
    main(sys.argv[1])

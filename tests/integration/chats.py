"""Mocks of chat services and of a mail server on loopback. While they run, no other host can be reached."""

import email
import email.policy
import socket
import socketserver
import threading
from contextlib import contextmanager
from urllib.parse import urlsplit

import requests

from aggregator.base.reason import Reason
from aggregator.base.steps import finish
from aggregator.counts.history import History
from aggregator.counts.ledger import Ledger
from aggregator.counts.page import Page, PageKey, write_body
from aggregator.issues.task import Outcome
from aggregator.knowledge.totals import Knowledge
from aggregator.notify import FILED, News, filing_event, notification
from aggregator.state import SharedState
from tests.unit.factories import ALICE, name, tally

LINK = "https://github.com/acme/web_shop/issues/7"
HOSTS = ("discord.com", "hooks.slack.com", "api.telegram.org", "events.pagerduty.com", "teams.invalid")


def issue_created(
    title="KeyError: 'user' in load_cart", service="checkout", release="1.4.2", machine="web-1", times=1
):
    """The notification that a node makes of such an error."""
    known = Knowledge(Ledger(), History(), SharedState())
    tallies = [tally(1, 5, title=title, service=service, releases={release: 5})]
    known.ledger.put(Page(PageKey(ALICE, 900, 0), 1, write_body(tallies)), tallies)
    known.shared.put_decision(known.shared.decide("machine", ALICE.peer, machine, ALICE.peer))
    news = News(FILED, Outcome(name(1), "acme/web_shop", "filed", Reason.CREATED, 7))
    event = finish(filing_event(news, known, 1000.0, lambda *_: LINK))
    return notification([event] * times, 0, ALICE.peer, "shop", 1000.0)


def confine(monkeypatch, port):
    """Lead the fixed hosts of the services to this port. Returns the other hosts that were asked for and refused."""
    refused = []
    real_send, real_lookup = requests.adapters.HTTPAdapter.send, socket.getaddrinfo

    def refuse(host):
        refused.append(host)
        raise OSError(f"{host} is not a mock")

    def look_up(host, *arguments, **options):
        return real_lookup(host, *arguments, **options) if host == "127.0.0.1" else refuse(host)

    def send(adapter, request, **options):
        parts = urlsplit(request.url)
        if parts.hostname not in HOSTS and parts.netloc != f"127.0.0.1:{port}":
            refuse(parts.netloc)
        request.url = f"http://127.0.0.1:{port}/{parts.hostname}{parts.path}"
        response = real_send(adapter, request, **(options | {"proxies": {}}))
        response._content = b"ok" if "slack" in parts.hostname else b'{"ok": true}'
        return response

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    monkeypatch.setattr(socket, "getfqdn", lambda: "localhost")
    monkeypatch.setattr(requests.adapters.HTTPAdapter, "send", send)
    return refused


@contextmanager
def mail_server(refusals=None):
    """Yields its port, and the list of the messages that it got. `refusals` has replies by recipient."""
    messages = []

    class Session(socketserver.StreamRequestHandler):
        def handle(self):
            self.wfile.write(b"220 mock\r\n")
            for line in self.rfile:
                if refusal := (refusals or {}).get(line.partition(b":")[2].strip()):
                    self.wfile.write(refusal + b"\r\n")
                    continue
                if line.upper().startswith(b"DATA"):
                    self.wfile.write(b"354 go on\r\n")
                    data = b"".join(iter(lambda: self.rfile.readline() or b".\r\n", b".\r\n"))
                    messages.append(email.message_from_bytes(data, policy=email.policy.default))
                self.wfile.write(b"221 bye\r\n" if line.upper().startswith(b"QUIT") else b"250 ok\r\n")

    with socketserver.TCPServer(("127.0.0.1", 0), Session) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        try:
            yield server.server_address[1], messages
        finally:
            server.shutdown()


def address_of(server, topic):
    """A topic of ntfy on a `Hook`."""
    return f"ntfy://{urlsplit(server.url).netloc}/{topic}?mode=private"


def text_in(server, topic):
    return "\n".join(got["message"] for _, got in server.got if got.get("topic") == topic)

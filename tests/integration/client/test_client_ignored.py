"""A caller's mistake is not a bug, and the program can name further exceptions that are none."""

import sys

import pytest

from tests.integration.client.reports import HEAD, count, report
from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import run_command
from tests.integration.programs import environment

HANG_UP = """
import socket, struct
def reset(connection):
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()
"""
THREADED = """
import http.client, http.server, threading
entered, gone, done = (threading.Semaphore(0) for _ in range(3))
backend = socket.create_server(("127.0.0.1", 0))
def ask_backend(kind):
    connection = kind(*backend.getsockname())
    connection.connect() if kind is http.client.HTTPConnection else None
    reset(backend.accept()[0])
    return connection
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        entered.release()
        gone.acquire()
        {}
class Server(http.server.ThreadingHTTPServer):
    def shutdown_request(self, request):
        done.release()
server = Server(("127.0.0.1", 0), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
caller = socket.create_connection(server.server_address)
caller.sendall(b"GET / HTTP/1.0\\r\\n\\r\\n")
entered.acquire()
{}
gone.release()
done.acquire()
"""


@pytest.mark.long
@pytest.mark.parametrize(
    ("handler", "caller", "errors"),
    [
        ("while True: self.wfile.write(b'up')", "reset(caller)", 0),
        ("self.rfile.read(10)", "reset(caller)", 0),
        ("while True: self.request.sendall(b'up')", "reset(caller)", 0),
        ("weigh()", "reset(caller)", 1),
        ("ask_backend(lambda *address: socket.create_connection(address)).recv(1)", "", 1),
        (
            "ask_backend(http.client.HTTPConnection).request('GET', '/')",
            "reset(caller)",
            1,
        ),
    ],
    ids=["write", "read", "socket", "bug", "outgoing socket", "outgoing request"],
)
def test_only_the_connection_of_a_caller_may_break_unreported(tmp_path, handler, caller, errors):
    assert len(report(tmp_path, HANG_UP + THREADED.format(handler, caller))) == errors


STREAMS = """
import asyncio
async def main():
    done = asyncio.Event()
    async def serve(reader, writer):
        try: await reader.readexactly(10)
        except Exception: log.exception("cannot serve")
        done.set()
    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    reset(socket.create_connection(server.sockets[0].getsockname()))
    await done.wait()
    backend = socket.create_server(("127.0.0.1", 0))
    reader, writer = await asyncio.open_connection(*backend.getsockname())
    reset(backend.accept()[0])
    async def ask(reader, writer):
        try: await reader.readexactly(10)
        except Exception: log.exception("cannot ask")
    await ask(reader, writer)
asyncio.run(main())
"""


@pytest.mark.long
def test_asyncio_stream_is_reported_only_if_the_program_has_opened_it(tmp_path):
    assert [each["context"]["logged"] for each in report(tmp_path, HANG_UP + STREAMS)] == ["cannot ask"]


@pytest.mark.long
def test_answer_of_a_framework_is_no_bug_within_a_request(tmp_path):
    program = """
        import flask, socket, threading, werkzeug.serving
        app = flask.Flask("shop")
        app.route("/<int:status>")(lambda status: flask.abort(status))
        @app.errorhandler(Exception)
        def on_error(error):
            log.exception("request failed")
            return ""
        @app.route("/checkout")
        def check_out():
            try: return flask.request.args["typo"]
            except Exception: return log.exception("checkout failed") or ""
        for path in (403, 404, 503, "checkout"):
            app.test_client().get(f"/{path}")
        try: flask.abort(410)
        except Exception: log.exception("the nightly job failed")
        server = werkzeug.serving.make_server("127.0.0.1", 0, app)
        with socket.create_connection(server.server_address) as scanner:
            scanner.sendall(b"GET / NONSENSE/9\\r\\n\\r\\n")
            server.handle_request()
    """
    assert count(report(tmp_path, program)) == {
        "ServiceUnavailable": 1,
        "Gone": 1,
        "BadRequestKeyError": 1,
    }


FAILURES = """
import json, multiprocessing, threading
def parse():
    json.loads("")
try: parse()
except ValueError: log.exception("cannot parse")
try: parse()
except ValueError as error: log.error(f"cannot parse: {error}")
try: parse()
except ValueError: log.error("left out"); traceback.print_exc()
try: parse()
except ValueError: aggregator.capture()
try: weigh()
except KeyError: log.exception("cannot weigh")
threading.Thread(target=parse).start()
parse()
"""


@pytest.mark.long
@pytest.mark.parametrize(
    "ignore", ["[ValueError]", "ValueError", "['JSONDecodeError']", "'json.JSONDecodeError, OSError'"]
)
def test_listed_exceptions_and_their_subclasses_are_never_reported(tmp_path, ignore):
    assert count(report(tmp_path, FAILURES, f", ignore={ignore}")) == {"KeyError": 1}


@pytest.mark.long
def test_variable_lists_exceptions_too(tmp_path):
    records = report(tmp_path, FAILURES, AGGREGATOR_IGNORE="json.decoder.JSONDecodeError")
    assert count(records) == {"KeyError": 1}


LOGGERS = """
import loguru, structlog
logging.getLogger("urllib3").error("parent")
try: weigh()
except KeyError: logging.getLogger("urllib3.pool").exception("child")
logging.getLogger("urllib3_extra").error("neighbour")
structlog.wrap_logger(logging.getLogger("urllib3")).error("wrapped")
exec("own.error('loguru'); plain.error('structlog')", {
    "__name__": "urllib3.retry", "own": loguru.logger, "plain": structlog.get_logger()
})
try: 1 / 0
except ZeroDivisionError:
    logging.getLogger("urllib3").exception("raised again")
    raise
"""


@pytest.mark.long
@pytest.mark.parametrize("ignore", ["[OSError, 'logger:urllib3']", "'OSError, Logger: urllib3.*'"])
def test_listed_logger_and_its_children_report_nothing_but_keep_their_lines(tmp_path, ignore):
    records = report(tmp_path, LOGGERS, f", ignore={ignore}")
    assert count(records) == {"neighbour": 1, "ZeroDivisionError": 1}
    assert records[0]["logs"][0].endswith("urllib3: parent")


@pytest.mark.long
def test_exec_does_not_report_a_listed_exception_that_ends_the_program(tmp_path):
    (tmp_path / "job.py").write_text(HEAD.format(", ignore=[KeyError]") + "weigh()")
    command = [sys.executable, "-m", "aggregator", "exec", "--", sys.executable, tmp_path / "job.py"]
    with FakeNode(tmp_path / "ingest.sock") as node:
        done = run_command(command, env=environment(tmp_path))
    assert (done.returncode, "KeyError" in done.stderr, node.records) == (1, True, [])

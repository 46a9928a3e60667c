"""Errors that a program or its framework logs are reported once, with the request that failed."""

import logging
import sys
import zipfile
from collections.abc import Callable, Generator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import flask
import msgspec
import pytest

import aggregator
from aggregator.client import api, client
from aggregator.records.record import ErrorRecord
from aggregator.signature.s1 import sign
from tests.integration.fake_node import PATIENCE, FakeNode
from tests.integration.forked_programs import run

logger = logging.getLogger("shop")


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Generator[FakeNode]:
    monkeypatch.setenv("AGGREGATOR_SPOOL", str(tmp_path / "spool"))
    monkeypatch.setenv("AGGREGATOR_SOCKET", str(tmp_path / "ingest.sock"))
    monkeypatch.setattr(client, "WAIT_SECONDS", PATIENCE)
    with FakeNode(tmp_path / "ingest.sock") as node:
        yield node
        api.uninstall()


def counted(node: FakeNode) -> list[dict[str, Any]]:
    """All records, after everything that was captured has arrived."""
    assert aggregator.flush(PATIENCE)
    return node.records


def raised(make: Callable[[], BaseException]) -> BaseException:
    try:
        raise make()
    except BaseException as error:
        return error


def pay(order: int, reason: str) -> None:
    logger.error("order %d was not paid: %s", order, reason)


def test_logged_errors_are_reported_with_their_exception_or_message(node: FakeNode) -> None:
    aggregator.install("shop")
    logger.warning("not an error")
    pay(7, "no money")
    logger.error("no price", exc_info=raised(lambda: KeyError("price")))
    logger.critical("stopped", exc_info=raised(KeyboardInterrupt))
    first, second = counted(node)
    assert (first["message"], first["handled"]) == ("order 7 was not paid: no money", True)
    assert [frame["function"] for frame in first["exceptions"][0]["frames"]] == ["pay"]
    assert first["logs"][0].endswith("WARNING shop: not an error")
    assert (second["type"], second["message"]) == ("KeyError", "'price'")


def test_a_logged_error_is_named_after_its_format_string_and_its_place(node: FakeNode) -> None:
    def pay_again(order: int, reason: str) -> None:
        logger.error("order %d was not paid: %s", order, reason)

    aggregator.install("shop")
    for log in (
        lambda: pay(7, "no money"),
        lambda: pay(8, "a stolen card"),
        lambda: pay_again(9, "no money"),
    ):
        log()
    for text in ("no money", "a stolen card"):
        logger.error("%s", text)  # the format has no words
    signed = [sign(msgspec.convert(record, ErrorRecord)) for record in counted(node)]
    assert signed[0].title == "Error: order <n> was not paid: no money in test_client_logging.pay"
    assert signed[0].name == signed[1].name
    assert len({each.name for each in signed}) == 4


def test_an_exception_counts_once_however_often_it_is_logged_and_raised(node: FakeNode) -> None:
    aggregator.install("shop")
    error = raised(lambda: KeyError("price"))
    for _ in range(2):
        logger.error("no price", exc_info=error)
    logger.error("failed", exc_info=ExceptionGroup("g", [error]))  # pyright: ignore[reportArgumentType]
    assert aggregator.capture(error) == counted(node)[0]["id"]
    assert [record["type"] for record in counted(node)] == ["KeyError"]
    logger.error("failed", exc_info=ExceptionGroup("g", [KeyError("other"), error]))  # pyright: ignore[reportArgumentType]
    assert len(counted(node)) == 2


def test_the_wrapper_of_a_logged_exception_does_not_count_again(node: FakeNode) -> None:
    aggregator.install("shop")
    error = raised(lambda: KeyError("price"))
    logger.error("no price", exc_info=error)
    wrapped = raised(lambda: RuntimeError("the order failed"))
    wrapped.__cause__ = error
    logger.error("failed", exc_info=wrapped)
    assert [record["type"] for record in counted(node)] == ["KeyError"]


@pytest.mark.long
def test_capture_in_a_loop_counts_one_exception_each_time(node: FakeNode) -> None:
    aggregator.install("shop")
    error = raised(lambda: KeyError("price"))
    for _ in range(1_000):
        aggregator.capture(error)
    outer = raised(lambda: error)  # the same exception, further out
    aggregator.capture(outer)
    assert sum(record.get("count", 1) for record in counted(node)) == 1_000


class Forwarding(logging.Handler):
    """Gives all records to another logger, and fails itself."""

    def emit(self, record: logging.LogRecord) -> None:
        logging.getLogger("central").error(record.getMessage())
        logging.getLogger("central").error("the disk is full")


def test_an_error_counts_once_if_a_handler_logs_it_again(node: FakeNode) -> None:
    aggregator.install("shop")
    handler = Forwarding()
    logger.addHandler(handler)
    try:
        logger.error("not paid")
    finally:
        logger.removeHandler(handler)
    assert [record["message"] for record in counted(node)] == ["the disk is full", "not paid"]


def test_an_exception_whose_text_logs_errors_makes_no_loop(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    # pytest's own handler asks for the text, too
    monkeypatch.setattr(logger, "handlers", [logging.NullHandler()])
    monkeypatch.setattr(logger, "propagate", False)

    class Talking(Exception):
        def __str__(self) -> str:
            logger.error("asked for my text", exc_info=self)
            return "text"

    aggregator.install("shop")
    logger.error("failed", exc_info=Talking())
    aggregator.flush(PATIENCE)
    assert [record["message"] for record in node.records] == ["text"]
    assert aggregator.statistics()["dropped"] == {"logged while reporting another error": 1}


def test_environment_user_and_variables_are_sent_without_secrets(node: FakeNode) -> None:
    def sign_in(name: str, password: str) -> None:
        data = {"token": password, "tries": 3, "page": "/reset?code=1"}
        raise LookupError(f"no user, {len(data)} {len(password)}")

    aggregator.install("shop", environment="staging", with_variables=True)
    secret = "hunter2" * 2
    aggregator.capture(raised_by(lambda: sign_in("ann", secret)), user=secret)
    (record,) = counted(node)
    variables = record["exceptions"][0]["frames"][-1]["variables"]
    assert record["environment"] == "staging"
    assert len(record["user"]) == 16
    assert (variables["name"], variables["password"]) == ("'ann'", "[redacted]")
    assert "'tries': 3" in variables["data"]
    assert "'/reset?…'" in variables["data"]
    assert secret.encode() not in node.bytes


def raised_by(fail: Callable[[], object]) -> BaseException:
    try:
        fail()
    except Exception as error:
        return error
    raise AssertionError


USER_ID = 4711  # It is outside the view, because the library sends the lines of a failing function.


def shop() -> flask.Flask:
    app = flask.Flask("shop")

    @app.get("/orders/<int:number>")
    def order(number: int) -> str:  # pyright: ignore[reportUnusedFunction] - Flask calls it
        class User:
            id = 0

        user = User()
        user.id = USER_ID
        flask.g._login_user = user  # as Flask-Login does
        if number == 7:
            raise LookupError("no such order")
        if number == 9:
            logger.error("no mail was sent")
        return "fine"

    @app.get("/forbidden")
    def forbidden() -> str:  # pyright: ignore[reportUnusedFunction]
        flask.abort(403)

    return app


def test_a_failed_request_of_flask_is_reported_without_its_values(node: FakeNode) -> None:
    aggregator.install("shop")
    browser = shop().test_client()
    assert [browser.get(path).status_code for path in ("/orders/8", "/forbidden", "/missing")] == [
        200,
        403,
        404,
    ]
    assert browser.get("/orders/7?card=12345").status_code == 500
    (record,) = counted(node)
    assert (record["type"], record.get("handled")) == ("LookupError", None)
    assert record["context"]["request"] == {
        "method": "GET",
        "route": "/orders/<int:number>",
        "status": 500,
    }
    assert len(record["user"]) == 16
    assert b"12345" not in node.bytes
    assert b"4711" not in node.bytes


def test_an_error_that_is_logged_in_a_request_names_it(node: FakeNode) -> None:
    aggregator.install("shop")
    shop().test_client().get("/orders/9")
    (record,) = counted(node)
    assert record["context"]["request"] == {"method": "GET", "route": "/orders/<int:number>"}


def test_the_route_of_fastapi_includes_the_prefix_of_its_router(node: FakeNode) -> None:
    def handle(scope: dict[str, object]) -> None:
        logger.error("no such order")

    aggregator.install("shop")
    whole = {"effective_route_context": SimpleNamespace(path="/orders/{number}")}
    handle({"method": "GET", "route": SimpleNamespace(path="/{number}"), "fastapi": whole})
    assert counted(node)[0]["context"]["request"]["route"] == "/orders/{number}"


def test_a_successful_request_of_flask_calls_nothing_of_the_library(node: FakeNode) -> None:
    aggregator.install("shop")
    browser = shop().test_client()
    browser.get("/orders/8")
    called: list[str] = []

    def note(frame: Any, event: str, _: object) -> None:
        if "aggregator/client" in frame.f_code.co_filename:
            called.append(frame.f_code.co_qualname)

    sys.setprofile(note)
    try:
        assert browser.get("/orders/8").status_code == 200
    finally:
        sys.setprofile(None)
    assert called == []


@pytest.mark.parametrize(
    "order", ["import flask; aggregator.install()", "aggregator.install(); import flask"]
)
@pytest.mark.long
def test_flask_is_seen_in_debug_mode_if_it_is_imported_before_or_after(
    tmp_path: Path, node: FakeNode, order: str
) -> None:
    run(tmp_path, f"""
        import aggregator; {order}
        app = flask.Flask("shop")
        app.debug = True
        @app.get("/")
        def home(): 1 / 0
        try: app.test_client().get("/")
        except ZeroDivisionError: print("the debugger gets the exception")
    """)  # fmt: skip
    assert [record["type"] for record in node.wait_records(1)] == ["ZeroDivisionError"]


@pytest.mark.long
def test_nothing_is_lost_if_a_child_ends_at_once(tmp_path: Path, node: FakeNode) -> None:
    """As the work horse of RQ does."""
    run(tmp_path, """
        import logging, os, aggregator
        aggregator.install()
        if pid := os.fork():
            os.waitpid(pid, 0)
        else:
            logging.error("the job failed")
            os._exit(1)
    """)  # fmt: skip
    assert [record["message"] for record in node.wait_records(1)] == ["the job failed"]


@pytest.mark.long
def test_the_plugin_for_pytest_reports_failed_tests(tmp_path: Path, node: FakeNode) -> None:
    (tmp_path / "test_it.py").write_text("def test_fine(): pass\ndef test_broken(): assert 1 == 2\n")
    run(tmp_path, f"""
        import pytest
        pytest.main(["-c/dev/null", "-paggregator.client.pytest_plugin", "{tmp_path}/test_it.py"])
    """)  # fmt: skip
    (record,) = node.wait_records(1)
    assert (record["type"], record["context"]["test"]) == ("AssertionError", "test_it.py::test_broken")


@pytest.mark.long
def test_loguru_before_version_0_8_logs_and_reports_errors(tmp_path: Path, node: FakeNode) -> None:
    """Its records have no template. `make compatibility` has only the newest version."""
    (tmp_path / "loguru").mkdir()
    (tmp_path / "loguru" / "__init__.py").touch()
    (tmp_path / "loguru" / "_handler.py").write_text(
        "class Handler:\n    def emit(self, record): print(record['message'])\n"
    )
    ran = run(tmp_path, """
        import types, aggregator
        from loguru._handler import Handler
        def _log(message, *args):
            level = types.SimpleNamespace(no=40)
            Handler().emit({"level": level, "message": message.format(*args), "exception": None})
        aggregator.install()
        _log("{} has not paid", "Ann")
    """)  # fmt: skip
    assert (ran.stdout, ran.stderr) == ("Ann has not paid\n", "")
    (record,) = node.wait_records(1)
    assert (record["message"], record["fingerprint"][0]) == ("Ann has not paid", "{} has not paid")


@pytest.mark.long
def test_packages_in_a_zip_file_get_their_hooks(tmp_path: Path) -> None:
    with zipfile.ZipFile(tmp_path / "app.zip", "w") as archive:
        archive.writestr("celery/__init__.py", "")
        archive.writestr("celery/utils.py", "")
        archive.writestr("celery/signals.py", "from . import utils\ntask_failure = 'signal'")
    code = f"""
import sys
from aggregator.client.frameworks import Frameworks
Frameworks._hook_celery = lambda self, module: print(module.__name__)
sys.path.insert(0, {str(tmp_path / "app.zip")!r})
Frameworks(None).set()
import celery.signals
"""
    assert run(tmp_path, code).stdout == "celery.signals\n"

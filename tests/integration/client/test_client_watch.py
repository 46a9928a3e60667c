"""Programs under `watch` behave as usual, and their failures are reported."""

from collections.abc import Generator
from pathlib import Path
from typing import Any

import pytest
import trio

import aggregator
from aggregator.base import limits
from aggregator.client import api, client, queue
from aggregator.client.counters import NO_ROOM
from tests.integration import programs
from tests.integration.fake_node import PATIENCE, FakeNode
from tests.integration.forked_programs import run

NOTICE = "An error occurred and has been automatically reported"


@pytest.fixture
def node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Generator[FakeNode]:
    monkeypatch.setenv("AGGREGATOR_SPOOL", str(tmp_path / "spool"))
    monkeypatch.setenv("AGGREGATOR_SOCKET", str(tmp_path / "ingest.sock"))
    monkeypatch.setattr(client, "WAIT_SECONDS", PATIENCE)
    with FakeNode(tmp_path / "ingest.sock") as node:
        yield node
        api.uninstall()


def test_watch_returns_the_result(node: FakeNode) -> None:
    @aggregator.watch
    def main(a: int, *, b: int) -> int:
        """A docstring."""
        return a + b

    assert main(1, b=2) == 3
    assert main.__doc__ == "A docstring."
    assert node.connections == 0


async def test_watch_returns_the_result_of_a_coroutine(node: FakeNode) -> None:
    @aggregator.watch
    async def main(a: int) -> int:
        await trio.lowlevel.checkpoint()
        return a

    assert await main(5) == 5


def test_error_that_ends_the_program_is_never_dropped(
    node: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(queue, "RECORDS", 0)

    @aggregator.watch
    def main() -> None:
        aggregator.report("one of a storm")
        raise ValueError("the end")

    with pytest.raises(ValueError, match="the end"):
        main()
    (record,) = node.wait_records(1)
    assert (record["message"], record["dropped"]) == ("the end", 1)
    assert aggregator.statistics()["dropped"] == {NO_ROOM: 1}


def test_watch_reports_the_exception_and_raises_it_again(
    node: FakeNode, capfd: pytest.CaptureFixture[str]
) -> None:
    error = ValueError("boom")

    @aggregator.watch(service="billing")
    def main() -> None:
        raise error

    with pytest.raises(ValueError) as caught:  # noqa: PT011 - identity is what counts
        main()
    assert caught.value is error
    (record,) = node.wait_records(1)
    assert (record["service"], record["ended"]) == ("billing", True)
    assert NOTICE in capfd.readouterr().err


def test_watch_is_a_context_manager(node: FakeNode) -> None:
    with pytest.raises(ZeroDivisionError), aggregator.watch(service="block"):
        _ = 1 / 0
    assert node.wait_records(1)[0]["type"] == "ZeroDivisionError"


async def test_cancellation_is_not_reported(node: FakeNode) -> None:
    @aggregator.watch
    async def main() -> None:
        await trio.sleep_forever()

    with trio.move_on_after(0.01):
        await main()
    assert node.connections == 0


@pytest.mark.parametrize("stop", [KeyboardInterrupt, SystemExit, GeneratorExit])
def test_intended_exits_are_not_errors(node: FakeNode, stop: type[BaseException]) -> None:
    with pytest.raises(stop), aggregator.watch():
        raise stop
    assert node.connections == 0


PROGRAM = """
import aggregator
@aggregator.watch
def main():
    raise ValueError("boom")

main()
"""


@pytest.mark.long
def test_a_watched_main_is_reported_once(tmp_path: Path, node: FakeNode) -> None:
    done = run(tmp_path, PROGRAM)
    assert done.returncode == 1
    assert done.stderr.endswith("ValueError: boom\n")
    assert done.stderr.count(NOTICE) == 1
    assert len(node.wait_records(1)) == 1
    functions = [frame["function"] for frame in node.records[0]["exceptions"][0]["frames"]]
    assert functions == ["main"]


@pytest.mark.long
def test_watch_works_with_asyncio(tmp_path: Path, node: FakeNode) -> None:
    run(tmp_path, """
        import asyncio, aggregator
        @aggregator.watch
        async def cancelled(): raise asyncio.CancelledError
        @aggregator.watch
        async def main(): raise LookupError("async")
        try: asyncio.run(cancelled())
        except asyncio.CancelledError: pass
        asyncio.run(main())
    """)  # fmt: skip
    assert [record["type"] for record in node.wait_records(1)] == ["LookupError"]


def test_watch_does_nothing_if_it_is_disabled(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AGGREGATOR_DISABLED", "1")

    def main() -> None: ...

    assert aggregator.watch(main) is main


def test_without_install_the_calls_do_nothing() -> None:
    assert aggregator.capture(ValueError()) == ""
    assert aggregator.report("x") == ""
    assert aggregator.flush()
    assert aggregator.statistics() == {}


def test_capture_sends_the_handled_exception_with_its_context(node: FakeNode) -> None:
    aggregator.install("shop", hooks=())
    try:
        raise KeyError("id")
    except KeyError:
        id = aggregator.capture(
            context={"order": 7, "arguments": [object, {1}], "env": {"A_TOKEN": "secret!"}}
        )
    (record,) = node.wait_records(1)
    context = record["context"]
    assert record["id"] == id != ""
    assert (context["order"], context["arguments"]) == (7, ["<class 'object'>", [1]])
    assert "secret!" not in str(record)
    for name in ("command", "cwd", "python", "platform", "arch", "host", "pid", "thread", "library"):
        assert context[name]


@pytest.mark.long
def test_waiting_errors_hold_no_large_texts(node: FakeNode) -> None:
    aggregator.install("shop", hooks=())
    client = api.installed()
    assert client is not None
    with client.worker._lock:  # pyright: ignore[reportPrivateUsage] - the sender takes nothing meanwhile
        for number in range(50):
            assert aggregator.report(
                "too large", context={"body": "word " * 200_000}, fingerprint=[str(number)]
            )
    for record in node.wait_records(50):
        assert record["context"]["body"].startswith("word word")
        assert len(record["context"]["body"]) <= limits.CONTEXT_CHARS


def test_only_equal_errors_share_a_record(node: FakeNode, monkeypatch) -> None:
    """Options that change the group separate errors, and so does the reporting line. The context does not."""
    monkeypatch.setattr(queue, "SINGLES", 0)  # as after the first thousand of a place
    aggregator.install("shop", hooks=())
    client = api.installed()
    assert client is not None
    with client.worker._lock:  # pyright: ignore[reportPrivateUsage] - the sender takes nothing meanwhile
        one = aggregator.capture(ValueError("boom"), context={"order": 1})
        assert [
            aggregator.capture(ValueError("boom"), context={"order": 2}),
            aggregator.capture(ValueError("boom"), logs=["line"]),
        ] == [one] * 2
        options: list[dict[str, Any]] = [
            {"service": "a"}, {"service": "b"}, {"release": "a"}, {"severity": "high"}, {"handled": False},
            {"fingerprint": ["a", "b"]}, {"fingerprint": ["a"]},
        ]  # fmt: skip
        ids = [aggregator.capture(ValueError("boom"), **each) for each in options * 2]
        ids += [aggregator.report("boom") for _ in range(2)]
        ids += [
            aggregator.report("boom"),
            aggregator.report("boom", type="Other"),
            aggregator.report("other"),
        ]
    assert len({one, *ids}) == 1 + len(options) + 4
    node.wait(lambda: sum(record.get("count", 1) for record in node.records) == 3 + len(ids))


def test_wrong_arguments_raise_nothing(node: FakeNode) -> None:
    class Hostile(Exception):
        def __str__(self) -> str:
            raise RuntimeError

        def __getattribute__(self, name: str) -> object:
            raise RuntimeError(name)

    aggregator.install("shop", hooks=())
    bad: list[object] = ["text", 5, ValueError, Hostile()]
    for thing in bad:
        aggregator.capture(thing, context=3, fingerprint=7, severity=object())  # pyright: ignore[reportArgumentType] - on purpose
        aggregator.report(thing, type=4, count="many", logs=8)  # pyright: ignore[reportArgumentType] - on purpose
    aggregator.report("still here")
    assert not aggregator.flush(PATIENCE)  # some had no text, or options that cannot be sent
    assert aggregator.flush(PATIENCE)
    assert node.wait_records(1)[-1]["message"] == "still here"


@pytest.mark.long
def test_library_prints_one_line_on_windows_and_does_nothing(tmp_path):
    code = """
        import logging, os, select, sys
        sys.platform = "win32"
        sys.modules.update(fcntl=None, pwd=None, grp=None, resource=None)
        del os.register_at_fork, os.uname, os.geteuid, select.poll
        import aggregator
        aggregator.install()
        with aggregator.watch():
            print(repr(aggregator.report("no flour")), aggregator.flush(), sys.excepthook is sys.__excepthook__)
    """
    done = programs.run(tmp_path, code)
    assert done.stdout == "'' True True\n"
    assert done.stderr == "error-aggregator: Windows is not supported, so no errors are reported.\n"

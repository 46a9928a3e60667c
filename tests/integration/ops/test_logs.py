"""Logs contain no secrets, start with the time, and show a repeated error once a minute."""

import io
import json
import os
from collections.abc import Iterator
from typing import Any

import pytest
import structlog

from node.ops import logs
from tests.integration.view import FixedClock

SECRET = "ghp_" + "a1B2" * 9


@pytest.fixture
def stream() -> Iterator[io.StringIO]:
    yield io.StringIO()
    structlog.reset_defaults()


def lines(stream: io.StringIO) -> list[dict[str, Any]]:
    return [json.loads(line) for line in stream.getvalue().splitlines()]


def test_events_have_a_level_and_no_secrets(stream: io.StringIO) -> None:
    logs.configure("warning", "json", FixedClock(), stream)
    structlog.get_logger().info("started")
    structlog.get_logger().warning("refused", reason=f"with {SECRET}", outcomes="1 NO_TOKEN")
    (line,) = lines(stream)
    assert (line["event"], line["level"], line["outcomes"]) == ("refused", "warning", "1 NO_TOKEN")
    assert SECRET not in stream.getvalue()


def test_text_starts_with_time_level_and_event(stream: io.StringIO) -> None:
    logs.configure("info", "text", FixedClock(), stream)
    structlog.get_logger().info("started", a=1)
    assert [part.partition("=")[0] for part in stream.getvalue().split()] == [
        "timestamp",
        "level",
        "event",
        "a",
    ]


@pytest.mark.parametrize("form", ["text", "json"])
def test_an_event_is_one_line_that_cannot_control_a_terminal(stream: io.StringIO, form: str) -> None:
    logs.configure("info", form, FixedClock(), stream)
    structlog.get_logger().info("refused", reason="\x1b[2J\x9b31m\r\nlevel=error \u2028\x07")
    assert stream.getvalue().removesuffix("\n").isprintable()


def test_a_repeated_error_is_written_once_a_minute_unless_an_operator_asked(stream: io.StringIO) -> None:
    clock = FixedClock()
    logs.configure("info", "json", clock, stream)
    for _ in range(5):
        structlog.get_logger().warning("not stored", reason="disk full", attempt=clock.time)
    structlog.get_logger().warning("not stored", reason="read-only")
    clock.time += logs.QUIET
    structlog.get_logger().warning("not stored", reason="disk full")
    for _ in range(2):
        structlog.get_logger().error("not reloaded", reason="x", asked=True)
    assert [(line["reason"], line.get("repeated")) for line in lines(stream)] == [
        ("disk full", None),
        ("read-only", None),
        ("disk full", 4),
        ("x", None),
        ("x", None),
    ]


def test_node_continues_if_its_log_cannot_be_written() -> None:
    full = os.open("/dev/full", os.O_WRONLY)
    output = logs.Output(full)
    output.write("lost\n")
    output.flush()
    os.close(full)


def test_long_traceback_keeps_its_cause(stream: io.StringIO) -> None:
    logs.configure("info", "json", FixedClock(), stream)
    structlog.get_logger().error("failed", exception="  a frame\n" * 1_000 + f"ValueError: {SECRET}")
    (line,) = lines(stream)
    assert line["exception"].endswith("ValueError: [redacted]")

"""The exit status of the node, and its last message."""

import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import structlog
import trio

from node import __main__ as main
from node.store import StoreError, Trouble


def ends(monkeypatch: pytest.MonkeyPatch, directory: Path, error: Exception | None) -> int:
    """Return the exit status of a node that raises `error` or gets a signal."""

    async def run(_loaded: object, stop: trio.Event, **_more: Any) -> None:
        if error:
            raise error
        os.kill(os.getpid(), signal.SIGTERM)
        await stop.wait()

    monkeypatch.setattr(main.app, "run", run)
    (directory / "config.toml").write_text("")
    try:
        return main.main(["--config", str(directory / "config.toml")])
    finally:
        structlog.reset_defaults()


def test_a_signal_stops_the_node_with_status_0(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    assert ends(monkeypatch, tmp_path, None) == 0


def test_problem_of_the_machine_gives_one_line_and_status_1(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    error = StoreError(Trouble.FULL, tmp_path)
    assert ends(monkeypatch, tmp_path, error) == main.PROBLEM
    assert capfd.readouterr().err == f"{error}\n"


def test_a_bug_is_logged_with_its_traceback_and_has_status_70(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    assert ends(monkeypatch, tmp_path, ZeroDivisionError("by nobody")) == main.BUG
    (line,) = capfd.readouterr().err.splitlines()
    assert "report this as a bug" in line
    assert "ZeroDivisionError: by nobody" in line


@pytest.mark.long
def test_node_does_not_load_libp2p_before_it_finds_a_fleet() -> None:
    code = "import sys, node.__main__; sys.exit('libp2p' in sys.modules)"
    subprocess.run([sys.executable, "-c", code], check=True)

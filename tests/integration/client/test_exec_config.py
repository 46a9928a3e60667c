"""`exec` and `follow` report to the node of the file that `--config` names."""

import os
import subprocess
import sys

import pytest

FAIL = ["--", "sh", "-c", 'echo "$AGGREGATOR_SOCKET"; exit 7']
CONFIG = ["--config", "node.toml"]


def run(folder, *arguments):
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(folder),
        "AGGREGATOR_SOCKET": str(folder / "other.sock"),
        "AGGREGATOR_SPOOL": str(folder / "other"),
    }
    command = [sys.executable, "-m", "aggregator", *arguments]
    log = "2026-01-01 10:00:00 ERROR payment failed\n"
    return subprocess.run(
        command, env=environment, cwd=folder, input=log, capture_output=True, text=True, check=False
    )


@pytest.mark.parametrize(
    "words", [[*CONFIG, "exec", *FAIL], ["exec", *CONFIG, *FAIL], [*CONFIG, "follow"]]
)
@pytest.mark.long
def test_errors_go_to_the_socket_and_spool_of_the_file(tmp_path, words):
    spool = tmp_path / "spool"
    spool.mkdir(0o700)
    (tmp_path / "node.toml").write_text(f'[ingest]\nsocket = "{tmp_path}/s"\nspool = ["{spool}"]')
    done = run(tmp_path, *words)
    assert (done.returncode, done.stdout) == ((7, f"{tmp_path}/s\n") if "exec" in words else (0, ""))
    assert any(each.is_file() for each in spool.rglob("*"))


@pytest.mark.long
@pytest.mark.parametrize("words", [[*CONFIG, "exec"], ["exec", *CONFIG]])
def test_command_runs_although_the_file_is_missing(tmp_path, words):
    done = run(tmp_path, *words, *FAIL)
    assert done.returncode == 7
    assert "--config is ignored" in done.stderr

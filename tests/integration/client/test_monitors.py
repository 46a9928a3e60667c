"""`exec --silence` tells a monitor from a main program that writes to a file, in real shells."""

import os
import shutil
import signal
import subprocess
import time
from types import SimpleNamespace

import pytest

from aggregator.reporters.exec import processes
from tests.fleet.machines import wait_for

HOUR = 3_600
# Each program is `sleep` under another name. Creating the file counts as writing to it.
PROGRAMS = ("train", "monitor", "nvidia-smi", "stamp", "tail")


def list_started(shell):
    """The kernel shows the name of a new program before its command line, so this reads the command line."""
    lines = (processes._read(f"/proc/{pid}/cmdline") for pid in processes.list_processes(shell))
    return {os.path.basename(line.partition("\0")[0]) for line in lines}


@pytest.fixture
def is_writing(tmp_path, monkeypatch):
    def is_writing(shell, script, age=HOUR):
        clock = SimpleNamespace(
            **vars(time) | {"clock_gettime": lambda id: time.clock_gettime(id) + age}
        )
        monkeypatch.setattr(processes, "time", clock)
        names = {name for name in PROGRAMS if name in script}
        for name in names:
            (tmp_path / name).symlink_to(shutil.which("sleep"))
            script = script.replace(name, f"{name} 600")
        with subprocess.Popen(
            [
                "env",
                "--default-signal",
                f"PATH={tmp_path}",
                shutil.which(shell),
                "-c",
                f"{script}; true",
            ],
            cwd=tmp_path,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            start_new_session=True,
        ) as process:
            try:
                wait_for(lambda: names <= list_started(process.pid))
                return processes.has_written_to_file(process.pid, HOUR)
            finally:
                os.killpg(process.pid, signal.SIGKILL)

    return is_writing


@pytest.mark.parametrize("shell", ["sh", "bash"])
@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("monitor >gpu.log & train", False),
        ("(monitor; true) >gpu.log 2>&1 & train | stamp", False),
        ("monitor | stamp >gpu.log & train", False),
        ("monitor >gpu.log & exec train", False),
        ("nvidia-smi >gpu.log & train & wait", False),
        ("monitor >gpu.log & train >log", True),
        ("train >log & wait", True),
        ("train >log & monitor & wait", True),
        ("train >log & (monitor; true) & wait", True),
        ("train >log & tail", True),
        ("train >log & tail | stamp", True),
        ("train >log & monitor >/dev/null", True),
        ("train >log &\n/usr/bin/env --default-signal monitor &\nwait", True),
        ("train | stamp >log", True),
        ("train 2>log | stamp", True),
        ("nvidia-smi >gpu.log", True),
    ],
)
def test_only_the_file_of_the_main_program_counts(is_writing, shell, script, expected):
    assert is_writing(shell, script) is expected


def test_a_loop_that_polls_is_not_the_main_program(is_writing):
    assert is_writing("sh", "train >log & while true; do monitor; done", age=0)


def test_a_program_that_copies_the_output_of_the_script_counts(is_writing):
    assert is_writing("bash", "exec > >(stamp >log); train")

"""Small programs with the client library that tests run as processes."""

import os
import subprocess
import sys
import textwrap
from pathlib import Path

ROOT = Path(__file__).parents[2]
PATIENT = Path(__file__).parent / "patient"
SEALED = Path(__file__).parent / "sealed"
SECONDS = 120  # seconds until the test ends a program that hangs
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}


def environment(folder: Path, **variables: str) -> dict[str, str]:
    """The environment of a test program, with its socket and its spool in `folder`."""
    kept = {name: os.environ[name] for name in ("PATH", "LANG") if name in os.environ}
    places = {
        "AGGREGATOR_SOCKET": str(folder / "ingest.sock"),
        "AGGREGATOR_SPOOL": str(folder / "spool"),
    }
    return {**kept, "PYTHONPATH": str(ROOT), "HOME": str(folder / "home"), **places, **variables}


def start(
    folder: Path,
    code: str,
    *options: str,
    patient: bool = True,
    launch=subprocess.Popen,
    **variables: str,
) -> subprocess.Popen[str]:
    """Start the program `code`. `patient`: at its end it waits longer for the node, because the machine may be busy."""
    script = folder / "program.py"
    script.write_text(textwrap.dedent(code))
    found = {"PYTHONPATH": f"{PATIENT}:{ROOT}"} if patient else {}
    command = [sys.executable, *options, str(script)]
    return launch(command, env=environment(folder, **found, **variables), **PIPES)


def run(folder: Path, code: str, *options: str, **settings) -> subprocess.CompletedProcess[str]:
    """Run the program `code` until its end. The arguments are the same as for `start`."""
    with start(folder, code, *options, **settings) as process:
        return finish(process)


def finish(process: subprocess.Popen[str], given: str = "") -> subprocess.CompletedProcess[str]:
    try:
        out, err = process.communicate(given, timeout=SECONDS)
    except subprocess.TimeoutExpired:
        process.kill()
        raise
    return subprocess.CompletedProcess(process.args, process.returncode, out, err)

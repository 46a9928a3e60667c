"""The files in `data` have one line for each raw input. The inputs come from our tests, and most are model-written.

kind      the form of the input, which decides on its entrances (see `entrances.py`)
from      the test that had the input
release   the commit whose code gave the names
names     for each entrance, the signatures and groups. They never change
renamed   only if the error was grouped wrongly: `kind` as the changelog calls it, `reason`, and today's `names`
"""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.integration.programs import ROOT, environment
from tests.short_paths import find_short_parent

DATA = Path(__file__).with_name("data")
KINDS = ("output", "trace", "sentry", "otlp", "ci", "program")


def read_lines(path):
    return [json.loads(line) for line in path.read_bytes().splitlines()] if path.exists() else []


def load(kind):
    return read_lines(DATA / f"{kind}.jsonl")


def save(kind, entries):
    (DATA / f"{kind}.jsonl").write_text("".join(json.dumps(each) + "\n" for each in entries))


def expected_names(entry):
    return entry.get("renamed", entry)["names"]


def find_names(entries, checkout=ROOT):
    """The names that the code in `checkout` gives to each input."""
    with tempfile.TemporaryDirectory(dir=find_short_parent()) as name:
        folder = Path(name)
        (folder / "inputs").write_text(json.dumps(entries))
        subprocess.run(
            [sys.executable, Path(__file__).with_name("entrances.py"), "inputs", "results"],
            env=environment(folder, PYTHONPATH=str(checkout), LANG="C.UTF-8"),
            cwd=folder,
            stdin=subprocess.DEVNULL,
            check=True,
        )
        return json.loads((folder / "results").read_text())

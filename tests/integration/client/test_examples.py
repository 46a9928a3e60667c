"""The examples for other languages report errors. `make slow` runs those that need a compiler of their language."""

import os
import shutil
import subprocess
from pathlib import Path

import msgspec
import pytest

from aggregator.records.record import decode
from aggregator.signature import sign
from tests.fleet import javascript
from tests.integration.fake_node import FakeNode

EXAMPLES = Path(__file__).parents[3] / "configs" / "examples"
LINES = 30
QUOTED = 'a \\"key\\" of\\t\\u0001 \\\\ shop\\nis gone'

JAVA = f"""
public class Main {{
    static void load() {{ throw new IllegalStateException("{QUOTED}"); }}
    public static void main(String[] arguments) {{ Report.install("shop"); load(); }}
}}
"""
GO = f"""package main
func load() {{ panic("{QUOTED}") }}
func main() {{ defer reportPanic("shop"); load() }}
"""
RUST = f"""mod report;
fn load() {{ panic!("{QUOTED.replace("u0001", "u{1}")}") }}
fn main() {{ report::install("shop"); load() }}
"""
JAVASCRIPT = f"""import "./report.mjs";
function load() {{ throw new TypeError("{QUOTED}"); }}
load();
"""


def report(folder: Path, *commands: str) -> str:
    """Run `commands` in a copy of the examples. Returns the title of the error that the last one reports."""
    shutil.copytree(EXAMPLES, folder, dirs_exist_ok=True)
    with FakeNode(folder / "ingest.sock") as node:
        for command in commands:
            variables = {
                **os.environ,
                "AGGREGATOR_SOCKET": str(folder / "ingest.sock"),
                "GO111MODULE": "off",
            }
            subprocess.run(command.split(), cwd=folder, env=variables, check=command != commands[-1])
        (record,) = node.wait_records(1)
    read = decode(msgspec.json.encode(record), json=True)
    assert read.service == "shop"
    assert "\n" in read.message
    assert '"key"' in read.message
    return sign(read).title


def need(program: str) -> None:
    if not shutil.which(program):
        pytest.skip(f"{program} is not installed")


def test_examples_are_short():
    for path in EXAMPLES.iterdir():
        assert len(path.read_text().splitlines()) < LINES, path


@pytest.mark.long
def test_javascript(tmp_path: Path):
    (tmp_path / "main.mjs").write_text(JAVASCRIPT)
    assert (
        report(tmp_path, f"{javascript.commands()[0][0]} main.mjs")
        == 'TypeError: a "key" of \\ shop is gone in main.load'
    )


@pytest.mark.slow
def test_java(tmp_path: Path):
    need("javac")
    (tmp_path / "Main.java").write_text(JAVA)
    title = report(tmp_path, "javac Main.java Report.java", "java Main")
    assert title == 'IllegalStateException: a "key" of \\ shop is gone in Main.load'


@pytest.mark.slow
def test_go(tmp_path: Path):
    need("go")
    (tmp_path / "main.go").write_text(GO)
    assert (
        report(tmp_path, "go build -o main main.go report.go", "./main")
        == 'panic: a "key" of \\ shop is gone in main.load'
    )


@pytest.mark.slow
def test_rust(tmp_path: Path):
    need("rustc")
    (tmp_path / "main.rs").write_text(RUST)
    assert (
        report(tmp_path, "rustc main.rs", "./main") == 'panic: a "key" of \\ shop is gone in main.load'
    )

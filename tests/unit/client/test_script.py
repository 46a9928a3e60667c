"""`exec` finds the script of a command, and the words of its code."""

import os

import pytest

from aggregator.client.authors.wording import list_source_words
from aggregator.reporters.exec.child import SCRIPT_BYTES, read_script

TEXT = "#!/bin/sh\necho barley\n"


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", f"{tmp_path}/missing:{tmp_path}/bin")
    (tmp_path / "bin").mkdir()
    programs = {"bin/mill": TEXT, "bin/python3": "#!/bin/sh\nshim", "binary": "ELF oats", "-c": TEXT}
    for name, text in programs.items():
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    os.mkfifo("pipe")


@pytest.mark.parametrize(
    "command",
    [
        "mill",
        "bin/mill binary",
        "/bin/bash bin/mill",
        "python3 bin/mill",
        "timeout 60 mill",
        "bash -eu bin/mill",
    ],
)
def test_script_is_the_command_or_the_first_argument_of_an_interpreter(command):
    assert read_script(command.split())[0] == TEXT


@pytest.mark.parametrize(
    "command",
    [
        "./binary bin/mill",
        "cat bin/mill",
        "sh",
        "sh -c",
        "sh pipe",
        "./pipe",
        "sh bin",
        "sh gone",
        "perl -e bin/mill",
    ],
)
def test_other_commands_have_no_script(command):
    assert read_script(command.split())[0] == ""


def test_only_the_beginning_of_a_long_script_is_read(tmp_path):
    (tmp_path / "long").write_bytes(b"\xff" + b"a" * SCRIPT_BYTES)
    assert len(read_script(["sh", "long"])[0]) == SCRIPT_BYTES


@pytest.mark.parametrize(
    ("interpreter", "source"),
    [
        ("bash", "# Ada\nls $# /srv/* --barley // oats # Ada"),
        ("python3", '"""For\nAda."""\nbarley // oats'),
        ("#!/usr/bin/env node", "/* For\nAda */ get('https://barley', 'logs/*'); // Ada\n--oats"),
        ("php8.4", "# Ada\nbarley(); // Ada\noats();"),
        ("lua5.4", "--[[ For\nAda ]] barley() -- Ada\noats()"),
        ("ruby", "barley\n=begin\nAda\n=end\noats"),
    ],
)
def test_comments_are_no_code(interpreter, source):
    assert list_source_words(source, interpreter) & {"Ada", "barley", "oats"} == {"barley", "oats"}

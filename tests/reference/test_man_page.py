"""The generated man page, as the real `man` shows it."""

import os
import shutil
import subprocess
import sys

import pytest

from tests.docs.commands import ROOT
from tools.commands import list_commands


@pytest.mark.long
@pytest.mark.skipif(not (shutil.which("man") and shutil.which("groff")), reason="needs man and groff")
def test_man_shows_every_text_within_80_columns_and_without_warnings():
    page = subprocess.check_output(
        [sys.executable, "-m", "tools.man_page", "/docs"], cwd=ROOT, text=True
    )
    environment = {"PATH": os.environ["PATH"], "MANWIDTH": "80", "LC_ALL": "C.UTF-8"}
    shown = subprocess.run(
        ["man", "--warnings", "-l", "-"], input=page, env=environment, capture_output=True, text=True
    )
    assert (shown.returncode, shown.stderr) == (0, "")
    assert max(map(len, shown.stdout.splitlines())) <= 80
    letters = "".join(shown.stdout.split())
    for command in list_commands():
        for text in (
            command.usage,
            *command.paragraphs,
            *command.arguments,
            *command.arguments.values(),
        ):
            assert "".join(text.replace("`", "").split()) in letters

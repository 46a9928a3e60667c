"""The generated pages omit nothing that a release offers, and are the same on every machine."""

import os
import re
import subprocess
import sys

import pytest

from node.config import SETTINGS
from tests.reference import FOLDER, write_pages
from tests.surface.record import list_surface


def read_sections(name):
    text = write_pages()[FOLDER / name]
    return dict(part.split("\n", 1) for part in text.split("\n## ")[1:])


@pytest.mark.long
def test_every_command_has_a_heading_and_every_option_has_a_description():
    sections = read_sections("commands.md")
    common = sections["aggregator"] = sections["Common options"]
    for subcommand in ("", " check", " clear"):
        sections[f"aggregator peers{subcommand}"] = sections[f"aggregator machines{subcommand}"]
    follow = subprocess.check_output([sys.executable, "-m", "aggregator", "follow", "-h"], text=True)
    entries = {f"command aggregator follow {each}" for each in re.findall(r"(?m)^  (-[\w-]+)", follow)}
    entries |= {each for each in list_surface() if each.startswith("command ")}
    assert len(entries) > 300
    for entry in entries:
        name, option = re.match(r"command (\w+(?: [a-z][\w-]*)*)(?: (-[\w-]+))?", entry).groups()
        described = re.findall(r"(?m)^\| `(-.*?)` \| \S.* \|$", sections[name] + common)
        assert not option or option in re.split(r"[ ,]+", " ".join(described)), entry


@pytest.mark.long
def test_every_setting_has_a_row_and_follows_the_rule_for_variables():
    sections = read_sections("settings.md")
    for key, setting in SETTINGS.items():
        assert (f"\n| `{key}` | " in sections[setting.section]) != setting.for_tests, key
        assert setting.variable == "AGGREGATOR_" + key.replace(".", "_").upper()
    assert re.search(r"`bundle.threshold` \| `3` \|.*\| yes \| no \|", sections["bundle"])
    assert re.search(r"`bundle.lookback` \| `\"24h\"` \|.*\| no \| yes \|", sections["bundle"])


@pytest.mark.long
def test_pages_do_not_depend_on_the_terminal_or_the_account(tmp_path):
    other = {"COLUMNS": "30", "FORCE_COLOR": "1", "HOME": str(tmp_path), "USER": "kim", "LC_ALL": "C"}
    other["AGGREGATOR_BUNDLE_THRESHOLD"] = "9"
    code = "from tests.reference import write_pages; print(ascii(list(write_pages().values())))"
    printed = subprocess.check_output(
        [sys.executable, "-c", code], cwd=FOLDER.parents[1], env=os.environ | other, text=True
    )
    assert printed.strip() == ascii(list(write_pages().values()))

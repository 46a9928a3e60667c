"""Adds inputs to the fixture of names, or notes why their names have changed."""

import argparse
import json
import re
import socket
import subprocess
import sys
from pathlib import Path

from tests.names.fixture import KINDS, ROOT, expected_names, find_names, load, read_lines, save
from tests.short_paths import find_short_parent

INPUT_CHARS = 20_000  # longer inputs test limits, and nobody could review them
PER_TEST = 60  # a test with more inputs makes them in a loop
NOTES = ("from", "release", "names", "renamed")


def without_machine(entry):
    text = re.sub(rf"{re.escape(find_short_parent())}/pytest-\w+/\w+", "/srv/work", json.dumps(entry))
    for own, neutral in (
        (sys.prefix, "/srv/venv"),
        (sys.base_prefix, "/opt/python"),
        (ROOT, "/srv/app"),
    ):
        text = text.replace(f"{own}/", f"{neutral}/")
    return json.loads(text.replace(f'"{socket.gethostname()}"', '"web-1"'))


def input_of(entry):
    return json.dumps({name: entry[name] for name in sorted(entry) if name not in NOTES})


def choose_new(entries, known):
    seen, by_test = set(map(input_of, known)), {}
    for entry in entries:
        if len(input_of(entry)) > INPUT_CHARS:
            continue
        neutral = without_machine(entry)
        if input_of(neutral) not in seen:
            seen.add(input_of(neutral))
            by_test.setdefault(neutral["from"], []).append(neutral)
    for found in by_test.values():
        count = min(len(found), PER_TEST)
        yield from (found[number * len(found) // count] for number in range(count))


def add(inputs, checkout):
    release = subprocess.check_output(["git", "-C", checkout, "rev-parse", "HEAD"], text=True)[:8]
    entries = read_lines(inputs)
    for kind in KINDS:
        known = load(kind)
        new = list(choose_new([each for each in entries if each["kind"] == kind], known))
        if not new:
            continue
        named = [
            {"from": entry["from"], "release": release, "names": names, **entry}
            for entry, names in zip(new, find_names(new, checkout.absolute()), strict=True)
            if any(names.values())
        ]
        save(kind, known + named)
        print(f"{kind}: added {len(named)} of {len(new)} new inputs; the others report no error")


def rename(kind, reason, lines):
    for file in KINDS:
        entries = load(file)
        chosen = [each for number, each in enumerate(entries, 1) if f"{file}.jsonl:{number}" in lines]
        for entry, names in zip(chosen, find_names(chosen) if chosen else [], strict=True):
            if names != expected_names(entry):
                entry["renamed"] = {"kind": kind, "reason": reason, "names": names}
                print(f"renamed an input of {entry['from']}")
        if chosen:
            save(file, entries)


def main():
    parser = argparse.ArgumentParser("python -m tests.names", description=__doc__)
    commands = parser.add_subparsers(required=True)
    command = commands.add_parser("add")
    command.add_argument("inputs", type=Path, help="the file that --harvest wrote")
    command.add_argument("checkout", type=Path, help="of the last release")
    command.set_defaults(run=add)
    command = commands.add_parser("rename")
    command.add_argument("kind", help="of errors, in the words of the changelog")
    command.add_argument("reason", help="why they were grouped wrongly")
    command.add_argument("lines", nargs="+", help="as the test names them, such as output.jsonl:7")
    command.set_defaults(run=rename)
    options = vars(parser.parse_args())
    options.pop("run")(**options)


if __name__ == "__main__":
    main()

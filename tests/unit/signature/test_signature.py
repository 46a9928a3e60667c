"""Which errors have the same signature. Each pair of records in `pairs.jsonl` states whether both are one error."""

import itertools
import json
import re
from pathlib import Path
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame, decode, encode
from aggregator.redact import redact_text
from aggregator.signature import explain, sign
from tests.unit.strategies import hostile

DATA = Path(__file__).parents[1] / "data"
PAIRS = [json.loads(line) for line in (DATA / "pairs.jsonl").read_text().splitlines()]


def record(data: dict[str, Any]) -> ErrorRecord:
    return msgspec.convert(data, ErrorRecord).check()


def error(message: str = "order 17 has no owner", kind: str = "ValueError", **more: Any) -> ErrorRecord:
    frames = more.pop(
        "frames", [Frame("main", "shop.cli", "/srv/shop/cli.py", 3), Frame("load", "shop.orders", "", 7)]
    )
    return ErrorRecord(message=message, exceptions=[ExceptionInfo(kind, frames=frames)], **more)


@pytest.mark.long
def test_records_have_the_same_signature_if_they_are_one_error(capsys: pytest.CaptureFixture[str]):
    splits: list[str] = []
    merges: list[str] = []
    for pair in PAIRS:
        same = sign(record(pair["a"])).name == sign(record(pair["b"])).name
        if same != pair["meet"]:
            what = f"{pair['kind']}: {pair['a']['message']!r}, {pair['b']['message']!r}"
            (splits if pair["meet"] else merges).append(what)
    meet = sum(pair["meet"] for pair in PAIRS)
    with capsys.disabled():
        print(
            f"\nfalsely split: {len(splits)} of {meet}; falsely merged: {len(merges)} of {len(PAIRS) - meet}"
        )
    assert not splits
    assert not merges
    assert len(PAIRS) >= 140


@pytest.mark.long
def test_signatures_and_titles_have_the_documented_format():
    for pair in PAIRS:
        for signed in (sign(record(pair["a"])), sign(record(pair["b"]))):
            assert re.fullmatch(r"s1-[0-9a-f]{32}", signed.name)
            assert re.fullmatch(r"[sm]1-[0-9a-f]{32}", signed.group)
            assert re.fullmatch(r"([0-9a-f]{16})?", signed.related_key)
            assert 0 < len(signed.title.encode()) <= 120
            assert "\n" not in signed.title


@pytest.mark.long
def test_equal_errors_have_the_same_group_key_and_place():
    for pair in PAIRS:
        if pair["meet"] and "fingerprint" not in pair["a"]:
            a, b = sign(record(pair["a"])), sign(record(pair["b"]))
            assert (a.group, a.related_key, a.where) == (b.group, b.related_key, b.where), pair["kind"]


@pytest.mark.long
def test_signatures_of_known_records_never_change():
    """If a signature changes, every fleet files its known errors again. So do not update the file after a release."""
    names = (DATA / "names.txt").read_text().splitlines()
    signed = [sign(record(pair[side])) for pair in PAIRS for side in "ab"]
    assert [f"{each.name} {each.group}" for each in signed] == names


def test_values_in_errors_of_databases_do_not_count():
    texts = (
        "unique constraint\nDETAIL:  Key (name)=({}) already exists.\n",
        "not-null constraint\nDETAIL:  Failing row contains (1, {}, null).\n\n[SQL: INSERT INTO users VALUES (?)]",
        "gone\n[SQL: SELECT 1 WHERE name = ?]\n[parameters: ({},)]\n(Background on this error at: https://sqlalche.me/e)",
    )
    for text in texts:
        assert (
            len({sign(error(text.format(value))).name for value in ("alice", "Bob (admin)", "17")}) == 1
        )
    names = {
        sign(error(f"gone [SQL: SELECT 1 WHERE id IN ({items})]")).name
        for items in ("%(a_1)s", "%(a_1)s, %(a_2)s")
    }
    assert len(names) == 1


def test_decoded_record_has_the_same_signature():
    assert sign(decode(encode(error()))) == sign(error())


def test_redacted_record_has_the_same_signature():
    raw = "login of bob failed: password=" + "hunter" + "2, retry"
    assert sign(error(raw)) == sign(error(redact_text(raw)))
    assert "hunter" not in sign(error(raw)).title


def test_errors_in_the_same_place_share_a_key():
    assert sign(error("a b")).related_key == sign(error("c d")).related_key
    assert sign(error("a b")).name != sign(error("c d")).name
    assert sign(error(kind="TypeError")).related_key != sign(error()).related_key


# Groups.

MISSING = [
    ("ModuleNotFoundError", "No module named 'yaml'", "module yaml"),
    ("ModuleNotFoundError", "No module named 'yaml.cyaml'; 'yaml' is not a package", "module yaml"),
    ("ImportError", "No module named yaml", "module yaml"),
    ("Error", "/usr/bin/python3: No module named yaml", "module yaml"),
    (
        "Error",
        "Traceback (most recent call last):\n  x\nModuleNotFoundError: No module named 'yaml'",
        "module yaml",
    ),
    ("Error", "Cannot find module 'express'", "module express"),
    ("Error", "Cannot find package '@scope/thing' imported from /x", "module @scope/thing"),
    ("Error", "bash: line 1: ffmpeg: command not found", "command ffmpeg"),
    ("Error", "/bin/sh: 1: ffmpeg: not found", "command ffmpeg"),
    ("Error", "zsh: command not found: ffmpeg", "command ffmpeg"),
    ("Error", "command not found: ffmpeg", "command ffmpeg"),
    ("Error", "make: ffmpeg: Command not found", "command ffmpeg"),
    ("Error", "/usr/bin/env: 'ffmpeg': No such file or directory", "command ffmpeg"),
    ("Error", "'ffmpeg' is not recognized as an internal or external command", "command ffmpeg"),
    ("Error", 'exec: "ffmpeg": executable file not found in $PATH', "command ffmpeg"),
    ("GitCommandNotFound", "Cmd('git') not found due to: x", "command git"),
]
PRESENT = [
    ("ValueError", "order 17 not found"),
    ("KeyError", "'id'"),
    ("ValueError", "user: not found in table"),
    ("FileNotFoundError", "[Errno 2] No such file or directory: 'ffmpeg'"),
    ("ImportError", "cannot import name 'x' from 'yaml'"),
    ("Error", "Cannot find module './local'"),
    ("HTTPError", "404 Client Error: Not Found for url: https://example.org/"),
]


def test_errors_about_the_same_missing_thing_share_a_group():
    for kind, message, what in MISSING:
        here = error(message, kind)
        there = error(message, kind, frames=[Frame("other", "elsewhere")])
        assert sign(here).group == sign(there).group
        assert sign(here).group.startswith("m1-")
        assert sign(here).name != sign(there).name
        assert ("missing", what) in explain(here).steps


def test_any_other_error_has_its_own_group():
    for kind, message in PRESENT:
        signed = sign(error(message, kind))
        assert signed.group == signed.name


def test_each_missing_thing_has_one_group():
    groups = {
        what: {sign(error(m, k)).group for k, m, w in MISSING if w == what} for _, _, what in MISSING
    }
    assert all(len(found) == 1 for found in groups.values())
    assert len({group for found in groups.values() for group in found}) == len(groups)
    assert sign(error("No module named 'git'", "ImportError")).group not in groups["command git"]


def test_a_program_that_cannot_be_started_is_a_missing_command():
    frames = [
        Frame("run", "shop.video"),
        Frame("_execute_child", "subprocess", "/usr/lib/python3.11/subprocess.py"),
    ]
    started = error("[Errno 2] No such file or directory: 'ffmpeg'", "FileNotFoundError", frames=frames)
    assert sign(started).group == sign(error("sh: ffmpeg: command not found")).group
    other = error(
        "[Errno 2] No such file or directory: '/no/such/dir'", "FileNotFoundError", frames=frames
    )
    assert not sign(other).group.startswith("m1-")


def test_cause_decides_about_the_group_but_context_does_not():
    def chained(link: str) -> ErrorRecord:
        chain = [
            ExceptionInfo("SetupError"),
            msgspec.convert({"type": "ModuleNotFoundError", "link": link}, ExceptionInfo),
        ]
        return ErrorRecord(
            message="install the extra", exceptions=chain, messages=["No module named 'yaml'"]
        )

    assert sign(chained("cause")).group.startswith("m1-")
    assert not sign(chained("context")).group.startswith("m1-")


def test_error_with_a_fingerprint_has_its_own_group():
    signed = sign(error("No module named 'yaml'", "ModuleNotFoundError", fingerprint=["mine"]))
    assert signed.group == signed.name


def test_empty_parts_of_a_fingerprint_do_not_count():
    for parts in ([""], [" "], ["{{ default }}", ""]):
        not_empty = [part for part in parts if part.strip()]
        assert sign(error(fingerprint=parts)) == sign(error(fingerprint=not_empty))


def test_the_default_can_be_written_without_spaces():
    assert sign(error(fingerprint=["{{default}}", "x"])) == sign(
        error(fingerprint=["{{ default }}", "x"])
    )
    assert sign(error(fingerprint=["default"])) != sign(error(fingerprint=["{{ default }}"]))


def test_explain_shows_every_step():
    frames = [
        Frame("_run", "runpy", "/usr/lib/python3.11/runpy.py"),
        Frame("main", "shop.cli", "/srv/shop/cli.py", 3),
        Frame("get", "requests.api", "/v/lib/python3.11/site-packages/requests/api.py"),
    ]
    explained = explain(error("order 17 of 'bob' is gone", frames=frames))
    steps = [f"{name}: {text}" for name, text in explained.steps]
    assert "type: ValueError" in steps
    assert "frame: runpy._run: interpreter code; program frames take precedence" in steps
    assert "frame: shop.cli.main: counts" in steps
    assert "frame: requests.api.get: library code; program frames take precedence" in steps
    assert "message: order 17 of 'bob' is gone" in steps
    assert "value: number: 17 -> <n>" in steps
    assert "value: quoted: 'bob' -> <q>" in steps
    assert "template: order <n> of <q> is gone" in steps
    assert "hashed: frame: shop.cli main" in steps
    assert f"name: {explained.signed.name}" in steps
    assert explained.signed == sign(error("order 17 of 'bob' is gone", frames=frames))


@pytest.mark.long
@given(hostile, hostile, hostile, hostile)
def test_any_record_has_a_signature_and_an_explanation(
    message: str, kind: str, function: str, file: str
):
    data = ErrorRecord(
        message=message,
        type=kind or "x",
        exceptions=[
            ExceptionInfo(
                kind, function, frames=[Frame(function, "", file), Frame(file, function, message)]
            )
        ],
        fingerprint=[function, file],
    )
    signed = sign(data)
    assert explain(data).signed == signed
    assert 0 < len(signed.title.encode()) <= 120
    assert len(signed.title.splitlines()) == 1
    signed.title.encode()


@pytest.mark.long
@given(st.lists(st.sampled_from("abcde"), min_size=1, max_size=30))
def test_place_of_a_recursive_error_is_where_it_was_raised(path: list[str]):
    signed = sign(error(frames=[Frame(name, "m", "/srv/m.py") for name in path]))
    assert signed.where == f"m.{path[-1]}"
    twice = [name for name, _ in itertools.groupby(path)]
    assert sign(error(frames=[Frame(name, "m", "/srv/m.py") for name in twice])).name == signed.name


def test_an_error_without_a_place_has_no_related_key():
    assert len(sign(error()).related_key) == 16
    assert sign(ErrorRecord(message="disk full", type="DiskError")).related_key == ""


def test_stack_overflow_of_python_3_14_is_the_recursion_error_of_older_versions() -> None:
    starts = ("maximum recursion depth exceeded", "Stack overflow (used 8148 kB)")
    old, new = (ErrorRecord(type="RecursionError", message=f"{each} in comparison") for each in starts)
    assert sign(old).name == sign(new).name

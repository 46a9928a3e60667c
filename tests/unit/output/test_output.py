"""The reader finds the stack trace or the reason in what a command printed."""

import json
import random
import re
from pathlib import Path

import pytest

from aggregator.output import stream
from aggregator.output.failure import read_failure, read_mixed
from aggregator.output.lines import LINE_BYTES, TAIL_BYTES, LineSplitter, Tail
from aggregator.output.log_line import read_log_line
from aggregator.output.stream import LogReader
from aggregator.records.record import parse_traceback
from aggregator.reporters.ending import name_job

DATA = Path(__file__).parents[1] / "data"
TRACES = re.split("^####.*\n####.*\n", (DATA / "tracebacks.txt").read_text(), flags=re.MULTILINE)[1:]


def python(last="KeyError: 'rye'", function="weigh"):
    return [
        "Traceback (most recent call last):",
        f'  File "/srv/mill.py", line 4, in {function}',
        "    go()",
        last,
    ]


def raised(lines):
    found = read_failure(lines).trace.raised
    return found.type, found.message


def follow(lines):
    reader = LogReader()
    return reader.feed(lines) + reader.flush()


@pytest.mark.long
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_lines_are_the_same_in_each_encoding_and_in_any_pieces(encoding):
    data = "\x1b[1mMühle\x1b[0m\r\n 10%\r 20%\rzu groß".encode(encoding)
    splitter, tail = LineSplitter(), Tail()
    lines = [line for byte in data for line in splitter.feed(bytes([byte]))]
    assert lines + splitter.close() == ["Mühle", "zu groß"]
    tail.feed(("ab\n" * TAIL_BYTES + "Mühle").encode(encoding))
    assert set(tail.lines()) == {"ab", "Mühle"}


def test_invalid_bytes_of_an_output_are_replaced():
    splitter = LineSplitter()
    assert splitter.feed(b"Gr\xf6\xdfe\nM\xc3\xbchle \xff\nend \xc3") == [
        "Gr\ufffd\ufffde",
        "Mühle \ufffd",
    ]
    assert splitter.close() == ["end \ufffd"]


@pytest.mark.parametrize(("data", "line"), [(b"\n", ""), (b"\xff", "\ufffd"), (b"x", "x")])
def test_output_that_is_shorter_than_a_byte_order_mark_is_kept(data, line):
    splitter = LineSplitter()
    assert splitter.feed(data) + splitter.close() == [line]


def test_a_line_without_end_is_cut():
    splitter = LineSplitter()
    assert not any(splitter.feed(b"x" * LINE_BYTES) for _ in range(9))
    assert splitter.feed(b"\nnext\n") == ["x" * LINE_BYTES, "next"]


@pytest.mark.long
@pytest.mark.parametrize(
    "prefix",
    [
        "[rank7]: ",
        " 3: ",
        "[1,2]<stderr>:",
        "mill-1  | ",
        "(Actor pid=9) ",
        "gpu-a: ",
        "Mar  3 10:00:{:02} vm mill[7]: ",
    ],
)
def test_a_prefix_changes_no_stack_trace(prefix):
    for text in TRACES:
        lines = [prefix.format(number) + line for number, line in enumerate(text.splitlines())]
        assert parse_traceback("\n".join(lines)) == parse_traceback(text), text


def test_the_process_that_failed_first_counts_and_not_its_peers_or_launcher():
    peer = python("RuntimeError: Connection closed by peer", "reduce")
    mixed = [
        line for a, b in zip(peer, python(), strict=True) for line in (f"[rank0]: {a}", f"[rank1]: {b}")
    ]
    stopping = ["W0101 10:00:00.1 7 api.py:9] Sending process 8 closing signal SIGTERM"] * 15
    launcher = [
        *python("errors.ChildFailedError: "),
        "=====",
        "fit.py FAILED",
        "  exitcode  : 3 (pid: 8)",
    ]
    for workers in (mixed, python(), python() + peer):
        assert raised(workers + stopping + launcher) == ("KeyError", "'rye'")
    assert raised(launcher) == ("ChildFailedError", "fit.py failed with status 3")


@pytest.mark.parametrize("name", ["rich", "loguru"])
def test_a_pretty_traceback_reads_like_the_plain_one(name):
    pretty, plain = ((DATA / f"pretty/{each}.txt").read_text() for each in (name, "plain"))
    assert raised(pretty.splitlines()) == raised(plain.splitlines())
    frames = parse_traceback(pretty).exceptions[0].frames
    assert [(each.function, each.line) for each in frames] == [
        ("<module>", 13),
        ("main", 7),
        ("weigh", 4),
    ]
    assert frames[1].source == 'weigh("rye".upper())'
    assert "RYE" not in str(read_failure(pretty.splitlines()).trace.lines)


def test_noise_of_a_python_that_shuts_down_is_passed_over():
    ignored = ["Exception ignored in: <function Pool.__del__ at 0x7f>", *python("OSError: closed")]
    pending = ["Task was destroyed but it is pending!", "task: <Task pending name='Task-2'>"]
    for noise in (ignored * 3, pending * 20, ["Deploy failed, rolling back"]):
        assert raised(python("ValueError: damp") + noise) == ("ValueError", "damp")
    assert read_failure(["no sacks left", *ignored])[:2] == ("no sacks left", None)


@pytest.mark.long
@pytest.mark.parametrize(
    "message", ["one\n\ntwo", "one\n", "one\n\nERROR: two\n", "one" + "\nmore" * 40]
)
def test_a_message_of_java_or_javascript_may_have_empty_lines(message):
    java = f'Exception in thread "main" mill.Jam: {message}\n\tat mill.A.run(A.java:3)'
    node = f"/srv/a.js:1\nthrow x\n^\n\nJam: {message}\n    at run (/srv/a.js:1:2)"
    for text in (java, node):
        assert raised(text.split("\n")) == ("Jam", message.strip())


def test_a_very_long_stack_keeps_its_type():
    text = "java.lang.StackOverflowError\n" + f"\tat mill.{'Long' * 30}.run(A.java:3)\n" * 1024
    assert parse_traceback(text).exceptions[0].type == "StackOverflowError"


PASSED_OVER = (
    *("Backup failed!", "*** BUILD FAILED ***", "ERROR: deploy.sh failed at line 12", "Aborting."),
    *(
        "Something went wrong, see /var/log/x.log",
        "[mill] Job failed with exit code 2",
        "Exiting due to errors",
    ),
    *(
        "error Command failed with exit code 1.",
        "Error on line 7",
        "Import aborted, rolling back",
        "Done.",
    ),
    *(
        "Mon Mar  3 10:00:00 UTC 2026: job failed",
        "Syncing bucket east",
        "[3/9] rye",
        "reading errors.log",
    ),
    *(
        "2026/03/03 10:00:00 processing oats",
        "copied 3 files, 0 errors",
        'level=info msg="bye"',
        "#0 {main}",
    ),
)


@pytest.mark.long
@pytest.mark.parametrize(
    "reason", ["mv: cannot move 'a'", "the licence is gone", "billing has no owner"]
)
def test_closing_words_and_progress_are_passed_over(reason):
    assert [last for last in PASSED_OVER if read_failure([reason, last]).reason != reason] == []


def test_any_other_last_line_is_the_reason():
    for last in (
        "upload failed",
        "Backup failed: no tape",
        "nothing to grind",
        "loading rye failed",
        "Job failed",
    ):
        assert read_failure(["checking rye", last]).reason == last
    assert read_failure(["checking rye"]).reason == ""
    thrown = ["/a.js:1", "if (failed) throw x", "^", "{", "  why: 'jam'", "}", "", "Node.js v22.1.0"]
    assert read_failure(thrown).reason == "{ why: 'jam' }"


def test_only_failure_messages_are_taken_from_standard_output():
    rows = ["Ann Miller", "7,ann,payment failed", "8\tERROR\tann", '{"name": "ann", "note": "failed"}']
    assert read_failure([], rows) == ("", None, [])
    for failure in (read_failure([], [*rows, "ERROR: jam"]), read_mixed([*rows, "ERROR: jam"])):
        assert failure == ("jam", None, ["ERROR: jam"])
    assert read_failure([], [*rows, *python(), *rows]).logs == python()
    assert read_failure(["mv: cannot move"], ["ERROR: jam"]).reason == "mv: cannot move"
    go = ["--- FAIL: TestWeigh (0.00s)", "    a_test.go:9: too light", "FAIL"]
    assert read_failure([], go).reason == "TestWeigh: too light"


def test_levels_of_common_loggers_are_read():
    errors = (
        *("ERROR:jam", "[error] jam", "2026-03-03 10:00:00,123 - mill.app - ERROR - jam", "<3>jam"),
        *("10:00:00.123 [pool-1] ERROR jam", "E0303 10:00:00.123456   17 a.go:3] jam", "ERRO[0003] jam"),
        *("[2026-03-03 10:00:00] production.ERROR: jam", "2026/03/03 10:00:00 [crit] 7#7: *1 jam"),
        *("[2026-03-03 10:00:00,1: ERROR/Worker-2] jam", "[10:00:00 ERR] jam", "mill ERROR jam"),
        *(
            '{"level":50,"msg":"jam"}',
            '{"log":{"level":"ERROR"},"message":"jam"}',
            "ts=1 level=error msg=jam",
        ),
    )
    assert [line for line in errors if [each.message for each in follow([line])] != ["jam"]] == []
    others = (
        "INFO ERROR count is 0",
        "no error",
        "GET /error 200",
        'level=info msg="level=error"',
        "10:00:00 INFO error: no",
    )
    assert follow(others) == []
    assert read_log_line('level=error msg="a \\"b\\"" err=c n=1').message == 'a "b": c'


@pytest.mark.long
def test_a_log_gives_each_error_once_however_it_arrives(monkeypatch):
    monkeypatch.setattr(stream, "LINES", 200)
    chance = random.Random(1)
    kinds = [
        (["ERROR:mill:could not weigh", *python("ValueError: damp"), "next sack"], "damp"),
        (["Error: stuck", "    at run (/srv/a.js:1:2)"], "stuck"),
        ([json.dumps({"level": "error", "msg": "x", "exc_info": "\n".join(python())})], "'rye'"),
        (["ERROR jam", "INFO on"], "jam"),
    ]
    chosen = chance.choices(kinds, k=400)
    reader, found = LogReader(), []
    for line in (line for lines, _ in chosen for line in lines):
        found += reader.feed([line])
        if chance.random() < 0.02:
            found += reader.flush(reader.count - 6)
    found += reader.flush()
    messages = [each.trace.raised.message if each.trace else each.message for each in found]
    assert messages == [message for _, message in chosen]


def test_the_text_of_a_shell_is_named_after_its_job():
    names = {
        "cd /srv && . ./env.sh; KEY=a/b ./grind.sh --all 2>&1 | tee log": "grind.sh",
        "cd x\nexec timeout 60 ./grind.sh || ./alert.sh": "grind.sh",
        "$HOME/.venv/bin/python -u grind.py": "grind.py",
        "tar c /data | gzip": "tar",
        "echo Summer24; exit 1": "",
        "https://app:Summer24@db": "",
        "'unfinished": "",
    }
    assert {text: name_job(["sh", "-ec", text]) for text in names} == names

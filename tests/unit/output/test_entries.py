"""A log line, its following lines and its stack trace are one error, whatever stands between them."""

import json
from pathlib import Path

import pytest

from aggregator.output import supervisors
from aggregator.output.entries import remove_data
from aggregator.output.stream import LogReader
from aggregator.output.structured import remove_locals
from aggregator.reporters.job import read_outputs

JAVA = [
    "mill.JamException: stuck",
    "\tat mill.Stone.turn(Stone.java:3)",
    "\tat mill.Main.run(Main.java:9)",
]
CAUSE = ["Caused by: java.io.IOException: dry", "\tat mill.Wheel.spin(Wheel.java:5)", "\t... 1 more"]
NODE = ["TypeError: stuck", "    at turn (/srv/a.js:1:2)", "    at run (/srv/a.js:7:2)"]


def python(last="KeyError: 'rye'", *functions):
    frames = [
        (f'  File "/srv/mill.py", line 4, in {name}', "    go()") for name in functions or ["weigh"]
    ]
    return ["Traceback (most recent call last):", *(line for frame in frames for line in frame), last]


def follow(lines, **options):
    reader = LogReader(**options)
    return reader.feed(lines) + reader.flush()


def titles(lines, **options):
    return [each.trace.raised.type if each.trace else each.message for each in follow(lines, **options)]


def own(finding):
    return finding.logs[-finding.own :]


def postgres(process, text):
    return f"2026-03-03 10:00:00.120 CET [{process}] mill@grain {text}"


def gunicorn(process, text, level="ERROR"):
    return f"[2026-03-03 10:00:00 +0100] [{process}] [{level}] {text}"


CHAIN = [
    *python(),
    "",
    "During handling of the above exception, another exception occurred:",
    "",
    *python("OSError: x"),
]


@pytest.mark.parametrize("trace", [JAVA + CAUSE, NODE, CHAIN])
def test_a_line_of_another_thread_changes_no_error_wherever_it_stands(trace):
    lines = ["10:00:00.120 [pool-1] ERROR cannot grind", *trace]
    for place in range(1, len(lines)):
        mixed = [*lines[:place], "10:00:00.121 [pool-2] INFO next sack", *lines[place:]]
        assert [each.trace and each.trace.lines for each in follow(mixed)] == [trace], place


def test_an_error_of_another_thread_within_a_stack_trace_counts():
    for trace, name in ((JAVA, "JamException"), (python(), "KeyError")):
        assert titles([*trace[:-1], "10:00:00 ERROR jam", trace[-1]]) == [name, "jam"]


def test_an_earlier_error_does_not_announce_the_stack_trace_of_another_entry():
    for between in (
        "10:00:09 INFO next",
        "10:00:00 WARNING slow",
        "10:00:00 INFO it failed",
        "some text",
    ):
        assert titles(["10:00:00 ERROR jam", between, *python()]) == ["jam", "KeyError"]
    assert titles(["ERROR jam", "INFO next", *python()]) == ["jam", "KeyError"]
    assert (
        len(titles(["10:00:00 ERROR jam", "10:00:00 INFO next", *python("OSError: x", "<module>")])) == 2
    )


def test_a_line_and_its_stack_trace_are_one_error_across_outputs_and_prefixes():
    out, err = (f"2026-03-03T10:00:00Z {name} F " for name in ("stdout", "stderr"))
    assert titles([out + "ERROR jam", *(err + line for line in python())]) == ["KeyError"]
    assert titles(["mill | ERROR | jam", *python()]) == ["KeyError"]
    assert titles(["3: ERROR jam", "4: next", *(f"3: {line}" for line in python())]) == ["KeyError"]
    assert titles(["a-1 | ERROR jam", *(f"b-1 | {line}" for line in python())]) == ["jam", "KeyError"]


def test_a_stack_trace_under_a_debug_line_counts_only_if_it_was_not_caught():
    debug = "10:00:00 DEBUG no fast stone"
    for trace in (JAVA, NODE, python(), ["", *JAVA]):
        assert titles([debug, *trace]) == []
        assert len(titles(["10:00:00 WARN no fast stone", *trace])) == 1
    assert titles([f"{debug}: {NODE[0]}", *NODE[1:]]) == []
    for trace in (
        python("OSError: x", "<module>", "weigh"),
        ["Exception in thread Thread-1:", *python()],
        [f'Exception in thread "main" {JAVA[0]}', *JAVA[1:]],
        ["panic: dry", "", "goroutine 1 [running]:", "main.main()", "\t/srv/main.go:3 +0x1d"],
    ):
        assert len(titles([debug, *trace])) == 1, trace


def test_an_entry_has_its_own_statement_and_not_those_of_others():
    lines = [
        postgres(70, "LOG:  statement: insert into millers"),
        "\tvalues ('Ann')",
        postgres(70, "LOG:  checkpoint starting"),
        postgres(71, "ERROR:  division by zero"),
        postgres(72, "ERROR:  deadlock detected"),
        postgres(72, "DETAIL:  Process 72 waits"),
        "\tfor Bob",
        postgres(71, "STATEMENT:  select 1 / 0"),
        "\tfrom sacks",
        postgres(71, "LOG:  duration: 3 ms  statement: select 'Eve'"),
    ]
    first, second = follow(lines)
    assert (own(first), own(second)) == ([lines[3], *lines[7:9]], lines[4:7])
    assert remove_data(lines) == remove_data(lines[1:]) == lines[2:5]


def test_a_line_without_a_time_continues_an_entry_that_has_one():
    lines = ["10:00:00 ERROR the stone said:", "too hot", "  since noon", "10:00:01 INFO next", "rye"]
    assert own(*follow(lines)) == lines[:3]
    assert own(*follow(["ERROR jam", "  in stone 3", "7,ann"])) == ["ERROR jam", "  in stone 3"]
    assert titles(["ERROR jam", "  ERROR dust", "10:00:00 ERROR a", "error: b"])[-2:] == ["a", "b"]


def test_the_message_of_asp_net_stands_below_its_level():
    head = ["fail: Mill.Stone[0]", "      cannot turn"]
    trace = ["      System.IO.IOException: dry", "         at Mill.Stone.Turn() in /src/Stone.cs:line 3"]
    assert titles([*head, "info: Mill[0]", "      ready"]) == ["cannot turn"]
    assert titles([*head, *trace]) == ["System.IO.IOException"]
    assert titles(["dbug: Mill.Stone[0]", head[1], *trace]) == []


def test_a_text_marks_further_errors():
    lines = ["10:00:00 (oops) jam", "  (oops) dust", "ready", "INFO (oops) damp", "ERROR dry"]
    assert titles(lines, match=["(oops)"]) == ["(oops) jam", "(oops) dust", "(oops) damp", "dry"]


def test_the_reader_says_what_it_has_understood_and_settled():
    reader = LogReader()
    assert not reader.feed(["rye", "oats"]) + reader.flush(2)
    assert (reader.has_understood, reader.settled) == (False, 2)
    assert not reader.feed(["INFO ready", *JAVA]) + reader.flush(5)
    assert (reader.has_understood, reader.settled) == (True, 3)
    assert (len(reader.flush(6)), reader.settled) == (1, 6)


def time_out(process):
    return [
        gunicorn(7, f"WORKER TIMEOUT (pid:{process})", "CRITICAL"),
        gunicorn(process, "Error handling request /grind"),
        *python("SystemExit: 1", "grind", "handle_abort"),
        gunicorn(7, f"Worker (pid:{process}) was sent SIGKILL! Perhaps out of memory?"),
    ]


def test_a_worker_that_hangs_is_one_error_that_shows_where():
    first, second = time_out(12), time_out(13)
    found = follow([first[0], *second, *first[1:], time_out(14)[-1]])
    assert [each.message[:15] for each in found] == ["WORKER TIMEOUT "] * 2 + ["Worker (pid:14)"]
    assert own(found[0]) == [first[0], '  File "/srv/mill.py", line 4, in grind']


def test_a_supervisor_does_not_repeat_the_failure_of_its_process():
    celery = "[2026-03-03 10:00:00,1: ERROR/MainProcess] "
    exited = celery + "Process 'ForkPoolWorker-1' pid:12 exited with 'signal 9 (SIGKILL)'"
    logs = {
        "KeyError": [
            gunicorn(12, "Exception in worker process"),
            *python(),
            gunicorn(7, "Worker (pid:12) exited with code 3"),
            gunicorn(7, "Shutting down: Master"),
            gunicorn(7, "Reason: Worker failed to boot."),
            *python("HaltServer: 3", "<module>"),
        ],
        "WorkerLostError": [
            exited,
            celery + "Task handler raised error: WorkerLostError('x')",
            *python("WorkerLostError: x"),
        ],
        "TimeLimitExceeded": [
            celery + "Task handler raised error: TimeLimitExceeded(3)",
            *python("TimeLimitExceeded: 3"),
            celery + "Hard time limit (3s) exceeded for grind[1]",
            exited,
        ],
        "OSError": [
            "INFO:     Waiting for application startup.",
            f"ERROR:    {python()[0]}",
            *python("OSError: x", "lifespan")[1:],
            "",
            "ERROR:    Application startup failed. Exiting.",
        ],
        "ValueError": [
            *(f"[rank1]: {line}" for line in python("ValueError: x", "<module>")),
            *(
                f"[rank{rank}]: {line}"
                for rank in (0, 2)
                for line in python(
                    "RuntimeError: [gloo/tcp/pair.cc:5] Connection closed by peer", "<module>"
                )
            ),
            "E0303 10:00:00.120000 7 api.py:8] failed (exitcode: 1) local_rank: 1 (pid: 12) of binary: python",
            *python("ChildFailedError: fit.py", "<module>"),
        ],
    }
    for title, lines in logs.items():
        assert titles(lines * 3) == [title] * 3
    assert len(titles([exited, exited])) == 2
    for later, title in ((logs["WorkerLostError"][1:], "Task"), ([], "Proc")):
        reader = LogReader()
        assert not reader.feed([exited])
        assert not any(reader.flush(1) for _ in range(10))
        assert reader.settled == 0
        reader.feed(later)
        assert [each.message[:4] for _ in range(10) for each in reader.flush(reader.count)] == [title]


def test_a_late_report_of_a_supervisor_is_a_failure_of_its_own():
    for rounds, count in ((2, 0), (supervisors.NEAR_ROUNDS + 1, 1)):
        reader = LogReader()
        reader.feed(time_out(12)[:1])
        assert sum(len(reader.flush()) for _ in range(rounds)) == 1
        assert len(reader.feed(time_out(12)[-1:]) + reader.flush()) == count


def test_a_line_of_an_access_log_belongs_to_no_error():
    access = ' - - [03/Mar/2026:10:00:00 +0000] "GET /ann HTTP/1.1" 500 2'
    raised, logged = follow([*python(), access, "10:00:00 ERROR jam", access])
    assert (raised.trace.lines, logged.own) == (python(), 1)


def test_a_line_that_holds_a_stack_trace_announces_no_other():
    assert len(follow(['error: jam {"stack":"Error: jam\\n    at f (/a.js:1:2)"}', *NODE])) == 2


@pytest.mark.parametrize("name", ["loguru", "rich"])
def test_variables_in_a_stack_trace_reach_no_log_lines(name):
    lines = (
        (Path(__file__).parents[1] / f"data/pretty/{name}.txt")
        .read_text()
        .replace("└ ", "└ 'RYE' ")
        .splitlines()
    )
    assert "RYE" in str(lines)
    assert "RYE" not in str(remove_data(lines))
    failure = read_outputs(lines)
    assert "RYE" not in str([*map(remove_locals, failure.logs)])


def test_an_earlier_line_of_json_loses_its_rows():
    assert remove_data(['{"level":30,"row":{"name":"Ann"},"msg":"saved"}']) == ["info: saved"]


TRACEBACK = "\n".join(python("Halt: rye"))
STACK_INFO = "\n".join(["Stack (most recent call last):", *python()[1:-1]])


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"message": "stopped", "exc_info": TRACEBACK}, ["Halt"]),
        ({"message": "stopped", "exc_info": python("Halt: rye")}, ["Halt"]),
        ({"message": "stopped", "tb": TRACEBACK}, ["Halt"]),
        ({"event": "stopped", "exception": TRACEBACK}, ["Halt"]),
        ({"msg": "stopped", "err": {"type": "TypeError", "stack": "\n".join(NODE)}}, ["TypeError"]),
        ({"stack": "\n".join(NODE)}, ["TypeError"]),
        ({"message": "stopped", "stack_trace": "\n".join(JAVA)}, ["JamException"]),
        ({"message": "job failed", "error": "timeout"}, []),
        ({"message": "job failed", "exc_info": "NoneType: None"}, []),
        ({"event": "started", "stack": STACK_INFO}, []),
        ({"message": "no error, we meet\n  at noon"}, []),
        ({"message": "comment posted", "text": TRACEBACK}, []),
        ({"message": "retrying", "level": "warning", "exc_info": TRACEBACK}, []),
        ({"@t": "2026-03-03T10:00:00Z", "@mt": "retrying", "@x": "\n".join(JAVA)}, []),
    ],
)
def test_json_line_without_a_level_is_an_error_only_with_a_stack_trace(fields, expected):
    assert titles([json.dumps(fields)]) == expected

"""Levels and messages in the log formats of well-known programs."""

# ruff: noqa: E501 - each log line stands on one line

import json
import traceback
from itertools import product

import pytest
import structlog

from aggregator.output.failure import read_failure
from aggregator.output.log_line import may_be_error, read_log_line
from aggregator.output.stream import LogReader
from aggregator.output.structured import remove_locals
from aggregator.records.record import decode
from aggregator.signature import sign

TIME = "2027-05-14 18:02:44"
ZONES = ("UTC", "CET", "+03", "-0330", "ChST", "MSK")
# A line with `§` for the level and `¶` for the message; then its marks for an error, and for info or debug.
FORMATS = [
    *((f"{TIME} {zone} {rest}", "ERROR", "INFO") for zone, rest in product(ZONES, ("§ ¶", "[71] oven@bakery §: ¶", "oven [§] ¶"))),
    (f"[{TIME},301][oven][§] - ¶", "ERROR", "INFO"),
    (f"[{TIME},301][alert][§] - ¶", "ERROR", "INFO"),
    (f"{TIME},301:oven:§:¶", "ERROR", "INFO"),
    (f"{TIME},301 - bakery - oven - MainThread - § - ¶", "ERROR", "INFO"),
    (f"{TIME},301 (MainThread) user=ada bakery.oven § ¶", "ERROR", "INFO"),
    (f"{TIME}.3010|§|¶", "Error", "Info"),
    (f"{TIME} | bakery | oven | § | ¶", "ERROR", "INFO"),
    ("Fri May 14 18:02:44 CEST 2027 § ¶", "ERROR", "INFO"),
    ("[18:02:44] [Server thread/§]: ¶", "ERROR", "INFO"),
    ("[2027-05-14T18:02:44,301][§][o.e.b.Bootstrap    ] [node-1] ¶", "ERROR", "INFO "),
    (f"[{TIME}.301][7][§][config] [source/server.cc:12] ¶", "critical", "info"),
    (f"[{TIME},301] § [ReplicaManager broker=0] ¶", "ERROR", "INFO"),
    ("2027-05-14T18:02:44.301000Z 0 [§] [MY-010119] [Server] ¶", "ERROR", "System"),
    (f"{TIME} 0 [§] ¶", "ERROR", "Note"),
    ("2027.05.14 18:02:44.301000 [ 71 ] {} <§> ¶", "Error", "Information"),
    ("[Fri May 14 18:02:44.301000 2027] [core:§] [pid 71:tid 72] ¶", "error", "notice"),
    ("[§514 18:02:44.301000000 socket.cpp:12] ¶", "E", "I"),
    ("[§ socket.cpp:12] ¶", "E", "I"),
    ("§20270514 18:02:44.301000 71 oven.cc:12] ¶", "F", "I"),
    ("[§ 270514 18:02:44 web:12] ¶", "E", "D"),
    (f"[§ {TIME}.301 ServerApp] ¶", "C", "I"),
    (f"[{TIME},301 § 71 72] ¶", "E", "I"),
    ("[18:02:44 §] ¶", "ERR", "VRB"),
    (f"{TIME}.301 +02:00 [§] ¶", "FTL", "INF"),
    ("E, [2027-05-14T18:02:44.301000 #71] § -- : ¶", "ERROR", " INFO"),
    ("[Nest] 71  - 05/14/2027, 6:02:44 PM   § [Oven] ¶", "ERROR", "  LOG"),
    ("bakery.oven  : §    ¶", "ERROR", "INFO"),
    ("oven         §    ¶", "ERROR", "INFO"),
    (f"{TIME},301 root MainThread oven.py:13 bake § ¶", "ERROR", "INFO"),
    (f"{TIME},301 [§] ¶", "CRITI", "INFO "),
    (f"{TIME},301 - Stone Oven - § - ¶", "ERROR", "INFO"),
    ("§: ¶", "SEVERE", "FINE"),
    ("2027-05-14T18:02:44.301+0200\t§\t¶", "ERROR", "DEBUG"),
    ("2027-05-14T18:02:44.301000Z § ¶", "ERROR", " INFO"),
    ("2027-05-14T18:02:44Z §! ¶", "E", "I"),
    ("2027-05-14T18:02:44.301+0000 §  STORAGE  [conn7] ¶", "E", "D1"),
    ('{"t":{"$date":"2027"},"s":"§",  "c":"STORAGE","ctx":"conn7","msg":"¶"}', "F", "D2"),
    ('{"pid":71,"error_severity":"§","message":"¶"}', "ERROR", "LOG"),
    (f'{TIME} CET,"ada","bakery",71,"[local]",6b.1f,3,"SELECT",{TIME} CET,3/4,0,§,22012,"¶",,,', "ERROR", "LOG"),
    ('{"Level":"§","MessageTemplate":"¶"}', "Error", "Verbose"),
    ('{"text": "x", "record": {"level": {"name": "§"}, "message": "¶"}}', "ERROR", "SUCCESS"),
]  # fmt: skip


def follow(*lines):
    """The signed errors of a log."""
    reader = LogReader()
    signed = []
    for found in reader.feed("\n".join(lines).split("\n")) + reader.flush():
        record = {"message": found.message}
        if trace := found.trace:
            record = {
                "message": trace.raised.message,
                "type": trace.raised.type,
                "stack_trace": "\n".join(trace.lines),
            }
        signed.append(sign(decode(json.dumps(record).encode(), json=True)))
    return signed


def titles(*lines):
    return [each.title.removeprefix("Error: ") for each in follow(*lines)]


@pytest.mark.long
@pytest.mark.parametrize(("form", "error", "info"), FORMATS)
def test_first_mark_of_a_line_decides_its_level(form, error, info):
    line = form.replace("§", error).replace("¶", "oven is cold")
    assert may_be_error(line)
    assert titles(line) == ["oven is cold"]
    for message in ("ERROR rate is low", "saw ERROR:  nothing"):
        line = form.replace("§", info).replace("¶", message)
        assert read_log_line(line).level == "info"
        assert not titles(line)


@pytest.mark.long
@pytest.mark.parametrize(
    "line",
    [
        f"{TIME} went on after an ERROR in the oven",
        '10.0.0.7 - - [14/May/2027:18:02:44 +0000] "GET /ERROR HTTP/1.1" 200 7 "-" "[error] ERROR:  x"',
        f"7|{TIME}|ERROR|a row",
        "PG::UndefinedTable: ERROR:  no such table",
        "\tERROR:  a line of a statement",
        "INFO saw Out of memory: Killed process 7 (oven)",
        "[    2.100000] EXT4-fs (sda1): re-mounted. Opts: errors=remount-ro",
        "blk_update_request: I/O error, dev fd0, sector 0",
    ],
)
def test_sentences_and_data_are_no_errors(line):
    assert not titles(line)


def test_postgres_is_read_with_any_prefix():
    prefixes = (
        "{} [71] ",
        "{}:10.0.0.7(5120):ada@bakery:[71]:",
        "{} [71]: [3-1] user=ada,db=bakery ",
        "{} 71 ada bakery idle ",
    )
    for prefix, zone in product(prefixes, ZONES):
        error, detail, statement, other = (
            read_log_line(prefix.format(f"{TIME} {zone}") + text)
            for text in (
                "ERROR:  no flour",
                "DETAIL:  Key (a)=(1)",
                "LOG:  execute s1: call x",
                "LOG:  ready",
            )
        )
        assert (error.level, error.message, error.process) == ("error", "no flour", "71")
        assert (detail.continues, detail.has_data, detail.process) == (True, True, "71")
        assert (statement.level, statement.has_data, other.has_data) == ("info", True, False)


def test_echo_of_statements_is_data():
    for line in (
        f"{TIME},301 INFO sqlalchemy.engine.Engine [generated in 0.1s] ('ada',)",
        "  User Load (0.3ms)  SELECT * FROM users WHERE name = 'ada'",
        "Hibernate: select u.name from users u",
        "info: Microsoft.EntityFrameworkCore.Database.Command[20101]",
        '{"s":"I","ctx":"conn7","msg":"Slow query","attr":{"command":{"find":"users"}}}',
    ):
        assert read_log_line(line).has_data, line


def test_redis_reports_failures_but_no_advice():
    failures = ["Can't save in background: fork: Cannot allocate memory", "Wrong RDB checksum"]
    others = [
        "Server initialized",
        "WARNING a save may fail",
        "+failover-end master m",
        "User requested shutdown...",
    ]
    for form in (
        "71:M 14 May 2027 18:02:44.301 # {}",
        'pid=71 role=primary timestamp="1" level=warning message="{}"',
    ):
        assert titles(*map(form.format, others + failures)) == failures


def test_entry_of_several_lines_is_one_error():
    assert titles("18:02:44 fail: Bakery.Oven[7]", "      oven is cold") == ["oven is cold"]
    report = ("** Generic server oven terminating", "** Last message in was heat", "    [{oven,heat}]")
    assert len(titles(*(f"{TIME}.301+00:00 [error] <0.71.0> {line}" for line in report))) == 1


# `§` is a number that differs each time.
KERNEL_EVENTS = [
    "oven.py invoked oom-killer: order=0\nOut of memory: Killed process § (oven.py) total-vm:§kB\noom_reaper: reaped process § (oven.py)",
    "Out of memory: Kill process § (till.py) score 9 or sacrifice child\nKilled process § (till.py) total-vm:§kB",
    "Memory cgroup out of memory: Killed process § (java) total-vm:§kB",
    "oven[§]: segfault at § ip 00007f§ sp 00007ffd error 4 in libc.so.6[7f§+1000]\nCode: 48 8b",
    "traps: oven[§] trap invalid opcode ip:§ sp:§ error:0",
    "NVRM: Xid (PCI:0000:65:00): 79, pid=§, GPU has fallen off the bus.\nNVRM: GPU 0000:65:00.0: GPU has fallen off the bus.",
    "NVRM: Xid (PCI:0000:65:00): 61, pid=§, 0a§",
    "NVRM: Xid (PCI:0000:65:00): 62, pid=§, 0a§",
    "[drm:amdgpu_job_timedout [amdgpu]] *ERROR* ring gfx_0.0.0 timeout, signaled seq=§\namdgpu 0000:65:00.0: amdgpu: GPU reset begin!",
    "ata1.00: error: { UNC }\ncritical medium error, dev sdb, sector § op 0x0:(READ)\nBuffer I/O error on dev sdb1, logical block §",
    "Buffer I/O error on dev dm-0, logical block §",
    "EXT4-fs error (device sdb1): ext4_lookup:17: inode #§: comm ls: bad\nAborting journal on device sdb1-8.",
    "EXT4-fs (sdb1): Remounting filesystem read-only\nEXT4-fs (sdb1): I/O error while writing superblock",
    "XFS (sdb1): log I/O error -5\nXFS (sdb1): metadata I/O error in xfs_buf_ioend",
    "XFS (sdb1): Filesystem has been shut down due to log error (0x2).\nXFS (sdb1): Please unmount the filesystem",
    "BTRFS error (device sdb1): parent transid verify failed on § wanted §",
    "nvme nvme0: controller is down; will reset: CSTS=0x§",
]
KERNEL_PREFIXES = (
    *("", "[  812.301000] ", "[Fri May 14 18:02:44 2027] ", "kernel: "),
    *("May 14 18:02:44 oven kernel: [  812.301000] ", "2027-05-14T18:02:44,301000+00:00 "),
    "kern  :err   : [  812.301000] ",
)


def test_each_event_of_the_kernel_is_one_error_in_any_form():
    names = set()
    for event in KERNEL_EVENTS:
        own = set()
        for number, prefix in enumerate(KERNEL_PREFIXES, 998):
            lines = [prefix + line for line in event.replace("§", str(number)).split("\n")]
            found = follow(*lines)
            assert len(found) == 1, lines
            own.add(found[0].name)
        assert len(own) == 1, event
        names |= own
    assert len(names) == len(KERNEL_EVENTS)


def bake(pin="4-7-1-1"):
    try:
        int("warm")
    except ValueError as error:
        raise RuntimeError("oven is cold") from error


def bake_all():
    try:
        bake()
    except RuntimeError as error:
        errors = [error, OSError("no power")]
    raise ExceptionGroup("no bread", errors)


@pytest.mark.parametrize("work", [bake, bake_all])
def test_exception_of_structlog_has_the_name_of_its_traceback_and_no_locals(work):
    with pytest.raises((RuntimeError, ExceptionGroup)) as caught:
        work()
    event = {"level": "error", "event": "failed", "exc_info": caught.value}
    line = json.dumps(structlog.processors.dict_tracebacks(None, "error", event))
    (printed,) = follow("".join(traceback.format_exception(caught.value)))
    assert follow(line) == [printed]
    assert "4-7-1-1" in line
    assert "4-7-1-1" not in read_log_line(line).stack + remove_locals(line) + remove_locals(line[:-9])


FRAME = '  File "/srv/oven.py", line 7, in heat\n    turn(knob)\n'
PYTHON = f"Traceback (most recent call last):\n{FRAME}OSError: no gas"
JAVA = "java.io.IOException: no gas\n\tat bakery.Oven.heat(Oven.java:7)"
NODE = "TypeError: no gas\n    at heat (/srv/oven.js:7:1)"
LOGURU = {
    "text": "failed\n" + PYTHON.replace("OSE", "         └ 'private'\nOSE"),
    "record": {"level": {"name": "ERROR"}, "message": "failed", "exception": {"type": "OSError"}},
}


@pytest.mark.parametrize(
    ("printed", "fields"),
    [
        (PYTHON, LOGURU),
        (PYTHON, {"error": {"type": "OSError", "message": "no gas", "stack_trace": FRAME}}),
        (NODE, {"exception": {"name": "TypeError", "stack": NODE}}),
        (JAVA, {"stacktrace": JAVA.split("\n\t")}),
        (JAVA, {"thrown": {"name": "java.io.IOException", "message": "no gas", "extendedStackTrace": [{"class": "bakery.Oven", "method": "heat", "file": "Oven.java", "line": 7}]}}),
        ("PHP Fatal error:  Uncaught GasError: no gas in /srv/oven.php:7\nStack trace:\n#0 {main}", {"context": {"exception": {"class": "GasError", "message": "no gas", "file": "/srv/oven.php:7"}}}),
        ("ERROR failed", {"stacktrace": "bakery.heat\n\t/srv/oven.go:7"}),
    ],
)  # fmt: skip
def test_exception_in_json_has_the_name_of_its_printed_form(printed, fields):
    line = json.dumps({**fields, "level": "error", "message": "failed"})
    (expected,) = follow(printed)
    assert follow(line) == [expected]
    assert "private" not in remove_locals(line)


@pytest.mark.parametrize(
    ("text", "record"),
    [
        (LOGURU["text"], {"exception": None}),
        (LOGURU["text"].replace("Traceback", "\x1b[33m\x1b[1mTraceback").replace("OSError", "\x1b[31mOSError\x1b[0m"), {}),
        (LOGURU["text"], {"level": {"name": "OVEN", "no": 45}}),
    ],
)  # fmt: skip
def test_loguru_keeps_a_traceback_that_only_its_text_has(text, record):
    line = json.dumps({"text": text, "record": LOGURU["record"] | record})
    assert follow(line) == follow(PYTHON)
    assert read_failure([line]).trace.raised.type == "OSError"
    assert "private" not in remove_locals(line) + str(read_failure([line]).trace.lines)


def test_title_names_the_exception_that_celery_quotes():
    outer = PYTHON.replace("OSError: no gas", "billiard.einfo.ExceptionWithTraceback: ")
    assert titles(outer, '"""', PYTHON, '"""') == ["OSError: no gas in oven.heat"]


@pytest.mark.long
@pytest.mark.parametrize("prefix", ["", "[rank0]: "])
@pytest.mark.parametrize(
    ("said", "codes", "expected"),
    [
        ("Connection closed by peer", [-9], "bake.py was killed by SIGKILL"),
        ("NCCL error in: a.cpp", [-11, 1], "bake.py was killed by SIGSEGV"),
        ("Connection closed by peer", [1], "Connection closed by peer"),
        ("no gas", [-6], "no gas"),
    ],
)
def test_killed_rank_names_the_error_if_the_others_only_lost_it(prefix, said, codes, expected):
    rank = [prefix + line for line in PYTHON.replace("no gas", said).split("\n")]
    launcher = PYTHON.replace("OSError: no gas", "ChildFailedError: \nbake.py FAILED").split("\n")
    table = [f"  exitcode  : {code} (pid: 71)" for code in codes]
    assert read_failure(rank + launcher + table).trace.raised.message == expected

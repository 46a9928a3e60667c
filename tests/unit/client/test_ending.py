"""How a command ended, in the words that people read as the title of an issue."""

import os
import re
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from aggregator.records.record import ErrorRecord, parse_traceback
from aggregator.reporters.ending import describe, find_error_line, find_stack_trace, name_program
from aggregator.reporters.python_names import complete_names
from aggregator.signature import sign

TRACEBACKS = Path(__file__).parents[1] / "data" / "tracebacks.txt"


@pytest.fixture(autouse=True)
def scripts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Some scripts in the current folder, and the ordinary commands that start them."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "bin").mkdir()
    for name in ("nightly.sh", "job.py", "server.js", "bin/flock", "bin/tar"):
        (tmp_path / name).touch(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}/bin{os.pathsep}{os.environ['PATH']}")


def test_program_is_named_after_its_script():
    names = {
        "/opt/nightly.sh --full": "nightly.sh",
        "bash -e nightly.sh": "nightly.sh",
        "timeout 60 nice -n 10 ./nightly.sh": "nightly.sh",
        "flock -n lock ./nightly.sh": "nightly.sh",
        "env TZ=UTC python3 -u job.py 7": "job.py",
        "python3 -m shop.job": "shop.job",
        "node server.js": "server.js",
        "tar czf x.tgz /data": "tar",
        "timeout 60 tar x": "tar",
        "timeout 60 no-such-command": "timeout",
        "python3 /opt/moved.py": "moved.py",
        "java -cp classes -Xmx1g shop.Main": "shop.Main",
        "bash -o pipefail -e nightly.sh": "nightly.sh",
        "perl -e die": "",
        "python3": "python3",
        "java -jar shop.jar": "shop.jar",
        "sh -c exit": "",
        "bash -Eeuo pipefail nightly.sh": "nightly.sh",
        "python3 -ucpass Summer24": "",
        "perl -edie Summer24": "",
        "python3 - Summer24": "",
        "sh -ce https://app:Summer24@db": "",
        "python3 -Ic get('https://hooks.example/Summer24')": "",
        "node --token Summer24 app.js": "",
        "node --stack-size=900 app.js": "app.js",
        "bash -es -- Summer24": "",
        "perl -ne print Summer24": "",
        "node -p 1 Summer24": "",
        "node --eval 1 Summer24": "",
        "php -r exit Summer24": "",
        "python3 -s job.py -": "job.py",
        "java -p modules shop.Main": "shop.Main",
        "/": "",
    }
    assert {command: name_program(command.split()) for command in names} == names


TITLES = {  # the end of standard error, exit status -> title
    ("tar: /data: Cannot open: No such file or directory\ntar: Error is not recoverable: exiting now", 2):
        "backup.sh failed: tar: /data: Cannot open: No such file or directory",
    ("starting\n./backup.sh: line 3: rsyncc: command not found", 127): "backup.sh failed: rsyncc: command not found",
    ("./backup.sh: 3: cd: can't cd to /srv/data", 2): "backup.sh failed: cd: can't cd to /srv/data",
    ("2026-01-02 03:04:05 ERROR: no space left on /mnt/disk\ndone", 1): "backup.sh failed: no space left on /mnt/disk",
    ("curl: (7) Failed to connect to localhost port 1 after 0 ms: Couldn't connect to server", 7):
        "backup.sh failed: Failed to connect to <host> port <n> after <n> ms: Couldn't connect to server",
    ("cp: cannot stat '/home/bob/x': No such file or directory", 1):
        "backup.sh failed: cp: cannot stat '<path>': No such file or directory",
    ("\x1b[31merror:\x1b[0m bad key\r\n 10%\r 20%\r", 1): "backup.sh failed: bad key",
    ("backup.sh: nothing to do", 3): "backup.sh failed: nothing to do",
    ("make: *** No rule to make target 'all'.  Stop.", 2): "backup.sh failed: No rule to make target 'all'. Stop",
    ("cc: error: x.c: No such file or directory\nmake: *** [Makefile:2: x] Error 1", 2):
        "backup.sh failed: cc: error: x.c: No such file or directory",
    ("", 3): "backup.sh failed with status 3",
    ("", 124): "backup.sh failed with status 124: it may have timed out",
    ("/usr/bin/backup.sh: no key", 1): "backup.sh failed: no key",
    ("", -11): "backup.sh crashed: invalid memory access (SIGSEGV)",
    ("", 139): "backup.sh crashed: invalid memory access (SIGSEGV)",
    ("reading\nrun.c:7: main: Assertion 'x' failed.", -6): "backup.sh crashed: run.c:<n>: main: Assertion 'x' failed",
    ("./backup.sh: line 2: 123 Segmentation fault      (core dumped) ./resize 7", 139):
        "backup.sh failed: resize: Segmentation fault",
    ("", -9): "backup.sh was killed (SIGKILL): the machine may have run out of memory",
    ("./backup.sh: line 2: 123 Killed                  python3 -u job.py 7", 137):
        "backup.sh failed: job.py was killed (SIGKILL); the machine may have run out of memory",
    ("", -64): "backup.sh was killed: signal 64",
}  # fmt: skip


def title(name: str, status: int, text: str = "", ran_out_of_memory: bool = False) -> str:
    kind, message = describe(name, status, text.splitlines(), ran_out_of_memory)
    return sign(ErrorRecord(message=message, type=kind)).title


def test_title_says_which_program_failed_and_why():
    assert {end: title("backup.sh", end[1], end[0]) for end in TITLES} == TITLES


def test_title_says_that_no_memory_was_left_if_that_is_certain():
    killed = "run.sh: line 2: 123 Killed                  python3 job.py"
    assert title("job.py", -9, "", True) == "job.py ran out of memory: it was killed (SIGKILL)"
    assert (
        title("run.sh", 137, killed, True)
        == "run.sh failed: job.py ran out of memory and was killed (SIGKILL)"
    )
    assert title("job.py", 1, "bad key", True) == "job.py failed: bad key"


def name(program: str, text: str, status: int = 2) -> str:
    kind, message = describe(program, status, text.splitlines())
    return sign(ErrorRecord(message=message, type=kind)).name


def test_program_and_reason_decide_which_error_it_is():
    text = "2026-01-02 03:04:05 tar: /data/{}: Cannot open\ncopied {} files"
    one = name("run.daily.sh", text.format("a7", 3))
    assert one == name("run.daily.sh", text.format("b19", 4000).replace("2026", "2027"))
    assert one != name("run.weekly.sh", text.format("a7", 3))
    assert one != name("run.daily.sh", "tar: /data/a7: Cannot close")
    assert name("run.sh", "", 3) != name("run.sh", "", 4)


def test_the_last_line_is_the_reason_if_no_line_speaks_of_an_error():
    assert find_error_line(["one", "two", ""]) == "two"
    assert find_error_line(["Usage: grep PATTERN", "Try 'grep --help' for more information."]) == ""


def test_a_stack_trace_says_nothing_if_the_script_went_on_and_failed_elsewhere():
    trace = [
        "Traceback (most recent call last):",
        '  File "job.py", line 1, in <module>',
        "KeyError: 'price'",
    ]
    for lines, is_reason in {
        (): True,
        ("make: *** [Makefile:2: all] Error 1",): True,
        ("ERROR: job.py failed",): True,
        ("tar: /data: Cannot open", "tar: Exiting with failure status due to previous errors"): False,
    }.items():
        assert bool(find_stack_trace(["bash", "nightly.sh"], [*trace, *lines])) == is_reason, lines
        assert find_stack_trace(["timeout", "60", "python3", "job.py"], [*trace, *lines])


def test_other_output_is_not_sent_as_a_stack_trace():
    assert not find_stack_trace(
        ["python3", "job.py"], ["reading data at noon", "thread 7 ended", "no key"]
    )
    assert (
        len(find_stack_trace(["node"], ["before"] * 100 + ["Error: x", "    at load (/srv/a.js:1:2)"]))
        < 30
    )


@pytest.mark.parametrize(
    "value", ["ab/Summer24", r'"a\" Summer24"', r"a\ Summer24", "'a b/Summer24'", '"a b" USER=bob']
)
def test_variables_before_a_killed_command_are_not_its_name(value: str):
    line = f"job.sh: line 3: 4711 Killed   PGPASSWORD={value} pg_dump shop"
    assert describe("job.sh", 137, [line])[1].startswith("pg_dump was killed")


@pytest.mark.long
def test_the_stack_traces_of_all_languages_are_sent():
    texts = re.split("^####.*\n####.*\n", TRACEBACKS.read_text(), flags=re.MULTILINE)[1:]
    for text in texts:
        lines = text.splitlines()
        whole = parse_traceback(text)
        assert whole
        assert parse_traceback("\n".join(find_stack_trace(["./job"], lines))) == whole


LINES = st.lists(
    st.one_of(st.sampled_from(TRACEBACKS.read_text().splitlines()), st.text(max_size=80)), max_size=20
)
WORDS = st.lists(
    st.sampled_from(["bash", "-c", "-e", "timeout", "60", "env", "A=1", "x.py", "/", "", "\0"]),
    min_size=1,
)


@given(WORDS, st.integers(-64, 255), LINES)
@pytest.mark.long
def test_any_end_of_a_command_can_be_described(arguments: list[str], status: int, lines: list[str]):
    name_program(arguments)
    kind, _ = describe("job", status, lines)
    assert kind.startswith("job ")
    assert len(complete_names(find_stack_trace(arguments, lines))) <= len(lines)

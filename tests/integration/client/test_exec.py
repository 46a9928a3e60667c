"""Commands under `aggregator exec` behave as usual, and their failures are reported."""

import os
import signal
import sys
from collections.abc import Generator
from pathlib import Path

import msgspec
import pytest

from node.ingest.known_errors import KnownError, KnownErrors
from node.ingest.messages import decode_json
from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import run, start

NOTICE = "An error occurred and has been automatically reported"


@pytest.fixture
def node(tmp_path: Path) -> Generator[FakeNode]:
    with FakeNode(tmp_path / "ingest.sock") as node:
        yield node


EXEC = "import sys; from aggregator.reporters.exec.command import run; sys.exit(run(sys.argv[1:] or {argv!r}))"


def execute(folder: Path, *argv: str, service: str = "") -> tuple[int, str, str]:
    done = run(folder, EXEC.format(argv=list(argv)), AGGREGATOR_SERVICE=service)
    return done.returncode, done.stdout, done.stderr


@pytest.mark.long
def test_exec_reports_a_failed_command_with_its_last_lines(tmp_path: Path, node: FakeNode) -> None:
    script = "echo out; echo one >&2; echo two >&2; exit 3"
    status, out, err = execute(tmp_path, "sh", "-c", script, service="backup")
    (record,) = node.wait_records(1)
    assert (status, out) == (3, "out\n")
    assert err.startswith("one\ntwo\n")
    assert NOTICE in err
    assert (record["type"], record["message"]) == ("backup failed", "two")
    assert (record["service"], record["logs"]) == ("backup", ["one", "two"])
    assert record["context"]["exit_status"] == 3
    assert record["context"]["command"].startswith("sh -c ")


@pytest.mark.parametrize("later", [0, 99])
@pytest.mark.long
def test_exec_sends_no_single_line_of_a_secret(tmp_path: Path, node: FakeNode, later: int) -> None:
    (tmp_path / "pod.yaml").write_text("- name: DB_PASSWORD\n  value: Summer24\n" + "more\n" * later)
    execute(tmp_path, "sh", "-c", f"cat {tmp_path}/pod.yaml >&2; exit 1")
    (record,) = node.wait_records(1)
    assert "Summer24" not in str(record)


LIBRARY = "import aggregator; aggregator.install()\n"


@pytest.mark.parametrize(
    "code",
    [
        "raise ValueError('boom')",
        "import sys; sys.stderr.close(); raise ValueError('boom')",
        "try: raise ValueError('boom')\nexcept ValueError: aggregator.capture(); raise",
    ],
)
@pytest.mark.long
def test_exec_does_not_report_what_the_program_has_reported_itself(
    tmp_path: Path, node: FakeNode, code: str
) -> None:
    (tmp_path / "tmp").mkdir()
    argv = ["sh", "-ec", '"$0" -c "$1"; echo unreachable', sys.executable, LIBRARY + code]
    done = run(tmp_path, EXEC.format(argv=argv), TMPDIR=str(tmp_path / "tmp"))
    assert done.returncode == 1
    assert [record["type"] for record in node.wait_records(1)] == ["ValueError"]
    assert not list((tmp_path / "tmp").iterdir())


@pytest.mark.parametrize(
    ("argv", "status", "type"),
    [
        (["sh", "-c", "kill -SEGV $$"], 139, "sh crashed"),
        ([sys.executable, "-c", f"{LIBRARY}raise ValueError"], 1, "ValueError"),
    ],
)
@pytest.mark.long
def test_a_failure_within_two_calls_of_exec_is_reported_once(
    tmp_path: Path, node: FakeNode, argv: list[str], status: int, type: str
) -> None:
    inner = EXEC.format(argv=argv)
    assert execute(tmp_path, "sh", "-ec", '"$0" -c "$1"; exit 0', sys.executable, inner)[0] == status
    assert [record["type"] for record in node.wait_records(1)] == [type]


@pytest.mark.long
def test_exec_reports_the_failure_after_an_exception_that_was_reported(
    tmp_path: Path, node: FakeNode
) -> None:
    script = '"$0" -c "$1"; ls /no/such/folder'
    status, _, _ = execute(tmp_path, "sh", "-c", script, sys.executable, f"{LIBRARY}raise ValueError")
    assert status == 2
    assert len(node.wait_records(2)) == 2


@pytest.mark.parametrize(
    ("group", "file"),
    [("0::/job", "job/memory.events"), ("4:memory:/job", "memory/job/memory.oom_control")],
)
@pytest.mark.long
def test_exec_says_that_the_kernel_killed_the_program_because_no_memory_was_left(
    tmp_path: Path, node: FakeNode, group: str, file: str
) -> None:
    (tmp_path / "cgroup").write_text(f"1:cpu:/\n{group}\n")
    (tmp_path / file).parent.mkdir(parents=True)
    (tmp_path / file).write_text("oom 1\noom_kill 1\n")
    program = """
        import sys
        from aggregator.client import cgroup
        from aggregator.reporters.exec import command as exec
        cgroup.CGROUP, cgroup.CGROUPS = {groups!r}
        sys.exit(exec.run(["sh", "-c", "{kill} kill -KILL $$"], service="resize"))
    """
    groups = (str(tmp_path / "cgroup"), str(tmp_path))
    count = f"echo oom_kill 2 > {tmp_path / file};"
    for kill in (count, ""):
        assert run(tmp_path, program.format(groups=groups, kill=kill)).returncode == 137
    found = [record["type"] for record in node.wait_records(2)]
    assert found == ["resize ran out of memory", "resize was killed (SIGKILL)"]


@pytest.mark.long
def test_a_script_is_critical_if_its_command_was_killed(tmp_path: Path, node: FakeNode) -> None:
    assert execute(tmp_path, "sh", "-c", "sh -c 'kill -KILL $$'; exit $?")[0] == 137
    assert node.wait_records(1)[0]["severity"] == "critical"


@pytest.mark.long
def test_exec_prints_nothing_if_the_command_succeeds(tmp_path: Path, node: FakeNode) -> None:
    assert execute(tmp_path, "sh", "-c", "echo fine; echo note >&2") == (0, "fine\n", "note\n")
    assert node.connections == 0


@pytest.mark.parametrize(
    ("name", "reported"), [("SEGV", True), ("ABRT", True), ("TERM", False), ("PIPE", False)]
)
@pytest.mark.long
def test_exec_reports_fatal_signals_but_no_intended_exits(
    tmp_path: Path, node: FakeNode, name: str, reported: bool
) -> None:
    status, _, _ = execute(tmp_path, "sh", "-c", f"kill -{name} $$")
    assert status == 128 + signal.Signals[f"SIG{name}"]
    assert node.connections == (1 if reported else 0)
    if reported:
        assert node.wait_records(1)[0]["severity"] == "critical"
        assert node.records[0]["type"] == "sh crashed"
        assert f"SIG{name}" in node.records[0]["message"]


@pytest.mark.long
def test_exec_reports_a_missing_command(tmp_path: Path, node: FakeNode) -> None:
    status, _, err = execute(tmp_path, "no-such-command-here")
    assert status == 127
    assert "no-such-command-here: No such file or directory" in err
    (record,) = node.wait_records(1)
    assert (record["type"], record["message"]) == ("no-such-command-here failed", "command not found")


@pytest.mark.long
def test_exec_says_that_the_interpreter_of_a_script_is_missing(tmp_path: Path, node: FakeNode) -> None:
    (tmp_path / "job.sh").write_text("#!/bin/bash\r\nexit 0\r\n")  # written on Windows
    (tmp_path / "job.sh").chmod(0o700)
    assert execute(tmp_path, str(tmp_path / "job.sh"))[0] == 127
    assert node.wait_records(1)[0]["message"] == "the interpreter in its first line is missing"


@pytest.mark.long
def test_exec_runs_scripts_without_an_interpreter_line(tmp_path: Path, node: FakeNode) -> None:
    (tmp_path / "script").write_text('echo "$1"; echo kept >&$2\n')
    (tmp_path / "script").chmod(0o700)
    command = f"""
        import os, sys
        from aggregator.reporters.exec.command import run
        file = os.open({str(tmp_path / "file")!r}, os.O_WRONLY | os.O_CREAT)
        os.set_inheritable(file, True)
        sys.exit(run([{str(tmp_path / "script")!r}, "--option", str(file)]))
    """
    assert run(tmp_path, command).stdout == "--option\n"
    assert (tmp_path / "file").read_text() == "kept\n"


@pytest.mark.long
def test_exec_does_not_wait_for_background_processes_of_the_command(
    tmp_path: Path, node: FakeNode
) -> None:
    script = "sleep 600 >/dev/null & echo $!; exit 1"
    # A reader of standard error would wait for `sleep`, with or without `exec`.
    to_file = f"import os; os.dup2(os.open({str(tmp_path / 'err')!r}, os.O_WRONLY | os.O_CREAT), 2)\n"
    done = run(tmp_path, to_file + EXEC.format(argv=["sh", "-c", script]))
    os.kill(int(done.stdout), signal.SIGKILL)
    assert done.returncode == 1


@pytest.mark.long
@pytest.mark.parametrize(
    "before", ["", "import os; vars(os).pop('pidfd_open', None)"], ids=["as it is", "no pidfd"]
)
def test_a_background_process_can_write_errors_after_exec_has_ended(tmp_path: Path, before: str) -> None:
    wait_for_exec = 'while grep -qs "^State:.[^Z]" /proc/$PPID/status; do sleep 0.05; done'
    command = ["sh", "-c", f"({wait_for_exec}; echo late >&2; echo alive) &"]
    done = run(tmp_path, f"{before}\n{EXEC.format(argv=command)}")
    assert (done.returncode, done.stdout, done.stderr) == (0, "alive\n", "late\n")


@pytest.mark.long
@pytest.mark.parametrize("name", ["TERM", "HUP", "USR1"])
def test_exec_forwards_signals(tmp_path: Path, node: FakeNode, name: str) -> None:
    script = f"trap 'echo stopped; exit 0' {name}; echo ready; while :; do sleep 0.05; done"
    undo_nohup = "import signal; signal.signal(signal.SIGHUP, signal.SIG_DFL)\n"
    with start(tmp_path, undo_nohup + EXEC.format(argv=["sh", "-c", script])) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "ready\n"
        process.send_signal(signal.Signals[f"SIG{name}"])
        assert process.stdout.read() == "stopped\n"
    assert process.returncode == 0


def test_stack_traces_with_the_same_message_are_two_errors() -> None:
    """Also if the node knows one of them, and decodes only the small fields of a record."""
    known = KnownErrors()

    def find(function: str) -> KnownError:
        trace = f"panic: no key\n\ngoroutine 1 [running]:\nmain.{function}()\n\t/srv/main.go:7"
        frame = msgspec.json.encode({"message": "exit status 2", "stack_trace": trace})
        return known.find(decode_json(frame), memoryview(frame), True, 0)

    load, save = find("load"), find("save")
    assert find("load") is load
    assert [load.template.title, save.template.title] == [
        "panic: no key in main.load",
        "panic: no key in main.save",
    ]


@pytest.mark.long
def test_segfault_of_python_has_its_frames_unless_the_user_has_chosen(tmp_path, node):
    code = (
        "import ctypes, resource; resource.setrlimit(resource.RLIMIT_CORE, (0, 0))\n"
        "def decode(): ctypes.string_at(0)\ndecode()"
    )
    for chosen in ({}, {"PYTHONFAULTHANDLER": ""}):
        assert run(tmp_path, EXEC.format(argv=[sys.executable, "-c", code]), **chosen).returncode == 139
    found = [("decode" in each.get("stack_trace", ""), each["severity"]) for each in node.records]
    assert found == [(True, "critical"), (False, "critical")]


def test_exec_marks_the_words_that_the_message_shares_with_the_script(
    tmp_path: Path, node: FakeNode
) -> None:
    """The script deletes itself, as a deploy may do."""
    script = tmp_path / "grind.sh"
    script.write_text(
        '#!/bin/sh\nrm "$0" # for Okafor\necho weighing barley >&2\n'
        'echo "error: the millstone of $1 is jammed" >&2\nexit 1\n'
    )
    script.chmod(0o755)
    execute(tmp_path, str(script), "Okafor")
    (record,) = node.wait_records(1)
    assert "Okafor" in record["message"]
    assert set(record["code_words"]) - {"error"} == {"the", "millstone", "of", "is", "jammed"}


@pytest.mark.long
def test_exec_marks_the_words_of_each_message_in_a_traceback(tmp_path: Path, node: FakeNode) -> None:
    script = tmp_path / "grind.py"
    script.write_text(
        'import sys\nprint("barley", file=sys.stderr)\nA, B = "the sluice is shut", "the millstone rests"\n'
        "try: raise OSError(A)\nexcept OSError as error: raise LookupError(B) from error\n"
    )
    execute(tmp_path, sys.executable, str(script))
    (record,) = node.wait_records(1)
    assert {"sluice", "millstone", "barley"} & set(record["code_words"]) == {"sluice", "millstone"}

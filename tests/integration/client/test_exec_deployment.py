"""`exec` learns the service, release and environment from the `install()` of its command."""

import shlex
import subprocess
import sys

import msgspec
import pytest

from aggregator.client.deployment.announcement import EXEC_VARIABLE, NAMES
from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from tests.fleet.machines import wait_for
from tests.integration.fake_node import FakeNode, read_spool
from tests.integration.forked_programs import start_command
from tests.integration.programs import PATIENT, ROOT, SECONDS, environment, run

PYTHON = shlex.quote(sys.executable)
LEARNED = ("embedder", "1.5.0", "staging")
INSTALL = f"install{LEARNED}\n"
GRANDCHILD = """
if not os.fork():
    os.wait() if os.fork() else install("helper", "9")
    os._exit(0)
os.wait()
"""
INVALID_MESSAGES = """
import select, socket
from aggregator.client.deployment.announcement import EXEC_VARIABLE, name_socket
other = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
other.connect(name_socket(os.environ[EXEC_VARIABLE]))
for _ in range(600):
    other.send(b"\\xff")
select.select([], [other], [])
install("embedder", "1.5.0", "staging")
other.send(b"\\0".join([b"wrong token", b"1", b"other", b"9", b"test"]))
"""


@pytest.fixture
def node(tmp_path):
    with FakeNode(tmp_path / "ingest.sock") as node:
        yield node


@pytest.fixture
def start(tmp_path):
    """Start a shell script under `exec`. Its Python program runs `code`, and is then killed."""

    def start(code, *options, before="", **variables):
        program = f"import os\nfrom aggregator import install\n{code}\nos.kill(os.getpid(), 9)"
        (tmp_path / "worker.py").write_text(program)
        (tmp_path / "run.sh").write_text(f"{before}\n{PYTHON} worker.py\nexit $?")
        return start_command(
            [sys.executable, "-m", "aggregator", "exec", *options, "--", "sh", "run.sh"],
            cwd=tmp_path,
            env=environment(tmp_path, PYTHONPATH=f"{PATIENT}:{ROOT}") | variables,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
        )

    return start


def finish(process):
    process.communicate(timeout=SECONDS)
    assert process.returncode == 137


def read_names(record):
    return tuple(record.get(name, "") for name in NAMES)


def test_a_kill_has_the_names_of_the_program_and_keeps_its_signature(start, node):
    finish(start("install()"))
    finish(start(INSTALL))
    records = node.wait_records(2)
    assert [read_names(each) for each in records] == [("run.sh", "", ""), LEARNED]
    assert len({sign(msgspec.convert(each, ErrorRecord)).name for each in records}) == 1


CASES = {
    "a default service with a release": ("install(release=b'abc\\n')", "", ("worker", "abc", "")),
    "a second call": (INSTALL + "install('worker')", "", ("worker", "", "")),
    "an earlier step": (INSTALL, f"{PYTHON} -c 'import aggregator as a; a.install(\"db\")'", LEARNED),
    "a grandchild": (INSTALL + GRANDCHILD, "", LEARNED),
    "closed descriptors": ("os.closerange(0, 1024)\n" + INSTALL, "exec >log 2>&1", LEARNED),
    "invalid messages beyond the queue's size": (INVALID_MESSAGES, "", LEARNED),
    "our own command": ("", f"echo | {PYTHON} -m aggregator follow", ("run.sh", "", "")),
}


@pytest.mark.long
@pytest.mark.parametrize("case", CASES)
def test_the_latest_call_of_the_outermost_program_counts(start, node, case):
    code, before, expected = CASES[case]
    finish(start(code, before=before))
    assert [read_names(each) for each in node.wait_records(1)] == [expected]


@pytest.mark.long
def test_each_option_or_variable_of_exec_overrides_only_its_own_name(start, node):
    finish(start(INSTALL, "--service", "batch", "--environment", "test"))
    finish(start(INSTALL, AGGREGATOR_SERVICE="batch", AGGREGATOR_RELEASE="2"))
    names = [read_names(each) for each in node.wait_records(2)]
    assert names == [("batch", "1.5.0", "test"), ("batch", "2", "staging")]


@pytest.mark.long
def test_a_hang_and_a_later_kill_each_have_the_names_of_their_time(start, node):
    def find(word):
        return [each for each in node.records if word in each["type"] and each.get("logs")]

    code = INSTALL + "os.write(2, b'ready\\n'); os.read(0, 1); install('embedder', '1.6.0')"
    with start(code, "--silence", "200ms") as process:
        wait_for(lambda: find("Hang"))
        finish(process)
    wait_for(lambda: find("run.sh"))
    hang, kill = find("Hang")[0], find("run.sh")[0]
    assert (hang["message"], read_names(hang)) == ("no output from run.sh", LEARNED)
    assert read_names(kill) == ("embedder", "1.6.0", "")


@pytest.mark.long
def test_calls_of_install_do_not_end_a_silence(start, node):
    code = f"import select\nwhile not select.select([0], [], [], 0.01)[0]: {INSTALL}"
    with start(code, "--silence", "500ms") as process:
        assert node.wait_records(1)[0]["type"] == "Hang"
        finish(process)


@pytest.mark.long
def test_a_scheduled_job_keeps_its_identity_and_shares_its_service_with_its_error(start, tmp_path):
    """Only the service links the two, so that a monthly job gets an issue at its first failure."""
    finish(start(INSTALL, "--every", "30d", PYTHONPATH=str(ROOT)))  # No node runs, so do not wait.
    (path,) = (tmp_path / "spool").glob("*.check-in*")
    job = msgspec.json.decode(path.read_bytes())["check_in"]
    (spool,) = set(path.parent.glob("*.spool")) - {path}
    assert (job["name"], read_names(job)) == ("run.sh", ("run.sh", "", ""))
    assert [read_names(each) for each in read_spool(spool)[1]] == [("run.sh", *LEARNED[1:])]


@pytest.mark.long
def test_a_program_that_outlives_exec_reports_as_usual_and_without_the_token(tmp_path, node):
    code = "import aggregator; aggregator.install(); aggregator.report('late')"
    assert run(tmp_path, code, **{EXEC_VARIABLE: "ab" * 16}).stderr == ""
    assert EXEC_VARIABLE not in str(node.wait_records(1))

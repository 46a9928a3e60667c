"""Workers that collect only their own files must together run every test exactly once."""

import pytest

from tests.forked_pytest import run_pytest

__all__ = ["run_pytest"]
pytestmark = pytest.mark.long

FILES = [f"test_{number}.py" for number in range(8)]
TEST = """\
import os

def test_it():
    with open("ran", "a") as ran:
        ran.write(f"{os.path.basename(__file__)} {os.environ['PYTEST_XDIST_WORKER']}\\n")
"""


def run_shared(run_pytest, directory, *arguments):
    """Returns the exit status, and the file and the worker of each test that ran."""
    for name in FILES:
        (directory / name).write_text(TEST)
    (directory / "ran").touch()
    done = run_pytest(directory, "-p", "xdist.plugin", "-p", "tests.shares", "-n", "2", *arguments)
    return done.returncode, [line.split() for line in (directory / "ran").read_text().splitlines()]


def test_every_file_runs_once_and_one_failure_fails_the_run(run_pytest, tmp_path):
    (tmp_path / "test_wrong.py").write_text("def test_it():\n    assert False\n")
    status, ran = run_shared(run_pytest, tmp_path)
    assert status == pytest.ExitCode.TESTS_FAILED
    assert sorted(name for name, _ in ran) == FILES
    assert {worker for _, worker in ran} == {"gw0", "gw1"}


def test_named_test_runs_once_and_passes_although_a_worker_has_nothing_to_do(run_pytest, tmp_path):
    status, ran = run_shared(run_pytest, tmp_path, "test_3.py::test_it")
    assert (status, [name for name, _ in ran]) == (pytest.ExitCode.OK, ["test_3.py"])


@pytest.mark.parametrize(
    "text", ["import nothing_of_this_name", "import os\ndef test_it(): os._exit(0)"]
)
def test_file_that_cannot_be_imported_or_ends_its_worker_fails_the_run(run_pytest, tmp_path, text):
    (tmp_path / "test_wrong.py").write_text(text)
    status, _ = run_shared(run_pytest, tmp_path)
    assert status in (pytest.ExitCode.TESTS_FAILED, pytest.ExitCode.INTERRUPTED)

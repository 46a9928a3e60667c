"""`make test-failed` repeats the tests that failed in any earlier run, and no other test."""

import pytest

from tests.failed import NOTHING_FAILED
from tests.forked_pytest import run_pytest

__all__ = ["run_pytest"]
pytestmark = pytest.mark.long

SHARES = ("-p", "tests.shares", "-n", "2")
REPEAT = (*SHARES, "-p", "tests.failed", "-m", "")
TESTS = """\
import os, pytest

open(f"{__name__}.imported", "w").close()

@pytest.mark.parametrize("case", ["good", "bad one"])
def test_it(case):
    with open("ran", "a") as ran:
        ran.write(f"{__name__} {case}\\n")
    assert case == "good" or not os.path.exists(f"{__name__}.broken")
"""


@pytest.fixture
def run(run_pytest, tmp_path):
    """The function returns the exit status, the tests that ran, and the output."""
    (tmp_path / "pytest.ini").write_text("[pytest]\naddopts = -m 'not slow'\nmarkers = slow")

    def run_with(*arguments):
        (tmp_path / "ran").write_text("")
        done = run_pytest(tmp_path, "-p", "xdist.plugin", *arguments)
        ran = sorted((tmp_path / "ran").read_text().splitlines())
        return done.returncode, ran, done.stdout + done.stderr

    return run_with


def test_failures_of_several_runs_are_repeated_until_they_pass(run, tmp_path):
    """This test is expensive, because xdist starts each worker in a new interpreter."""
    (tmp_path / "test_quick.py").write_text(TESTS)
    (tmp_path / "test_sound.py").write_text(TESTS)
    (tmp_path / "test_slow.py").write_text(TESTS + "pytestmark = pytest.mark.slow")
    (tmp_path / "test_quick.broken").touch()
    (tmp_path / "test_slow.broken").touch()
    run(*SHARES)
    run("-n", "2", "--dist", "loadfile", "-m", "slow")
    (tmp_path / "test_sound.imported").unlink()

    (tmp_path / "test_quick.broken").unlink()
    assert run(*REPEAT, "-k", "quick")[:2] == (0, ["test_quick bad one"])
    assert run(*REPEAT)[:2] == (1, ["test_slow bad one"])
    (tmp_path / "test_slow.broken").unlink()
    assert run(*REPEAT)[:2] == (0, ["test_slow bad one"])
    assert run(*REPEAT) == (0, [], f"Exit: {NOTHING_FAILED}\n")
    assert not (tmp_path / "test_sound.imported").exists()


def test_file_that_could_not_be_imported_is_repeated_whole(run, tmp_path):
    (tmp_path / "test_new.py").write_text("import nothing_of_this_name")
    run(*SHARES)
    assert run(*REPEAT)[0] != 0
    (tmp_path / "test_new.py").write_text(TESTS)
    assert run(*REPEAT)[:2] == (0, ["test_new bad one", "test_new good"])
    assert NOTHING_FAILED in run(*REPEAT)[2]


def test_renamed_test_makes_no_other_test_run(run, tmp_path):
    (tmp_path / "test_old.py").write_text("def test_former(): assert False")
    run()
    (tmp_path / "test_old.py").write_text(TESTS)
    status, ran, output = run(*REPEAT)
    assert (status, ran) == (0, [])
    assert "no longer exist" in output

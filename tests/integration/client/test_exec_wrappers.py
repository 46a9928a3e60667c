"""A crash that the library has reported counts once, whatever status a wrapper makes of it."""

import shlex

import pytest

from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import run, shell_python

LONG = pytest.mark.long
EXEC = "import sys; from aggregator.reporters.exec.options import execute; sys.exit(execute({!r}, use_config=None))"
FILES = {
    "crash.py": "import aggregator; aggregator.install(); raise KeyError('shard')",
    "note.py": "import aggregator; aggregator.install(); e = KeyError(); e.add_note('cannot load it'); raise e",
    "other.py": "raise OSError('no room')",
    "Makefile": "all:\n\t$(PYTHON) crash.py\n",
}


def list_records(folder, script):
    for name, text in FILES.items():
        (folder / name).write_text(text)
    script = f"cd {folder}; export PYTHON={shlex.quote(shell_python())}; {script}"
    with FakeNode(folder / "ingest.sock") as node:
        assert run(folder, EXEC.format(["sh", "-c", script])).returncode > 1
    return node.records


@pytest.mark.parametrize(
    "script",
    [
        "make",
        *(
            pytest.param(each, marks=LONG)
            for each in (
                "echo part | xargs $PYTHON crash.py",
                "make 2>&1",
                "$PYTHON crash.py 2>log || exit 2",
                "$PYTHON crash.py || { seq 500 >&2; exit 2; }",
                "$PYTHON crash.py >log 2>&1 || { echo 'job failed' >&2; exit 2; }",
                "$PYTHON crash.py || { echo 'task: Failed to run task \"x\": exit status 1' >&2; exit 201; }",
                "$PYTHON note.py || exit 2",
                "$PYTHON note.py 2>&1 || exit 2",
            )
        ),
    ],
)
def test_wrapper_that_passes_the_failure_on_adds_no_error(tmp_path, script):
    assert [record["type"] for record in list_records(tmp_path, script)] == ["KeyError"]


@LONG
@pytest.mark.parametrize(
    ("script", "message"),
    [
        ("$PYTHON crash.py; echo 'cannot upload the results' >&2; exit 2", "cannot upload the results"),
        ("$PYTHON crash.py 2>&1; echo 'cannot upload the results'; exit 2", "cannot upload the results"),
        ("$PYTHON crash.py 2>log; ls /absent", "cannot access"),
        ("$PYTHON crash.py; $PYTHON other.py || exit 2", "OSError: no room"),
        ("$PYTHON crash.py 2>log; kill -SEGV $$", "invalid memory access"),
    ],
)
def test_wrapper_with_a_cause_of_its_own_is_a_second_error(tmp_path, script, message):
    crash, second = list_records(tmp_path, script)
    assert crash["type"] == "KeyError"
    assert message in second["message"]


@LONG
def test_node_decides_about_a_crash_that_an_earlier_library_has_not_named(tmp_path):
    crash, again = list_records(tmp_path, "AGGREGATOR_SHOWN= $PYTHON crash.py || exit 2")
    assert 0 < again["unless_since"] < crash["time"]

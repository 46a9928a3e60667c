"""`aggregator pulls try` with an engine and without a configured check, in the real sandbox."""

import json
import os
import subprocess
import sys

import pytest

from node.sandbox import LIMITS
from tests import forked
from tests.isolation import own_variables
from tests.needs import needs_sandbox
from tests.packages import QUICK_VENV
from tests.packages.registry import serve_registry

ERROR = 'Traceback (most recent call last):\n  File "/srv/rates.py", line 1, in rate\n    pass\nKeyError: 7\n'
TESTS = """\
import unittest, rates
class Rates(unittest.TestCase):
    def test_old(self): self.fail()
    def test_form(self): assert open("form.txt", "rb").read() == b"a\\r\\n"
    def test_dropped(self): pass
"""
FILES = {
    ".gitattributes": "*.txt eol=crlf\n",
    ".github/workflows/ci.yml": "on: push\njobs: {a: {runs-on: ubuntu-24.04, steps: [run: python -m unittest]}}",
    "form.txt": "a\n",
    "rates.py": "RATES = {}\n",
    "test_rates.py": TESTS,
}
REPAIR = """\
echo 'RATES = {7: 1}' >rates.py
sed -i 's/test_dropped.*/test_seven(self): rates.RATES[7]/' test_rates.py
echo 'The rate was missing.' >"$TMPDIR/explanation"
"""


def try_engine(tmp_path, engine, *options, **variables):
    return run_engine(tmp_path, engine, *options, **variables).stdout


def run_engine(tmp_path, engine, *options, files=FILES, **variables):
    for path, text in (files | QUICK_VENV | {"engine.sh": engine}).items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text)
    variables |= {
        "PATH": os.environ["PATH"],
        "HOME": str(tmp_path),
        **own_variables(),
        **forked.ENVIRONMENT,
        "AGGREGATOR_PULLS_ENGINE": "sh,engine.sh",
    }
    command = [sys.executable, "-m", "aggregator", "pulls", "try", "--checkout", tmp_path, *options]
    with (
        serve_registry() as index
    ):  # If the workflow's check cannot run, the guessed check installs pytest.
        variables |= index | {"AGGREGATOR_PULLS_ENVIRONMENT": ",".join(index)}
        done = forked.run(command, cwd=forked.ROOT, env=variables, given=ERROR, timeout=LIMITS.seconds)
    assert done.returncode == 0, done.stderr
    return done


@pytest.mark.long
@needs_sandbox
def test_check_of_the_workflow_gives_the_comparison_and_the_doubt(tmp_path):
    files = FILES | {".github/workflows/gpu.yml": "on: push\njobs: {b: {runs-on: self-hosted}}"}
    tried = json.loads(run_engine(tmp_path, REPAIR, "--json", files=files).stdout)
    assert "+RATES = {7: 1}" in tried["fix"]["diff"]
    assert tried["check"].endswith("python -m unittest")
    for kind, name in {
        "repaired": "test_seven",
        "still_red": "test_old",
        "lost": "test_dropped",
    }.items():
        (found,) = tried["comparison"][kind]
        assert name in found
        assert name in tried["reason"]
    assert "test_dropped" in tried["approval"]
    assert "`.github/workflows/gpu.yml`, which may use a self-hosted runner" in tried["approval"]


@pytest.mark.long
@needs_sandbox
def test_check_is_recommended_only_after_it_has_run(tmp_path):
    """It takes several CPU seconds, because it makes three attempts, and one of them installs pytest."""
    assert "python -m unittest" in run_engine(tmp_path, REPAIR).stderr
    assert run_engine(tmp_path, REPAIR, "--no-check").stderr == ""
    without_tests = {path: text for path, text in FILES.items() if path.startswith(".github")}
    done = run_engine(tmp_path / "other", REPAIR, files=without_tests | {"unittest.py": "exit(127)"})
    assert "cannot run" in done.stdout
    assert done.stderr == ""


@needs_sandbox
def test_check_that_cannot_run_keeps_the_engine_from_starting(tmp_path):
    tried = json.loads(try_engine(tmp_path, REPAIR, "--json", AGGREGATOR_PULLS_CHECK="absent-program"))
    assert "absent-program" in tried["cannot_run"]
    assert (tried["fix"], tried["diagnosis"]) == (None, "")


@pytest.mark.long
@needs_sandbox
def test_diagnosis_of_an_engine_that_declines_is_shown_once(tmp_path):
    text = try_engine(tmp_path, REPAIR.splitlines()[-1], AGGREGATOR_PULLS_CHECK="python3,-m,unittest")
    assert text.startswith("No fix")
    assert text.count("The rate was missing.") == 1


@pytest.mark.long
@needs_sandbox
def test_task_for_a_clone_has_the_last_commit_of_the_failing_line(tmp_path):
    (tmp_path / "rates.py").write_text("pass\n")
    git = ["git", "-C", tmp_path, "-c", "user.name=writer", "-c", "user.email=writer@localhost"]
    for arguments in (["init", "-q"], ["add", "."], ["commit", "-qm", "Add the rates"]):
        subprocess.run([*git, *arguments], check=True)
    quote = 'sed -n "/^# Commits/,\\$p" "$1" >"$TMPDIR/explanation"'
    tried = json.loads(
        run_engine(tmp_path, quote, "--json", files=FILES | {"rates.py": "pass\n"}).stdout
    )
    assert 'The commit "Add the rates" last changed line 1 of "rates.py".' in tried["diagnosis"]
    assert "--- rates.py\n@@ -0,0 +1 @@\n+pass" in tried["diagnosis"]


@pytest.mark.long
@needs_sandbox
def test_text_has_the_parts_of_the_draft_in_paragraphs(tmp_path):
    explain = (
        "printf 'Title: Add rate 7\\nCause: `RATES` lacks *7*.\\nPartial: 8 fails.' >$TMPDIR/explanation"
    )
    text = try_engine(tmp_path, REPAIR + explain, AGGREGATOR_PULLS_CHECK="python3,-m,unittest")
    paragraphs = text.split("\n\n")
    assert paragraphs.pop(1).startswith("It needs approval, because it skips or removes")
    assert paragraphs[:3] == [
        "engine: Add rate 7",
        "Cause: `RATES` lacks *7*.",
        "This fix is partial. 8 fails.",
    ]
    assert "    KeyError: 7" in paragraphs
    assert paragraphs[-1].startswith("diff --git")

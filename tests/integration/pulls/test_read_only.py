"""A check uses an existing environment in a home directory, in the real sandbox."""

import json
import os
import sys
import venv

import pytest

from tests import forked
from tests.needs import needs_sandbox

pytestmark = [pytest.mark.long, needs_sandbox]

TEST = "import unittest, heavy, cart\nclass T(unittest.TestCase):\n    def test_it(self): assert cart.mean(%s) == 0\n"
CRASH = """\
Traceback (most recent call last):
  File "/srv/shop/src/cart.py", line 2, in mean
    return sum(numbers) / len(numbers)
ZeroDivisionError: division by zero
"""
ENGINE = f"""\
#!/bin/sh
sed -i 's/len(numbers)/max(len(numbers), 1)/' src/cart.py
echo '{TEST % "[]"}' >test_empty.py
{{
    python -c 'import heavy, sys; print(sys.prefix)'
    cat "$XDG_CACHE_HOME/huggingface/hub/weights"
    touch "$VIRTUAL_ENV/planted" || echo unwritable
    test -e "$VIRTUAL_ENV/../.cache/huggingface/token" || echo no-token
}} >"$TMPDIR/explanation" 2>/dev/null
"""


def test_environment_and_engine_in_a_home_work_once_they_are_listed(tmp_path):
    home, clone, env = tmp_path / "ann", tmp_path / "ann/shop", tmp_path / "ann/env"
    venv.create(env, symlinks=True)
    (packages,) = env.glob("lib/*/site-packages")
    for path, text in {
        clone / "src/cart.py": "def mean(numbers):\n    return sum(numbers) / len(numbers)\n",
        clone / "test_cart.py": TEST % "[0]",
        clone / ".python-version": "3.99",
        packages / "heavy.py": "",
        packages / "editable.pth": f"{clone}/src",
        home / ".local/bin/repair": ENGINE,
        home / ".cache/huggingface/hub/weights": "cached\n",
        home / ".cache/huggingface/token": "secret",
    }.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o777)
    env.chmod(0o777)
    variables = {
        "HOME": str(home),
        "PATH": os.defpath,
        "AGGREGATOR_PULLS_CHECK": f"{env}/bin/python,-m,unittest",
        "AGGREGATOR_PULLS_ENGINE": "repair",
    }

    def run(*words, **more):
        command = [sys.executable, "-m", "aggregator", *words]
        return forked.run(command, given=CRASH, env=variables | forked.ENVIRONMENT | more)

    def try_fix(*listed):
        done = run(
            "pulls", "try", "--checkout", clone, "--json", AGGREGATOR_PULLS_READ_ONLY=",".join(listed)
        )
        return json.loads(done.stdout)

    assert f"add {home}/.local/bin to pulls.read_only" in try_fix("~/env")["reason"]
    tried = try_fix("~/env", "~/.local/bin", "~/.cache/huggingface/hub", "~/shop/src")
    assert "+++ b/src/cart.py" in tried["fix"]["diff"], tried
    assert tried["diagnosis"].split() == [str(env), "cached", "unwritable", "no-token"]
    assert "may hold secrets" in try_fix("/etc")["reason"]
    assert (
        "its file 'token' may hold credentials: list only" in try_fix("~/.cache/huggingface")["reason"]
    )

    config = ("--config", tmp_path / "config.toml")
    (tmp_path / "config.toml").touch()
    assert "many programs" in run("config", "set", "pulls.read_only", "~/.cache", *config).stderr
    for listed, state in (("~/env", "ok"), ("~/.cache/huggingface", "problem")):
        findings = run(
            "doctor", "--offline", "--json", *config, AGGREGATOR_PULLS_READ_ONLY=listed
        ).stdout
        assert [each["state"] for each in json.loads(findings) if each["check"] == "read_only"] == [
            state
        ]

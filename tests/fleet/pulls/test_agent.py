"""The real mini-swe-agent in the real sandbox, with a scripted model on loopback. Each node downloads it."""

import json
import subprocess
import time
import venv

import pytest

from aggregator.pulls.fixers.engine import engine_fix
from node.config.values import Secret
from node.pulls.agent.models import LanguageModel
from node.pulls.agent.setup import agent_command
from tests.fleet.filing_node import EAGER
from tests.fleet.workflows import Workflows
from tests.integration.projects import INDEX, check_fix
from tests.integration.pulls.fixers.test_engine import (
    EXPLAIN,
    FINISH,
    KEY,
    PROJECT,
    PROVE,
    REPAIR,
    serve_model,
)
from tests.needs import needs_sandbox
from tests.refactorings import make_failure
from tests.unit.ci_logs import step
from tests.unit.pulls.fixers.test_engine_fix import RECORD

pytestmark = [pytest.mark.slow, needs_sandbox]

GREET = """
echo 'greet = lambda name: f"Hello, {name}"' >greet.py
printf 'from greet import greet\\ndef test_greet(): assert greet("you") == "Hello, you"\\n' >test_greet.py
"""


def start_with_model(start, shop, address):
    return start(
        changed={
            "pulls.repositories": [shop.name],
            "pulls.model": "openai/gpt-5",
            "pulls.environment": list(INDEX),
        },
        environment={"OPENAI_API_KEY": KEY, "OPENAI_BASE_URL": address, **INDEX},
        program=EAGER,
    )


def wait_for_drafts(shop, node, count):
    """The newest one."""
    end = time.monotonic() + 1800
    while len(pulls := shop.github.get("pulls").json()) < count:
        assert not [row for row in node.cli("pulls", "list") if row["state"] == "refused"]
        assert time.monotonic() < end
        time.sleep(2)
    return pulls[0]


def test_logic_bug_and_labelled_issue_each_become_a_draft(shop, start):
    files = PROJECT | {"greet.py": 'greet = lambda name: f"Helo, {name}"\n'}
    shop.hub.steer("/commits", {"repository": shop.name, "files": files})
    with serve_model("env", REPAIR, PROVE, EXPLAIN, FINISH, GREET) as (address, requests):
        node = start_with_model(start, shop, address)
        node.report({"type": "ZeroDivisionError", "message": "division by zero", "count": 3})
        first = wait_for_drafts(shop, node, 1)
        issue = {
            "title": "The greeting has a typo",
            "labels": ["auto-heal"],
            "login": "writer",
            "permission": "push",
        }
        shop.hub.steer("/issues", {"repository": shop.name, **issue})
        second = wait_for_drafts(shop, node, 2)
    for pull, test in ((first, "test_empty.py"), (second, "test_greet.py")):
        before, _, after = pull["body"].partition("**passes**")
        assert pull["draft"]
        assert f"Without the change, `{test}::" in before
        assert "The model `openai/" in before
        assert after.startswith(", and so does 1 other test.")
    assert "LITELLM_LOCAL_MODEL_COST_MAP=True" in requests[1]
    assert issue["title"] in requests[-1]
    assert KEY not in "".join(requests)
    assert node.cli("pulls", "analyze")["fixers"][0]["proposed"] == 2


def test_bug_with_several_callers_becomes_one_draft(shop, start):
    shop.hub.steer("/commits", {"repository": shop.name, "files": PROJECT})
    failing = "mean.mean: return sum(values) / len(values)"
    pages = ("cart", "search", "invoice", "refund", "offers")
    with serve_model(REPAIR, PROVE, EXPLAIN, FINISH) as (address, requests):
        node = start_with_model(start, shop, address)
        node.report(*(make_failure(f"views.{each}: show_{each}()", failing) for each in pages))
        draft = wait_for_drafts(shop, node, 1)
        node.report(make_failure("views.account: show_account()", failing, count=3))
        node.bundles()
    assert draft["draft"]
    assert "Without the change, `test_empty.py::" in draft["body"]
    assert len({row["group"] for row in node.errors()}) == len(node.cli("pulls", "list")) == 1
    assert len(shop.github.get("pulls").json()) == 1
    assert len(requests) == 4


async def test_model_without_a_price_stops_after_50_steps_and_its_fallback_at_the_cost():
    with (
        serve_model(*["true"] * 99, name="local") as (own, steps),
        serve_model(*["true"] * 99) as (paid, calls),
    ):
        models = [
            LanguageModel("openai/local", own, Secret(KEY)),
            LanguageModel("openai/gpt-5", paid, Secret(KEY)),
        ]
        fix = engine_fix(agent_command(0.0003), ("true",), RECORD)
        checked = await check_fix(fix, PROJECT, models=models, online=True)
    assert (len(steps), len(calls)) == (50, 3), checked.output
    assert "gpt-5 reached pulls.cost_per_attempt" in checked.output


def test_doctor_tries_the_model_with_the_key_of_the_node(start):
    with serve_model("echo ready") as (address, requests):
        node = start(
            changed={"pulls.model": "openai/gpt-5", "pulls.environment": list(INDEX)},
            environment={"OPENAI_API_KEY": KEY, "OPENAI_BASE_URL": address, **INDEX},
        )
        del node.environment["OPENAI_API_KEY"], node.environment["OPENAI_BASE_URL"]
        (finding,) = node.cli("doctor", "--model")
    assert "called a tool" in finding["found"]
    assert len(requests) == 2


JWT_STEPS = ("pip install -r requirements.txt", "python -m pytest")
JWT_PROJECT = {
    "requirements.txt": "PyJWT\npytest\n",
    "login.py": 'import jwt\n\ndef ticket(user):\n    return jwt.encode({"sub": user}, "k" * 32).decode()\n',
    "test_login.py": 'from login import ticket\n\ndef test_ticket():\n    assert ticket("ann").count(".") == 2\n',
    ".github/workflows/ci.yml": "name: CI\non: push\njobs:\n  build:\n    runs-on: ubuntu-24.04\n    steps:\n"
    + "".join(f"      - run: {each}\n" for each in JWT_STEPS),
}


def run_jwt_job(folder, version):
    """The real log of the job on a day when `version` was the newest release of PyJWT."""
    venv.create(folder / ".venv", with_pip=True)
    for name, text in (JWT_PROJECT | {"newest.txt": f"PyJWT=={version}"}).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    log = ""
    for command in JWT_STEPS:
        script = f"PIP_CONSTRAINT=newest.txt .venv/bin/{command} 2>&1"
        done = subprocess.run(
            ["sh", "-c", script], cwd=folder, capture_output=True, text=True, check=False
        )
        log += step(command, done.stdout, done.returncode)
    return log


def test_task_names_the_release_that_broke_ci_and_its_pin_becomes_a_draft(shop, start, tmp_path):
    ci = Workflows(shop)
    ci.push(JWT_PROJECT)
    ci.run("success", log=run_jwt_job(tmp_path / "green", "1.7.1"))
    ci.run("failure", log=run_jwt_job(tmp_path / "red", "2.0.0"))
    with serve_model("sed -i 's/PyJWT/PyJWT<=1.7.1/' requirements.txt", FINISH) as (address, requests):
        node = start(
            changed={
                "ci.enabled": True,
                "pulls.repositories": [shop.name],
                "pulls.model": "openai/gpt-5",
                "pulls.environment": list(INDEX),
            },
            environment={"OPENAI_API_KEY": KEY, "OPENAI_BASE_URL": address, **INDEX},
            program=EAGER,
        )
        pull = wait_for_drafts(shop, node, 1)
    assert "Since the last green run: pyjwt 1.7.1 → 2.0.0." in str(json.loads(requests[0]))
    assert pull["draft"]
    assert "test_login.py::test_ticket" in pull["body"]
    assert [each["filename"] for each in shop.github.get("pulls/2/files").json()] == ["requirements.txt"]

"""One fix from its draft to its revert, with a real node, sandbox and mini-swe-agent, and a scripted model."""

import base64

import httpx
import pytest

from tests.fleet.filing_node import EAGER
from tests.fleet.shop import eventually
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

pytestmark = [pytest.mark.long, needs_sandbox]

ERROR = {"type": "ZeroDivisionError", "message": "division by zero", "count": 3}
LINT = "mean.py:1:1: E731 Do not assign a `lambda` expression, use a `def`"
LOG = f"##[group]Run ruff check\nruff check\n##[endgroup]\n{LINT}\n##[error]Process completed with exit code 1.\n"
WORDS = "Please call the argument numbers."
SCRIPT = (
    *(REPAIR, PROVE, EXPLAIN, FINISH),
    *("echo 'def mean(values): return sum(values) / (len(values) or 1)' >mean.py", FINISH),
    *("sed -i s/values/numbers/g mean.py", FINISH),
)


def test_fix_is_followed_from_its_draft_to_its_revert(shop, start, agent_cache):
    """It takes many CPU seconds, because each of three rounds unpacks the real agent and imports LiteLLM."""

    def steer(path, **fields):
        return shop.hub.steer(path, {"repository": shop.name, **fields})

    def wait(look, what):
        return eventually(look, what, 600, lambda: f"{shop.issues()}\n{node.story()}")

    def pull():
        return next(iter(shop.github.get("pulls").json()), None)

    def code():
        file = shop.github.get(f"contents/mean.py?ref={pull()['head']['sha']}").json()
        return base64.b64decode(file["content"]).decode()

    def review(event, body):
        token = steer("/tokens", login="alice", permission="push")["token"]
        headers = {"Authorization": f"token {token}"}
        httpx.post(
            f"{draft['url']}/reviews", json={"event": event, "body": body}, headers=headers
        ).raise_for_status()

    steer("/commits", files=PROJECT)
    with serve_model(*SCRIPT) as (address, prompts):
        variables = {
            "OPENAI_API_KEY": KEY,
            "OPENAI_BASE_URL": address,
            "XDG_CACHE_HOME": str(agent_cache),
        }
        node = start(
            changed={
                "pulls.repositories": [shop.name],
                "pulls.model": "openai/gpt-5",
                "pulls.check": ["python3", "-m", "unittest"],
            },
            environment=variables,
            program=EAGER,
        )
        node.report(ERROR | {"release": "1"})
        draft = wait(pull, "the draft")
        assert draft["draft"]

        jobs = [{"name": "lint", "conclusion": "failure", "log": LOG}]
        steer("/runs", sha=draft["head"]["sha"], conclusion="failure", jobs=jobs)
        wait(lambda: "def mean" in code(), "the second round")
        assert "E731" in prompts[-1]
        assert "+mean = lambda" in prompts[-1]

        review("REQUEST_CHANGES", WORDS)
        wait(lambda: "numbers" in code(), "the third round")
        assert WORDS in prompts[-1]

    review("APPROVE", "")
    steer("/checks", sha=pull()["head"]["sha"], conclusion="success")
    wait(lambda: not pull()["draft"], "ready")
    shop.act("merge", draft["number"])
    wait(lambda: node.cli("pulls", "list")[0]["state"] == "merged", "the merge")

    def has_heard_of_relapse():
        node.report(ERROR | {"release": "2"})
        return any("despite" in each["body"] for each in shop.github.get("issues/1/comments").json())

    wait(has_heard_of_relapse, "the relapse")
    shop.act("comment", 1, body="/revert")
    revert = wait(pull, "the revert")
    assert revert["draft"]
    assert code() == PROJECT["mean.py"]
    assert shop.github.get(f"contents/test_empty.py?ref={revert['head']['sha']}").status_code == 404

"""The keys of the coding agent, and the check that it gets if none is configured."""

from types import SimpleNamespace

import pytest

from aggregator.pulls.checks.suggest import suggest_check
from node.config import SetupError
from node.config.schema import Pulls
from node.pulls.agent.models import find_models
from node.pulls.agent.trial import read_results, try_models
from node.sandbox import agent


def test_key_goes_only_to_its_provider(tmp_path):
    def keys(fallback, **variables):
        config = Pulls(model="claude-sonnet-4-5", fallback_model=fallback)
        return [
            each.key.reveal()
            for each in find_models(config, {"CREDENTIALS_DIRECTORY": str(tmp_path), **variables})
        ]

    for saved in (b"first\n", "first\r\n".encode("utf-16"), b'# mine\nexport ANTHROPIC_API_KEY="first"'):
        (tmp_path / "model-key").write_bytes(saved)
        assert keys("anthropic/claude-haiku-4-5") == ["first", "first"]
    assert keys("gpt-5", OPENAI_API_KEY="second") == ["first", "second"]
    with pytest.raises(SetupError, match="fallback-model-key or OPENAI_API_KEY"):
        keys("gpt-5")


def test_own_server_needs_no_key():
    (model,) = find_models(Pulls(model="coder", model_url="http://127.0.0.1:8000/v1"), {})
    assert (model.name, model.url) == ("openai/coder", "http://127.0.0.1:8000/v1")


def test_both_models_get_the_limits_of_an_answer():
    config = Pulls(model="a", fallback_model="b", model_timeout=60, model_tokens=99)
    models = find_models(config, {"OPENAI_API_KEY": "key"})
    assert [(each.timeout, each.tokens) for each in models] == [(60, 99)] * 2


async def test_trial_says_why_it_cannot_begin():
    for config, remedy in [
        (Pulls(), "set pulls.model"),
        (Pulls(model="gpt-5"), "OPENAI_API_KEY"),
        (Pulls(model="gpt-5", network=False), "pulls.network"),
        (Pulls(model="gpt-5", engine=("repair",)), "clear one"),
    ]:
        (finding,) = await try_models(config, {})
        assert remedy in finding.mend
    (finding,) = read_results("Retrying\nERROR: No matching distribution\n")
    assert finding.found == "the coding agent did not start: ERROR: No matching distribution"


def test_check_is_suggested_from_the_files():
    package = '[build-system]\nrequires = []\n[project.optional-dependencies]\ntest = ["x"]'
    for files, part in [
        ({"a.py": "", "requirements.txt": ""}, "-r requirements.txt && python -m pytest"),
        ({"a.py": "", "pyproject.toml": package}, "-e '.[test]'"),
        ({"a.py": "", "pyproject.toml": '[project]\ndependencies = ["a>1"]'}, "pytest 'a>1'"),
        ({"a.py": "", "pyproject.toml": "[broken", "uv.lock": ""}, "uv run --frozen"),
        ({"manage.py": "import django"}, "manage.py test"),
        ({"manage.py": "import click"}, "pytest"),
        ({"package.json": '\ufeff{"scripts": {"test": "jest"}}', "package-lock.json": ""}, "npm ci"),
        ({"a.py": "", "pyproject.toml": '[tool.poetry.dev-dependencies]\nmock = "^5"'}, "pytest mock"),
        ({"go.mod": "", "tools/a.py": ""}, "go test"),
        ({"Makefile": "test:\n\t./run"}, "make test"),
    ]:
        assert part in suggest_check(files), files
    assert suggest_check({"package.json": "[]", "README.md": ""}) == ""


class BusyError(Exception):
    status_code = 429

    def __init__(self):
        self.litellm_response_headers = {"retry-after": "90"}


def test_each_wait_restarts_the_time_for_an_answer_and_endless_waits_end(monkeypatch):
    clock, times_left = SimpleNamespace(now=0, alarm=60), []

    def sleep(seconds):
        clock.now += seconds
        assert clock.now < clock.alarm

    def send(_):
        times_left.append(clock.alarm - clock.now)
        raise BusyError

    monkeypatch.setattr(agent, "time", SimpleNamespace(monotonic=lambda: clock.now, sleep=sleep))
    monkeypatch.setattr(agent, "set_alarm", lambda moment: setattr(clock, "alarm", moment))
    client, model = SimpleNamespace(_query=send), agent.Model("openai/a", "", "", "", timeout="60")
    agent._obey_retry_after(client, model, agent.Meter(), agent.SECONDS)
    with pytest.raises(Exception, match="it asks to wait another 90 s"):
        client._query([])
    assert times_left == [60] * (1 + agent.WAITS)
    assert clock.now == 90 * agent.WAITS

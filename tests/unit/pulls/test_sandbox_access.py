"""A model's key stays in the node, while the operator's other variables enter the sandbox."""

import pytest

from node.config import SetupError
from node.config.schema import Pulls
from node.pulls.agent.access import plan_access
from node.pulls.agent.models import find_models
from node.sandbox.network.models import name_route

KEY = "key-of-the-model"


def plan(environment, has_agent=False, **settings):
    config = Pulls(environment=tuple(environment), **settings)
    variables, network = plan_access(
        config, environment, find_models(config, environment) if has_agent else ()
    )
    return variables, {name: (each.url, each.key.reveal()) for name, each in network.models.items()}


@pytest.mark.parametrize("has_agent", [True, False])
def test_key_of_the_built_in_agent_stays_outside_even_if_it_is_listed(has_agent):
    environment = {
        "ANTHROPIC_API_KEY": f"{KEY}\n",
        "LLM_KEY": KEY,
        "OPENAI_API_KEY": "key-for-the-tests",
    }
    variables, servers = plan(environment, has_agent, model="anthropic/a", fallback_model="anthropic/b")
    assert KEY not in repr(variables)
    assert variables["OPENAI_API_KEY"] == "key-for-the-tests"
    assert list(servers.values()) == [("https://api.anthropic.com", KEY)] * 2 * has_agent


def test_agent_does_not_learn_the_password_of_its_server():
    config, url = Pulls(model="openai/a"), "http://me:hunter2@gpu1:8000/v1"
    environment = {"OPENAI_BASE_URL": url}
    variables, network = plan_access(config, environment, find_models(config, environment))
    assert variables["AGENT_MODEL_URL"] == "http://gpu1:8000/v1"
    assert (variables["AGENT_MODEL_ROUTE"], network.models["model"].url) == (name_route("model"), url)


@pytest.mark.parametrize(
    ("name", "provider", "url"),
    [
        ("ANTHROPIC_API_KEY", "anthropic", "https://api.anthropic.com"),
        ("CLAUDE_CODE_OAUTH_TOKEN", "anthropic", "https://api.anthropic.com"),
        ("CODEX_API_KEY", "openai", "https://api.openai.com/v1"),
        ("OPENAI_API_KEY", "openai", "https://api.openai.com/v1"),
    ],
)
def test_engine_gets_the_address_of_the_node_instead_of_its_key(name, provider, url):
    address = f"{provider.upper()}_BASE_URL"
    variables, servers = plan({name: KEY, "NPM_TOKEN": "other", "COPY": KEY}, engine=("repair",))
    assert KEY not in repr(variables)
    assert variables == {name: "none", "NPM_TOKEN": "other", "COPY": "none"}
    _, network = plan_access(Pulls(environment=(name,), engine=("repair",)), {name: KEY})
    assert network.engine_variables[address] == name_route(provider)
    assert servers == {provider: (url, KEY)}
    assert plan({name: KEY, address: "http://own"}, engine=("repair",))[1] == {
        provider: ("http://own", KEY)
    }


def test_key_for_the_tests_enters_if_there_is_no_agent():
    assert plan({"OPENAI_API_KEY": KEY}) == ({"OPENAI_API_KEY": KEY}, {})


def test_fixer_runs_although_the_agent_has_no_key():
    assert plan({"A": "b"}, model="openai/a") == ({"A": "b"}, {})


def test_key_of_another_provider_needs_its_server():
    with pytest.raises(SetupError, match=r"set pulls\.model_url"):
        plan({"OPENROUTER_API_KEY": KEY}, True, model="openrouter/vendor/a")

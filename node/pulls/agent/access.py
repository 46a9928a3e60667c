"""The variables and the network that a sandbox gets. A model's key stays in the node, which adds it to each request."""

import re
from collections.abc import Iterable, Mapping, Sequence

from aggregator.client.settings import trim
from node.config import SetupError
from node.config.schema import Pulls
from node.config.values import Secret
from node.pulls.agent.models import PROVIDER_URLS, LanguageModel, find_models
from node.sandbox.network.gateway import Network
from node.sandbox.network.models import NO_KEY, SHORTEST_SECRET, ModelServer, name_route

# Claude Code, Codex and other engines read these keys. If several keys of a provider are set, the first one is used.
_ENGINE_KEYS = {
    "anthropic": ("ANTHROPIC_AUTH_TOKEN", "ANTHROPIC_API_KEY", "CLAUDE_CODE_OAUTH_TOKEN"),
    "openai": ("CODEX_API_KEY", "OPENAI_API_KEY"),
}


def plan_access(
    config: Pulls, environment: Mapping[str, str], models: Sequence[LanguageModel] = ()
) -> tuple[dict[str, str], Network | None]:
    """`models` are those of the built-in agent, if it runs in this sandbox. None means that there is no network."""
    variables = {name: environment[name] for name in config.environment if name in environment}
    servers = _route_engine(variables) if config.engine else {}
    for_engine = {
        name: name_route(provider) for provider in servers for name in _list_url_names(provider)
    }
    # The project's tests see only the addresses that the operator has listed.
    variables |= {name: url for name, url in for_engine.items() if name in variables}
    _remove_keys(
        variables, [each.key for each in servers.values()] or _list_agent_keys(config, environment)
    )
    for role, model in zip(("MODEL", "FALLBACK"), models, strict=False):
        url = model.url or PROVIDER_URLS.get(model.name.partition("/")[0], "")
        if url:
            servers[role.lower()] = ModelServer(url, model.key)
        variables |= describe_model(role, model, name_route(role.lower()) if url else "")
    return variables, Network(config.hosts, servers, for_engine) if config.network else None


def describe_model(role: str, model: LanguageModel, route: str) -> dict[str, str]:
    """The variables for `Model` in `node/sandbox/agent.py`. The agent sends its requests to `route`."""
    fields = {
        "NAME": model.name,
        "URL": re.sub("//[^/]*@", "//", model.url),
        "ROUTE": route,
        "PRICE": model.price,
        "TIMEOUT": str(float(model.timeout)),
        "TOKENS": str(model.tokens),
    }
    return {f"AGENT_{role}_{field}": value for field, value in fields.items()}


def _route_engine(variables: dict[str, str]) -> dict[str, ModelServer]:
    """Replace the keys in `variables`. Returns the servers to which they belong, by provider."""
    servers = dict[str, ModelServer]()
    for provider, key_names in _ENGINE_KEYS.items():
        keys = {name: key for name in key_names if (key := trim(variables.get(name, "")))}
        if not keys:
            continue
        url = next(filter(None, map(variables.get, _list_url_names(provider))), PROVIDER_URLS[provider])
        servers[provider] = ModelServer(trim(url), Secret(next(iter(keys.values()))))
        variables |= dict.fromkeys(keys, NO_KEY)
    return servers


def _list_url_names(provider: str) -> tuple[str, str]:
    return f"{provider.upper()}_BASE_URL", f"{provider.upper()}_API_BASE"


def _list_agent_keys(config: Pulls, environment: Mapping[str, str]) -> list[Secret]:
    try:
        return [each.key for each in find_models(config, environment)] if config.model else []
    except SetupError:  # A fixer must run even if the agent has no key.
        return []


def _remove_keys(variables: dict[str, str], keys: Iterable[Secret]) -> None:
    """The operator may have listed a model's key under any name."""
    secrets = [key.reveal() for key in keys if len(key.reveal()) >= SHORTEST_SECRET]
    for name, value in variables.items():
        if any(each in value for each in secrets):
            variables[name] = NO_KEY

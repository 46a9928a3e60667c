"""The language models of the coding agent, with their addresses and keys."""

import re
from collections.abc import Mapping
from typing import NamedTuple

from aggregator.client.settings import trim
from node.config.load import SetupError, find_credential
from node.config.schema import Pulls
from node.config.typed import BadFileError, read_saved_text
from node.config.values import Secret

KEY_CREDENTIAL, FALLBACK_CREDENTIAL = "model-key", "fallback-model-key"
# These providers need a key. Other providers may have their own way to log in.
PROVIDER_URLS = {"anthropic": "https://api.anthropic.com", "openai": "https://api.openai.com/v1"}


class LanguageModel(NamedTuple):
    name: str  # with its provider
    url: str  # empty: that of the provider
    key: Secret
    price: str = ""  # see `Price`; empty: that of LiteLLM's table
    timeout: float = Pulls().model_timeout  # seconds for one answer
    tokens: int = Pulls().model_tokens  # of one answer


def find_models(config: Pulls, environment: Mapping[str, str]) -> list[LanguageModel]:
    """The model, and its fallback. A key never goes to another provider. Raises `SetupError`."""
    first = _find(config.model, config.model_url, _read_key(environment, KEY_CREDENTIAL), environment)
    first = _configure(first, str(config.model_price), config)
    if not config.fallback_model:
        return [first]
    url, key = "", _read_key(environment, FALLBACK_CREDENTIAL)
    if not key and _provider(config.fallback_model) == _provider(config.model):
        url, key = first.url, first.key.reveal()
    second = _find(config.fallback_model, url, key, environment, FALLBACK_CREDENTIAL)
    return [first, _configure(second, str(config.fallback_model_price), config)]


def _configure(model: LanguageModel, price: str, config: Pulls) -> LanguageModel:
    return model._replace(price=price, timeout=config.model_timeout, tokens=config.model_tokens)


def _find(
    name: str, url: str, key: str, environment: Mapping[str, str], credential: str = KEY_CREDENTIAL
) -> LanguageModel:
    provider = _provider(name)
    variable = f"{provider.upper()}_API_KEY"
    url = url or trim(environment.get(f"{provider.upper()}_BASE_URL", ""))
    key = key or _clean(environment.get(variable, ""), variable)
    if not key and not url and provider in PROVIDER_URLS:
        raise SetupError(
            f"{name} has no key: give the node the systemd credential {credential} or {variable}, and restart it"
        )
    if key and not url and provider not in PROVIDER_URLS:
        setting = "pulls.model_url" if credential == KEY_CREDENTIAL else f"{provider.upper()}_BASE_URL"
        raise SetupError(f"{name} needs the address of its server: set {setting}")
    return LanguageModel(name if "/" in name else f"{provider}/{name}", url, Secret(key))


def _provider(name: str) -> str:
    if "/" in name:
        return name.partition("/")[0]
    return "anthropic" if name.startswith("claude") else "openai"


def _read_key(environment: Mapping[str, str], credential: str) -> str:
    path, source = find_credential(environment, credential), f"the credential {credential}"
    try:
        return _clean(read_saved_text(path), source) if path else ""
    except BadFileError as error:
        raise SetupError(str(error)) from None
    except OSError as error:
        raise SetupError(f"cannot read {source} ({error.strerror}): check its mode") from None


def _clean(text: str, source: str) -> str:
    lines = [line for line in text.splitlines() if not line.lstrip().startswith("#")]
    key = trim(re.sub(r"^(?:(?:export +)?[A-Z_]{1,40}_KEY *=|Bearer )", "", trim("\n".join(lines))))
    if not re.fullmatch(r"[!-~]{0,4096}", key):
        raise SetupError(f"{source} contains no valid key: write one line with the key and nothing else")
    return key

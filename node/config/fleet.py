"""Which settings a fleet shares, and how they combine with those of a machine: environment, file, fleet, default."""

import dataclasses
import hashlib
import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any, cast

from node.config.load import ConfigError, Loaded, build, convert
from node.config.schema import SETTINGS, Config, Setting, value_of
from node.config.values import to_toml

if TYPE_CHECKING:
    from aggregator.state.settings import FleetValue

# Any member can change these on all machines. So never add a command, a token, a consent, or an address that
# a node calls. A running node must be able to change each of them.
SHARED = (
    "github.repository",
    "github.routes",
    "bundle.threshold",
    "bundle.thresholds",
    "bundle.services",
    "filing.title",
    "filing.labels",
    "filing.code_owners",
    "filing.issues_per_hour",
    "filing.issues_per_day",
    "filing.closing_grace",
    "filing.flap_limit",
    "filing.close_after",
    "pulls.drafts_per_hour",
    "pulls.drafts_per_day",
    "notify.events",
    "notify.digest",
    "ci.enabled",
    "ci.repositories",
    "ci.branches",
    "ci.workflows",
    "ci.excluded_workflows",
    "web.url",
)

REPOSITORY = "github.repository"
FLEET = "fleet"  # as a source
OFFER_FILE = "offer-repository"  # in the state directory: `enable` ran while the node did not
TEXT_CHARS = 48  # of a value in a presence
FIRST_EVENTS = ("first", "regression", "filed", "failure", "breaker", "human")
EARLIER_DEFAULTS = {"notify.events": (FIRST_EVENTS, (*FIRST_EVENTS, "pull"))}  # old files list them


def require_shared(key: str) -> None:
    """Raises `ConfigError`."""
    if key not in SHARED:
        raise ConfigError(
            f"{key} stays on its machine: leave out --fleet. A fleet shares only {', '.join(SHARED)}"
        )


def check_values(found: Iterable[FleetValue]) -> dict[str, Any]:
    """By key. Settings that are not shared, and values or list items that this version refuses, are ignored."""
    values: dict[str, Any] = {}
    for key, entry, value, *_ in found:
        if key not in SHARED:
            continue
        setting = SETTINGS[key]
        with suppress(ConfigError):
            checked = convert(setting, {entry: value} if entry else _drop_refused_items(setting, value))
            values[key] = {**values.get(key, setting.default), **checked} if entry else checked
    return values


def _drop_refused_items(setting: Setting, value: object) -> object:
    """A later release may accept more items in a list, such as a new event. The other items must still apply."""
    if not isinstance(setting.default, tuple) or not isinstance(value, list):
        return value
    accepted: list[object] = []
    for item in cast("list[object]", value):
        with suppress(ConfigError):
            convert(setting, [item])
            accepted.append(item)
    return accepted


def is_own(local: Loaded, key: str) -> bool:
    """Whether this machine chose a value. Old files list every default, so a default in a file is no choice."""
    setting = SETTINGS[key]
    defaults = (setting.default, *EARLIER_DEFAULTS.get(key, ()))
    return local.sources.get(key) == setting.variable or value_of(local.config, key) not in defaults


def combine(local: Loaded, fleet: Mapping[str, Any]) -> Loaded:
    """The settings in force. `fleet`: checked values by key."""
    taken = {key: value for key, value in fleet.items() if not is_own(local, key)}
    if not taken:
        return local
    sources = {**local.sources, **dict.fromkeys(taken, FLEET)}
    return dataclasses.replace(local, config=with_values(local.config, taken), sources=sources)


def without_file_value(local: Loaded, key: str) -> Loaded:
    setting = SETTINGS[key]
    if local.sources.get(key) == setting.variable:
        return local
    return dataclasses.replace(local, config=with_values(local.config, {key: setting.default}))


def with_values(config: Config, values: Mapping[str, Any]) -> Config:
    return build({key: values.get(key, value_of(config, key)) for key in SETTINGS})


def summarise(key: str, value: Any) -> str:
    """A short text that people can read. It is equal for equal values, and only for them."""
    text = json.dumps(to_toml(value), sort_keys=True, ensure_ascii=False)
    if key.startswith("github."):  # GitHub ignores case
        text = text.lower()
    if len(text) <= TEXT_CHARS:
        return text
    return f"{text[: TEXT_CHARS - 11]}… ({hashlib.sha256(text.encode()).hexdigest()[:7]})"

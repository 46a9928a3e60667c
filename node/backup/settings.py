"""The settings in a backup: the values of the file, without secrets. Comments stay out, because they may hold some."""

from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from aggregator.redact import redact_command
from node.config import SETTINGS, ConfigError, Loaded, value_of
from node.config.edit import check, set_values
from node.config.load import read_file
from node.config.values import to_toml

# With the old machine's value, the node would not find the restored files.
DIRECTORY = "node.directory"
COMMANDS = ("notify.command", "pulls.check", "pulls.checks", "pulls.engine")


def collect_settings(loaded: Loaded) -> tuple[dict[str, Any], list[str]]:
    """The values for a backup, and the keys of those that stay out because of a secret."""
    values = {
        key: check(key, value)[2]
        for key, value, _ in read_file(loaded.path)
        if key in SETTINGS and key != DIRECTORY and loaded.is_set(key)
    }
    omitted = [key for key, value in values.items() if value and _has_secret(key, value)]
    return {key: value for key, value in values.items() if key not in omitted}, omitted


def _has_secret(key: str, value: Any) -> bool:
    if key not in COMMANDS:
        return SETTINGS[key].is_secret
    words = list(value.values() if key == "pulls.checks" else value)
    return redact_command(words) != words


def adopt_settings(path: Path, values: Mapping[str, Any]) -> list[str]:
    """Write the values that this release knows, and return their keys. Raises `ConfigError`.

    A file with any setting stays as it is. The file that an installation brings has only comments.
    """
    if path.exists() and any(read_file(path)):
        return []
    usable: dict[str, Any] = {}
    for key, value in values.items():
        with suppress(ConfigError):
            check(key, value)
            usable[key] = value
    if usable:
        set_values(path, usable)
    return list(usable)


def find_differences(loaded: Loaded, values: Mapping[str, Any]) -> dict[str, Any]:
    """Those of `values` that are not in effect."""
    return {
        key: value
        for key, value in values.items()
        if key not in SETTINGS or value != to_toml(value_of(loaded.config, key))
    }

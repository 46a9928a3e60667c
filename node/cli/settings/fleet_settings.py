"""The part of `config` and `enable` that concerns the whole fleet. The running node keeps those settings."""

from collections.abc import Mapping
from contextlib import suppress

from node.api.client import Refused, Unreachable
from node.api.schemas.fleet import FleetSetting, SettingChange
from node.api.words.answers import literal, safe
from node.cli.command import Answer, Cli, Usage, become_owner
from node.config import SETTINGS, ConfigError, Loaded
from node.config.edit import check, find_place
from node.config.fleet import OFFER_FILE, REPOSITORY, SHARED, combine, require_shared, without_file_value
from node.config.load import convert, warn_of_unit


def read_fleet(cli: Cli) -> dict[str, FleetSetting] | None:
    """The fleet's settings by key; None if the node does not answer."""
    try:
        return {each.key: each for each in cli.node.settings() if each.key in SHARED}
    except Unreachable, Refused:
        return None


def in_force(cli: Cli, fleet: Mapping[str, FleetSetting] | None) -> Loaded:
    values = {key: convert(SETTINGS[key], each.value) for key, each in (fleet or {}).items()}
    local = cli.loaded
    if fleet and REPOSITORY in fleet and not fleet[REPOSITORY].overridden_by:  # see `config.given`
        local = without_file_value(local, REPOSITORY)
    return combine(local, values)


def is_in_fleet(cli: Cli) -> bool:
    with suppress(OSError):
        return (cli.places.directory / "fleet.json").exists()
    return False


def change_fleet(cli: Cli, key: str, value: str | None) -> Answer:
    """Set a value on all machines. None removes it."""
    try:
        setting, _ = find_place(key)
        require_shared(setting.key)
        checked = None if value is None else check(key, value)[2]
    except ConfigError as error:
        raise Usage(str(error)) from None
    settings = cli.node.change_setting(SettingChange(key, checked))
    if value is None:
        return Answer(settings, f"The fleet has no value for {safe(key)} now.")
    lines = [f"{safe(key)} = {literal(checked)}", "Saved for the whole fleet."]
    lines += [f"warning: {each}" for each in warn_of_unit(setting, value)]
    if setting.key in (REPOSITORY, "github.routes"):
        lines.append("An error with an open issue in another repository also gets one here.")
    source = next((each.overridden_by for each in settings if each.key == setting.key), "")
    if source == setting.variable:
        lines.append(f"warning: {source} in the node's environment overrides it on this machine")
    elif source:
        lines.append(
            f"warning: this machine keeps its own value. To remove it: aggregator config unset {setting.key}"
        )
    return Answer(settings, "\n".join(lines))


def offer_repository(cli: Cli, repository: str) -> str:
    """Give the fleet this repository if it has none. Returns the fleet's repository, if the node can tell."""
    try:
        settings = cli.node.change_setting(SettingChange(REPOSITORY, repository, offer=True))
    except Unreachable, Refused:
        if is_in_fleet(cli):
            become_owner(cli.places.directory)
            (cli.places.directory / OFFER_FILE).touch(0o600)
        return ""
    return next((each.value for each in settings if each.key == REPOSITORY), "")

"""The file that receives the first settings of a machine."""

import sys
from pathlib import Path

import pytest

from node.cli.command import Cli
from node.cli.settings import config


@pytest.mark.parametrize(
    ("home", "directory", "is_system"),
    [
        ("/home/no-such-user", "/home/no-such-user/.local/state/error-aggregator", False),
        ("/var/home/no-such-user", "/var/home/no-such-user/.local/state/error-aggregator", False),
        ("/var/lib/no-such-service", "/var/lib/no-such-service", True),
    ],
)
def test_settings_are_system_wide_only_for_a_system_directory(
    monkeypatch, tmp_path, home, directory, is_system
):
    system = tmp_path / "system.toml"
    for module in (config, sys.modules["node.config.load"]):
        monkeypatch.setattr(module, "SYSTEM_FILE", system)
    cli = Cli(environment={"HOME": home, "AGGREGATOR_NODE_DIRECTORY": directory})
    assert config.target(cli) == (
        system if is_system else Path(home, ".config/error-aggregator/config.toml")
    )

"""A running node reloads its configuration on SIGHUP and on the command `reload`."""

import os
import signal

import pytest

from tests.fleet.conftest import Start
from tests.fleet.filing_node import BY_HAND
from tests.fleet.shop import eventually


def test_sighup_applies_a_valid_configuration_and_keeps_the_old_one_otherwise(start: Start) -> None:
    node = start(BY_HAND)
    good = node.config.read_text()
    node.config.write_text(good + "max_links = 99\n")  # below [github]
    os.kill(node.pid, signal.SIGHUP)
    eventually(
        lambda: any("could not reload the settings" in line for line in node.log_lines()),
        "a reason in the log",
    )
    assert any("github.max_links is not a setting" in line for line in node.log_lines())
    assert node.status()["filing"]["enabled"] is True
    node.config.write_text(good.replace("issues = true", "issues = false"))
    os.kill(node.pid, signal.SIGHUP)
    eventually(lambda: node.status()["filing"]["enabled"] is False, "filing is off", shown=node.story)


@pytest.mark.slow
def test_reload_lists_applied_settings_and_those_that_need_a_restart(start: Start) -> None:
    node = start(BY_HAND)
    again: dict[str, object] = {
        "changed": [],
        "restart": [],
        "token": "environment variable GITHUB_TOKEN",
        "exchanged": False,
    }
    assert node.cli("reload") == again
    assert "nothing has changed" in node.run_cli("reload").stdout
    text = node.config.read_text()
    changed = text.replace("scan_missing = 5", "scan_missing = 6")
    changed = changed.replace("[filing]", '[retention]\nsamples = "3d"\n[filing]')
    node.config.write_text(changed)
    output = node.run_cli("reload").stdout
    assert "filing.scan_missing: the node uses the new value" in output
    assert "retention.samples: takes effect when the node restarts" in output
    node.config.write_text("[bundle]\nthreshold = 0\n")
    refused = node.run_cli("reload")
    assert refused.returncode == 1
    assert "bundle.threshold is 0" in refused.stderr

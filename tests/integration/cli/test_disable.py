"""`aggregator disable` turns off only what its options name."""

import pytest

from node.cli.settings.turn_off import disable
from node.config import load
from tests.integration.command_line import CommandLine


@pytest.fixture
def home(tmp_path):
    made = CommandLine(tmp_path)
    made.config.write_text('[sentry]\nlisten = "127.0.0.1:9999"\n[ci]\nenabled = true\n')
    return made


@pytest.mark.parametrize(
    ("flags", "off"),
    [("", "issues"), ("ci", "ci"), ("sentry", "port"), ("otlp", "port"), ("ci otlp", "ci port")],
)
def test_disable_turns_off_only_what_is_named(home, flags, off):
    ran = home.do(disable, **dict.fromkeys(flags.split(), True))
    config = load(home.config, {}).config
    on = {"issues": not config.filing.paused, "ci": config.ci.enabled, "port": config.sentry.listen}
    assert (ran.code, [name for name in on if not on[name]]) == (0, off.split())
    for words in ("turns off both", "config set sentry.listen 127.0.0.1:9999"):
        assert (words in ran.out) == ("port" in off)


def test_disable_says_that_it_cannot_reach_the_fleet(home):
    home.state.mkdir()
    (home.state / "fleet.json").touch()
    assert "the fleet's setting is unchanged" in home.do(disable, ci=True).out


def test_json_names_all_changes(home):
    ran = home.do(disable, as_json=True, ci=True, sentry=True)
    assert ran.json["values"] == {"ci.enabled": False, "sentry.listen": ""}

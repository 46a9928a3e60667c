"""Files and scripts for the settings of f80939c. Its `init` wrote the fixture."""

from pathlib import Path

import pytest

from node.cli.command import Cli, Usage
from node.cli.settings.config import get_setting, set_setting
from node.config import ConfigError, load, places
from node.config.live import policy_of, settings_of
from node.upgrade.settings import RETIRED

INIT = Path(__file__).with_name("f80939c-init.toml")


def cli_with(folder, text=None):
    path = folder / "config.toml"
    if text is not None:
        path.write_text(text)
    return Cli(path, folder / "absent.sock", {"HOME": str(folder)})


def test_untouched_file_is_valid_and_needs_no_action():
    loaded = load(INIT, {})
    assert {warning.split()[0] for warning in loaded.warnings} == set(RETIRED)
    assert loaded.harmless == set(loaded.warnings)
    assert loaded.config.network.listen == ("/ip4/0.0.0.0/tcp/4001",)


def test_chosen_value_of_a_retired_key_names_its_replacement_and_turns_nothing_on(tmp_path):
    path = cli_with(tmp_path, "[filing]\npull_requests = true\n").config_path
    loaded = load(path, {"AGGREGATOR_HEALING_ASSIGN_COPILOT": "true"})
    assert [each.split()[-1] for each in loaded.warnings] == ["pulls.copilot", "pulls.repositories"]
    assert not loaded.harmless
    assert loaded.config.pulls.repositories == loaded.config.pulls.copilot == ()


def test_sockets_and_limits_keep_their_effect(tmp_path):
    text = """
        ingest.datagram_socket = "/srv/a.sock"
        control.socket = "/srv/b.sock"
        filing = { flap_limit = 7, create_deadline = "5s" }
    """
    config = cli_with(tmp_path, text).loaded.config
    found, filing = places(config, {}), settings_of(config, "", "", b"")
    assert (found.datagram, found.control) == (Path("/srv/a.sock"), Path("/srv/b.sock"))
    assert (filing.flap_limit, filing.create_deadline) == (7, 5)


def test_table_of_a_service_gives_its_threshold(tmp_path):
    text = "[bundle.services]\napi = 4\n[bundle.services.web]\nthreshold = 25\nhigh = 2\n"
    loaded = cli_with(tmp_path, text).loaded
    assert policy_of(loaded.config).by_service == {"api": 4, "web": 25}
    assert [each.split()[-1] for each in loaded.warnings] == ["bundle.thresholds.high"]


@pytest.mark.parametrize("text", ["bundle.services.web.treshold = 2", "election.takeovr = 2"])
def test_misspelled_old_key_is_refused(tmp_path, text):
    with pytest.raises(ConfigError, match="is not a setting"):
        load(cli_with(tmp_path, text).config_path, {})


@pytest.mark.long
@pytest.mark.parametrize("key", ["bundle.services.shop.eu", "bundle.services.shop.eu.threshold"])
def test_both_keys_set_and_get_the_threshold_in_any_file(tmp_path, key):
    for before in ("", INIT.read_text(), '[bundle.services."shop.eu"]\nthreshold = 2\n'):
        set_setting(cli_with(tmp_path, before), key, "9")
        assert cli_with(tmp_path).loaded.config.bundle.services == {"shop.eu": 9}
        assert get_setting(cli_with(tmp_path), key).text == "9"


def test_service_can_be_added_beside_an_old_table(tmp_path):
    set_setting(cli_with(tmp_path, "[bundle.services.web]\nthreshold = 2\n"), "bundle.services.api", "9")
    assert cli_with(tmp_path).loaded.config.bundle.services == {"web": 2, "api": 9}


def test_script_that_sets_a_retired_key_goes_on(tmp_path):
    answer = set_setting(cli_with(tmp_path, ""), "healing.assign_copilot", "true")
    assert (answer.code, (tmp_path / "config.toml").read_text()) == (0, "")
    assert "pulls.copilot" in answer.text
    with pytest.raises(Usage, match=r"pulls\.copilot"):
        get_setting(cli_with(tmp_path), "healing.assign_copilot")

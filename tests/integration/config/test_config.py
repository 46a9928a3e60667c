"""Settings: their sources, and the messages for invalid ones."""

import fcntl
import os
import subprocess
import sys
import threading
import tomllib
from importlib import import_module
from pathlib import Path

import pytest

from node.api.words.answers import literal
from node.config import SETTINGS, Config, ConfigError, edit, load, places, value_of
from node.config.edit import sample, set_values
from node.config.values import Duration, Size, to_toml
from tests.integration.powers import without_powers
from tests.isolation import SYSTEM_PATHS, find_real_path

ROOT = Path(__file__).parents[3]
NOTHING: dict[str, str] = {"HOME": "/nonexistent"}
TOKEN = "ghp_" + "A1b2C3d4E5" * 3


def write(directory: Path, text: str) -> Path:
    path = directory / "config.toml"
    path.write_text(text)
    return path


def problems(directory: Path, text: str) -> list[str]:
    path = write(directory, text)
    with pytest.raises(ConfigError) as caught:
        load(path, NOTHING)
    return [line.removeprefix(f"{path}: ") for line in str(caught.value).splitlines()]


def test_default_settings_send_nothing_to_other_machines() -> None:
    config = load(None, NOTHING).config
    assert config.filing.issues is False
    assert (config.github.repository, config.github.routes) == ("", {})
    assert config.network.mdns is False
    assert not config.notify.command
    assert not config.notify.webhook


def test_the_environment_overrides_the_file_and_the_file_overrides_defaults(tmp_path: Path) -> None:
    path = write(tmp_path, '[bundle]\ninterval = "5m"\nthreshold = 7\n')
    loaded = load(
        path, {**NOTHING, "AGGREGATOR_BUNDLE_THRESHOLD": "9", "AGGREGATOR_FILING_ISSUES": "true"}
    )
    assert (loaded.config.bundle.interval, loaded.config.bundle.threshold) == (300.0, 9)
    assert loaded.config.filing.issues is True
    assert loaded.sources["bundle.interval"] == str(path)
    assert loaded.sources["bundle.threshold"] == "AGGREGATOR_BUNDLE_THRESHOLD"
    assert loaded.sources["bundle.lookback"] == "default"


def test_the_first_standard_file_that_exists_is_read(tmp_path: Path) -> None:
    directory = tmp_path / "error-aggregator"
    directory.mkdir()
    write(directory, "[bundle]\nthreshold = 4\n")
    loaded = load(None, {"XDG_CONFIG_HOME": str(tmp_path)})
    assert (loaded.path, loaded.config.bundle.threshold) == (directory / "config.toml", 4)


@pytest.mark.long
def test_a_home_without_permission_has_no_file(tmp_path: Path) -> None:
    tmp_path.chmod(0)
    command = [
        sys.executable,
        "-c",
        "import os; from node.config import load; print(load(None, os.environ).path)",
    ]
    environment = {**os.environ, "HOME": str(tmp_path), "XDG_CONFIG_HOME": "", "PYTHONPATH": str(ROOT)}
    done = subprocess.run(without_powers(command), env=environment, capture_output=True, text=True)
    tmp_path.chmod(0o700)
    assert done.returncode == 0, done.stderr
    assert str(tmp_path) not in done.stdout


def test_a_named_file_must_exist(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="cannot read this file"):
        load(tmp_path / "missing.toml", NOTHING)


def test_an_account_that_cannot_read_the_system_file_learns_both_remedies(tmp_path, monkeypatch):
    def refuse(path):
        raise PermissionError(13, "Permission denied", str(path))

    module, path = import_module("node.config.load"), write(tmp_path, "")
    monkeypatch.setattr(module, "SYSTEM_FILE", path)
    monkeypatch.setattr(module, "read_saved_text", refuse)
    with pytest.raises(ConfigError, match=r"with sudo\. For a node of your own, create an empty ~/"):
        load(None, NOTHING)


def test_one_error_names_every_problem_with_file_key_and_reason(tmp_path: Path) -> None:
    found = problems(
        tmp_path, "[bundle]\nintervall = 5\nthreshold = 0\n[log]\nlevel = 'loud'\n[unknown]\nx = 1\n"
    )
    assert found == [
        "bundle.intervall is not a setting. Did you mean bundle.interval?",
        f"bundle.threshold is 0: expected a whole number >= 1. {SETTINGS['bundle.threshold'].effect}",
        "log.level is loud: not valid. Least severe level to log: debug, info, warning or error.",
        "unknown is not a setting. `aggregator config show` lists all settings",
    ]


def test_bad_values_are_refused(tmp_path: Path) -> None:
    cases = {
        "network.seeds": ["/ip4/192.0.2.1/tcp/4001", "/ip4/999.1.1.1/tcp/4001/p2p/12D3KooW" + "A" * 44],
        "network.listen": ["/ip4/0.0.0.0/tcp/99999"],
        "network.announce": ["/ip4/192.0.2.1/tcp/0", "192.0.2.1:4001"],
        "github.api_url": ["https://bob:correct-horse@ghe.example"],
        "github.repository": ["shop", "acme/shop/x"],
        "control.metrics": [
            "127.0.0.1",
            ":9464",
            "0.0.0.0:9464",
            "192.0.2.1:9464",
            "host:9464",
            "127.0.0.1:+80",
        ],
        "notify.webhook": ["http://example.org/x", "example.org"],
        "notify.events": ["everything"],
        "bundle.interval": ["", "5 apples", "-1s", "0", "m", "400d", "1ms"],
        "bundle.lookback": ["24", "8d"],  # 24 seconds, and more than a week
        "retention.samples": ["30"],  # 30 seconds
        "retention.size": ["1KiB", "much"],
    }
    for key, values in cases.items():
        for value in values:
            section, _, name = key.partition(".")
            given = f"['{value}']" if isinstance(value_of(Config(), key), tuple) else f"'{value}'"
            (found,) = problems(tmp_path, f"[{section}]\n{name} = {given}\n")
            assert found.startswith(f"{key} is "), (key, value)
            assert "correct-horse" not in found


@pytest.mark.long
def test_a_value_of_another_type_is_refused(tmp_path: Path) -> None:
    for setting in SETTINGS.values():
        (found,) = problems(tmp_path, f"[{setting.section}]\n{setting.name} = [[1]]\n")
        assert found.startswith(f"{setting.key} is "), found


def test_every_setting_is_overridden_by_its_variable_as_the_command_line_shows_it() -> None:
    for key, setting in SETTINGS.items():
        loaded = load(None, NOTHING | {setting.variable: literal(to_toml(setting.default))})
        assert (value_of(loaded.config, key), loaded.sources[key]) == (setting.default, setting.variable)


def test_invalid_toml_is_refused_with_its_place(tmp_path: Path) -> None:
    for text, place in (
        ("[bundle]\ninterval = = 5\n", "line 2, column 12"),
        ("[bundle\n", "line 1, column 8"),
    ):
        (found,) = problems(tmp_path, text)
        assert found.startswith("not valid TOML: ")
        assert place in found
        with pytest.raises(ConfigError, match="not valid TOML"):
            set_values(tmp_path / "config.toml", {"bundle.threshold": "3"})
    (tmp_path / "config.toml").write_bytes(b"[log]\nlevel = '\xff'\n")
    with pytest.raises(ConfigError, match="line 2 has another encoding"):
        load(tmp_path / "config.toml", NOTHING)


def test_a_token_in_the_file_is_refused_and_not_shown(tmp_path: Path) -> None:
    texts = [
        f"[node]\n{TOKEN} = 1\n",
        f"[{TOKEN}]\na = 1\n",
        f"[{TOKEN}]\n[{TOKEN}]\n",
        f"[node]\na = {{{TOKEN} = 1, {TOKEN} = 2}}\n",
        f'[github]\nrepository = "{TOKEN}"\n',
        '[github]\ntoken = "x"\n',
    ]
    for text in texts:
        (found,) = problems(tmp_path, text)
        assert TOKEN[:12] not in found
        assert "GITHUB_TOKEN" in found


def test_error_message_has_one_line_without_control_characters(tmp_path: Path) -> None:
    for text in (
        '"\\u001b[31mRED" = 1\n',
        '[node]\n"\\u001b[31mRED\\n\\u202e" = 1\n',
        '["\\u001b[31mRED"]\na=1\n',
    ):
        (found,) = problems(tmp_path, text)
        assert found.isprintable()
        assert r"\x1b[31mRED" in found


def test_an_unknown_variable_causes_a_warning_with_a_hint() -> None:
    (warning,) = load(
        None, {**NOTHING, "AGGREGATOR_FILING_ISUES": "1", "AGGREGATOR_SOCKET": "/x"}
    ).warnings
    assert "Did you mean AGGREGATOR_FILING_ISSUES?" in warning


def test_tables_and_lists_are_read_from_file_and_environment(tmp_path: Path) -> None:
    text = '[bundle]\nthresholds = {high = 2}\nservices.web = 10\n[github.routes]\nweb = "me/web"\n'
    config = load(write(tmp_path, text), {**NOTHING, "AGGREGATOR_FILING_LABELS": "a, b,c"}).config
    assert (config.bundle.thresholds, config.bundle.services) == ({"high": 2}, {"web": 10})
    assert config.github.routes == {"web": "me/web"}
    assert config.filing.labels == ("a", "b", "c")
    config = load(None, {**NOTHING, "AGGREGATOR_BUNDLE_SERVICES": "web=1,api=2"}).config
    assert config.bundle.services == {"web": 1, "api": 2}


def test_durations_and_sizes_are_numbers_or_text() -> None:
    durations = {
        "15m": 900.0,
        "2s": 2.0,
        "24h": 86400.0,
        "1h30m": 5400.0,
        "250ms": 0.25,
        7: 7.0,
        "7": 7.0,
    }
    for text, seconds in durations.items():
        assert Duration(text) == seconds
        assert Duration(str(Duration(text))) == seconds
    for text, size in {2**24: 2**24, "16MiB": 2**24, "1GiB": 2**30}.items():
        assert Size(text) == size
        assert Size(str(Size(text))) == size


def test_the_sample_that_the_manual_links_has_every_setting_with_its_default(tmp_path: Path) -> None:
    path = ROOT / "configs" / "error-aggregator.toml"
    assert path.read_text() == sample(), (
        "run: python -m node.config.edit > configs/error-aggregator.toml"
    )
    assert set(load(path, NOTHING).sources.values()) == {"default"}
    loaded = load(write(tmp_path, sample().replace("\n#", "\n").replace("\n ", "\n# ")), NOTHING)
    assert loaded.config == Config()
    assert {key for key, source in loaded.sources.items() if source == "default"} == {
        key for key, setting in SETTINGS.items() if setting.for_tests
    }
    page = (ROOT / "docs/reference/configuration.md").read_text()
    assert f"](../../{path.relative_to(ROOT)})" in page


def test_setting_a_value_keeps_comments_mode_and_links(tmp_path: Path) -> None:
    real, link = tmp_path / "kept" / "real.toml", tmp_path / "config.toml"
    real.parent.mkdir()
    real.write_text("# mine\n[bundle]\nthreshold = 3  # few\n")
    real.chmod(0o640)
    link.symlink_to(Path("kept", "real.toml"))
    set_values(link, {"bundle.threshold": "5", "filing.labels": '["bug", "a, b"]'})
    text = real.read_text()
    assert text.startswith("# mine\n[bundle]\nthreshold = 5  # few\n")
    assert load(link, NOTHING).config.filing.labels == ("bug", "a, b")
    assert link.readlink() == Path("kept", "real.toml")
    assert real.stat().st_mode & 0o777 == 0o640
    assert {each.name for each in real.parent.iterdir()} == {"real.toml", ".real.toml.lock"}


def test_an_entry_of_a_table_has_its_own_key(tmp_path: Path) -> None:
    cases: list[tuple[str, str, str, object]] = [
        ("", "bundle.services.web", "3", {"bundle": {"services": {"web": 3}}}),
        ("", "github.routes.shop.eu", "me/shop", {"github": {"routes": {"shop.eu": "me/shop"}}}),
        ("", "bundle.thresholds.high", "2", {"bundle": {"thresholds": {"critical": 1, "high": 2}}}),
        (
            "[bundle]\nthresholds = {}\n",
            "bundle.thresholds.high",
            "2",
            {"bundle": {"thresholds": {"high": 2}}},
        ),
        ("bundle = {}\n", "bundle.services.web", "3", {"bundle": {"services": {"web": 3}}}),
        ("bundle.services = {}\n", "bundle.services.web", "3", {"bundle": {"services": {"web": 3}}}),
        (
            "[bundle]\nservices.api = 9\n",
            "bundle.services.web",
            "3",
            {"bundle": {"services": {"api": 9, "web": 3}}},
        ),
        (
            "[bundle.services]\napi = 9\n[log]\n",
            "bundle.services.web",
            "3",
            {"bundle": {"services": {"api": 9, "web": 3}}, "log": {}},
        ),
        (
            "[bundle]\n[log]\n[bundle.services]\napi = 9\n",  # the table has two parts
            "bundle.thresholds.high",
            "2",
            {"bundle": {"services": {"api": 9}, "thresholds": {"critical": 1, "high": 2}}, "log": {}},
        ),
    ]
    for before, key, value, after in cases:
        path = write(tmp_path, f"# mine\n{before}")
        set_values(path, {key: value})
        assert tomllib.loads(path.read_text()) == after, before
        assert path.read_text().startswith("# mine\n")


def test_an_edit_that_would_move_other_settings_is_refused(tmp_path: Path) -> None:
    text = "bundle.threshold = 4\nfiling.issues = true\n"  # a new table would end up between these lines
    path = write(tmp_path, text)
    with pytest.raises(ConfigError, match="Edit it by hand"):
        set_values(path, {"bundle.services.web": "3"})
    assert path.read_text() == text


def test_a_bad_value_is_not_written(tmp_path: Path) -> None:
    path = tmp_path / "new" / "config.toml"
    cases = {
        ("bundle.threshold", "many"): "expected a whole number",
        ("bundle.treshold", "3"): r"Did you mean bundle\.threshold\?",
        ("max_log_lines", "3"): r"Did you mean client\.max_log_lines\?",
        ("bundle.thresholds.fatal", "2"): "bundle.thresholds is",
        ("github.routes.web", "shop"): "owner/repository",
        ("github.repository", TOKEN): "must not contain tokens",
    }
    for (key, value), words in cases.items():
        with pytest.raises(ConfigError, match=words):
            set_values(path, {"log.level": "debug", key: value})
        assert not path.exists()


def test_a_new_file_is_for_its_owner_only(tmp_path: Path) -> None:
    path = tmp_path / "new" / "config.toml"
    set_values(path, {"bundle.interval": "5m"})
    assert path.stat().st_mode & 0o777 == 0o600
    assert load(path, NOTHING).config.bundle.interval == 300.0


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can edit the file of another user")
def test_an_edit_by_root_keeps_owner_and_group(tmp_path: Path) -> None:
    path = tmp_path / "config.toml"
    path.touch(0o600)
    os.chown(path, 997, 996)
    set_values(path, {"bundle.interval": "5m"})
    assert (path.stat().st_uid, path.stat().st_gid) == (997, 996)


def test_a_long_duration_with_a_fraction_can_be_read_again(tmp_path: Path) -> None:
    path = tmp_path / "config.toml"
    set_values(path, {"bundle.interval": "1000.5s"})
    assert load(path, NOTHING).config.bundle.interval == 1000.5


def test_two_edits_at_the_same_time_are_both_kept(tmp_path: Path) -> None:
    path = tmp_path / "config.toml"
    path.write_text("# mine\n")
    second = threading.Thread(target=set_values, args=(path, {"bundle.interval": "5m"}))
    with edit.locked(path):
        second.start()  # it waits for the lock, or has not reached it yet
        edit.replace(path, path.read_text() + "[log]\nlevel = 'debug'\n")
    second.join()
    config = load(path, {}).config
    assert (config.log.level, config.bundle.interval) == ("debug", 300.0)


def test_lock_on_the_folder_does_not_block_an_edit(tmp_path: Path) -> None:
    change = threading.Thread(target=set_values, args=(tmp_path / "config.toml", {"log.level": "debug"}))
    folder = os.open(tmp_path, os.O_RDONLY)  # every user can do this in /etc
    try:
        fcntl.flock(folder, fcntl.LOCK_EX)
        change.start()
        change.join(20)
        assert not change.is_alive()
    finally:
        os.close(folder)
    assert not any(each.stat().st_mode & 0o077 for each in tmp_path.iterdir())


def test_webhook_is_not_written_into_a_file_that_everybody_can_read(tmp_path: Path) -> None:
    path = tmp_path / "config.toml"
    set_values(path, {"notify.webhook": "https://example.org/old"})
    path.chmod(0o644)
    with pytest.raises(ConfigError, match="other accounts can read"):
        set_values(path, {"notify.webhook": "https://example.org/new"})
    set_values(path, {"notify.webhook": ""})
    assert "example.org" not in path.read_text()


@pytest.fixture
def real_paths(monkeypatch: pytest.MonkeyPatch) -> None:
    """The paths of the service are not hidden, but no service is installed."""
    module = import_module("node.config.load")
    for name in SYSTEM_PATHS["node.config.load"]:
        monkeypatch.setattr(module, name, find_real_path(getattr(module, name)))
    monkeypatch.setattr(module, "service_user", lambda: None)


@pytest.mark.usefixtures("real_paths")
def test_root_and_the_service_user_use_the_paths_of_the_service(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(import_module("node.config.load"), "service_user", lambda: 997)
    environment = {"HOME": "/root", "XDG_RUNTIME_DIR": "/run/user/0"}
    for user in (0, 997):
        place = places(Config(), environment, user=user)
        assert place.directory == Path("/var/lib/error-aggregator")
        assert place.control == Path("/run/error-aggregator/control.sock")
    other = places(Config(), {"HOME": "/home/a", "XDG_RUNTIME_DIR": "/run/user/1"}, user=1)
    assert other.control == Path("/run/user/1/error-aggregator/control.sock")


@pytest.mark.usefixtures("real_paths")
def test_paths_follow_user_and_environment() -> None:
    root = places(Config(), {}, user=0)
    assert str(root.directory) == "/var/lib/error-aggregator"
    assert str(root.ingest) == "/run/error-aggregator/ingest.sock"
    user = places(Config(), {"HOME": "/home/a", "XDG_RUNTIME_DIR": "/run/user/1"}, user=1)
    assert str(user.directory) == "/home/a/.local/state/error-aggregator"
    assert str(user.control) == "/run/user/1/error-aggregator/control.sock"
    chosen = places(Config(), {"AGGREGATOR_SOCKET": "/tmp/x/in.sock"}, user=1)
    assert str(chosen.datagram) == "/tmp/x/datagram.sock"

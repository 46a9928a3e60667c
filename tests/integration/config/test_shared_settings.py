"""How the settings of a fleet combine with those of a machine."""

import random
import tomllib
from pathlib import Path

import pytest

from aggregator.state import SharedState
from aggregator.state.settings import may_offer, order_as_offer, order_by_time, plan_change
from node.api.issues.filers import combine_filers
from node.cli.command import USAGE, Cli, execute
from node.cli.settings.config import set_setting
from node.config import SETTINGS, Config, load
from node.config.edit import set_values
from node.config.fleet import SHARED, summarise, with_values
from node.config.given import note_given
from node.config.live import LiveSettings, needs_restart

NOW = 1_800_000_000


def change(shared, key, value, entry="", origin="alice", now=NOW, order=order_by_time):
    made = [
        order(shared.decide(*each, origin), now) for each in plan_change(shared, key, entry, value, now)
    ]
    for decision in made:
        shared.put_decision(decision)
    return made


def follow(tmp_path, shared, text="", **variables):
    (tmp_path / "config.toml").write_text(text)
    settings = LiveSettings(load(tmp_path / "config.toml", variables), variables)
    settings.follow_fleet(shared)
    return settings


def test_order_is_environment_file_fleet_default(tmp_path):
    shared = SharedState()
    change(shared, "bundle.threshold", 50)
    for text, variables, expected in (
        ("", {}, 50),
        ("bundle.threshold = 3", {}, 50),
        ("bundle.threshold = 4", {}, 4),
        ("bundle.threshold = 4", {"AGGREGATOR_BUNDLE_THRESHOLD": "3"}, 3),
    ):
        settings = follow(tmp_path, shared, text, **variables)
        assert (settings.reload(), settings.policy.threshold) == ([], expected)


def test_untouched_file_of_an_old_release_overrides_nothing(tmp_path):
    text = (Path(__file__).parents[2] / "surface" / "f80939c-init.toml").read_text()
    assert follow(tmp_path, SharedState(), text).own == {}


def test_entries_that_are_not_on_the_list_or_not_valid_are_ignored(tmp_path):
    shared = SharedState()
    for key, value in {
        "notify.command": ["true"],
        "notify.chat": "ntfy://127.0.0.1/x",
        "pulls.engine": ["true"],
        "pulls.repositories": ["acme/shop"],
        "filing.issues": True,
        "filing.public_repositories": ["acme/shop"],
        "github.api_url": "http://127.0.0.1",
        "later.setting": 1,
        "bundle.threshold": 0,
        "filing.title": {"a": "b"},
        "github.routes": {"web": "no repository"},
    }.items():
        change(shared, key, value)
    shared.put_decision(shared.decide("setting", "filing.labels", "no map", "bob"))
    assert follow(tmp_path, shared).config == Config()


def test_item_that_this_version_refuses_does_not_discard_the_rest_of_a_shared_list(tmp_path):
    known = dict.fromkeys(
        (key for key in SHARED if isinstance(SETTINGS[key].default, tuple)), "acme/shop"
    )
    known["notify.events"] = "filed"
    shared = SharedState()
    for key, item in known.items():
        change(shared, key, [{"later": "form"}, item, "later\nword"])
    assert follow(tmp_path, shared).fleet == {key: (item,) for key, item in known.items()}


@pytest.mark.parametrize(("events", "expected"), [(["later", "filed"], ("filed",)), (["later"], ())])
def test_unknown_event_of_the_fleet_turns_no_other_event_on(tmp_path, events, expected):
    shared = SharedState()
    change(shared, "notify.events", events)
    assert follow(tmp_path, shared).config.notify.events == expected


def test_unknown_entry_of_a_shared_table_does_not_discard_the_other_entries(tmp_path):
    shared = SharedState()
    change(shared, "bundle.thresholds", {"later": 1, "high": 2})
    assert follow(tmp_path, shared).config.bundle.thresholds == {"high": 2}


def test_running_node_can_change_every_shared_setting():
    assert not any(map(needs_restart, SHARED))


def test_command_refuses_to_share_other_settings(tmp_path, capsys):
    cli = Cli(tmp_path / "config.toml", tmp_path / "none.sock", {})
    for key in SETTINGS.keys() - SHARED:
        assert execute(set_setting, cli, {"key": key, "value": "1", "fleet": True}) == USAGE
        assert f"{key} stays on its machine" in capsys.readouterr().err


def test_entry_adds_to_a_table_and_a_whole_table_replaces_it(tmp_path):
    shared = SharedState()
    for entry, value, expected in (
        ("high", 2, {"critical": 1, "high": 2}),
        ("", {"low": 9, "medium": 5}, {"low": 9, "medium": 5}),
        ("low", None, {"medium": 5}),
        ("", None, {"critical": 1}),
    ):
        change(shared, "bundle.thresholds", value, entry)
        assert follow(tmp_path, shared).config.bundle.thresholds == expected


@pytest.mark.parametrize(("order", "winner"), [(order_by_time, "acme/r4"), (order_as_offer, "acme/r0")])
def test_last_change_wins_but_first_offer(tmp_path, order, winner):
    key = "github.repository"
    made = change(SharedState(), key, "acme/late", origin="z", now=NOW + 99, order=order_as_offer)
    for n in range(5):
        made += change(SharedState(), key, f"acme/r{n}", origin=str(n * 3 % 5), now=NOW + n, order=order)
    for seed in range(5):
        shared = SharedState()
        for decision in random.Random(seed).sample(made, len(made)):
            shared.put_decision(decision)
        assert follow(tmp_path, shared).policy.repository == winner
        assert [each for each in "01234z" if may_offer(shared, key, each)] == ["0"] * (
            order is order_as_offer
        )


@pytest.mark.parametrize(
    "text",
    [
        "bundle.services.web = 5",
        "[bundle]\nservices = { web = 5 }",
        "[bundle.services.web]\nthreshold = 5",
        "",
    ],
)
def test_unset_removes_an_entry_in_any_notation_and_keeps_the_rest(tmp_path, text):
    path = tmp_path / "config.toml"
    path.write_text(f"# mine\n{text}\n[log]\nlevel = 'debug'\n")
    set_values(path, {"bundle.services.web": None})
    assert load(path, {}).config.bundle.services == {}
    assert path.read_text().startswith("# mine")
    assert tomllib.loads(path.read_text())["log"] == {"level": "debug"}


def test_long_values_that_differ_at_their_end_have_different_summaries():
    first, second = (summarise("filing.title", "x" * 500 + end) for end in "ab")
    assert first != second
    assert len(first) < 50


def test_each_filer_decides_about_the_services_of_its_repository():
    main = with_values(Config(), {"github.repository": "acme/All", "bundle.threshold": 5})
    shop = with_values(Config(), {"github.routes": {"web": "acme/shop"}, "bundle.threshold": 9})
    for own in (Config(), main, shop):
        found = combine_filers(own, {"acme/all": main, "acme/shop": shop})
        assert (found.github.repository, found.github.routes) == ("acme/All", {"web": "acme/shop"})
        assert (found.bundle.threshold, found.bundle.services) == (5, {"web": 9})


@pytest.mark.parametrize(
    ("in_file", "order", "at", "expected"),
    [
        ("Acme/Shop", order_by_time, NOW + 0.5, "acme/new"),
        ("acme/shop", order_by_time, NOW - 1, "acme/shop"),
        ("acme/shop", order_as_offer, NOW + 1, "acme/shop"),
        ("acme/edited", order_by_time, NOW + 1, "acme/edited"),
    ],
)
def test_only_a_later_change_replaces_the_repository_that_enable_wrote(
    tmp_path, in_file, order, at, expected
):
    shared = SharedState()
    note_given(tmp_path, "acme/shop", NOW)
    change(shared, "github.repository", "acme/new", now=at, order=order)
    settings = follow(
        tmp_path, shared, f'github.repository = "{in_file}"\nnode.directory = "{tmp_path}"'
    )
    assert (settings.reload(), settings.policy.repository) == ([], expected)
    change(shared, "github.repository", None, now=NOW + 2)
    settings.follow_fleet(shared)
    assert settings.policy.repository == in_file

"""Settings, variables, tokens and invitations as people save and type them."""

import io
import sys
import textwrap

import pytest

from aggregator.client.api import disabled
from aggregator.client.settings import Settings
from aggregator.cluster.invitation import BadToken
from node.ci.cli.template import read_workflow
from node.ci.patterns import load_patterns
from node.cli.command import Problem, Usage
from node.cli.fleet import join
from node.cluster.unattended import read_token_file
from node.config import SETTINGS, ConfigError, load, places, value_of
from node.config.chats import find_named_chats
from node.config.edit import set_values
from node.config.load import SetupError
from node.config.schema import Pulls
from node.github.token import TokenError, find_token
from node.pulls.agent.models import KEY_CREDENTIAL, find_models
from node.pulls.cli.causes import read_examples
from tests.unit.people import line, token

SPELLINGS = [
    ("bundle.interval", 5400, ["90 min", "1H30M", "1 hour, 30 minutes", "1,5 h", "1.5\u00a0Hours"]),
    ("filing.closing_grace", 0, ["0s", "0", "0 min"]),
    ("retention.size", 2**31, ["2GB", "2 gib", "2G", "2048 MB"]),
    ("bundle.threshold", 1200, [" 1200 ", "1 200", "1_200", "+1200"]),
    ("log.level", "warning", ["WARNING", " Warn"]),
    ("filing.issues", True, ["Yes", "ON", "True "]),
    ("notify.events", ("first", "filed"), ["First, FILED"]),
    ("pulls.repositories", ("mill/oven",), ["mill/oven.git", "https://github.com/mill/oven"]),
    (
        "github.repository",
        "mill/oven.js",
        [" mill/oven.js/", "git@github.com:mill/oven.js.git", "www.GitHub.com/mill/oven.js/issues?q=1"],
    ),
]


def saved(text):
    """`text` as different editors save it."""
    for each in (text, text.replace("\n", "\r\n"), text.replace("\n", "\r")):
        yield each.encode()
        for encoding in ("utf-8", "utf-16-le", "utf-16-be"):
            yield f"\ufeff{each}".encode(encoding)


@pytest.fixture
def path(tmp_path):
    (tmp_path / "config.toml").touch()
    return tmp_path / "config.toml"


@pytest.mark.long
def test_file_is_read_and_edited_however_it_was_saved(path):
    for data in saved('# Größe\n[filing]\nlabels = ["défaut"]\n'):
        path.write_bytes(data)
        assert load(path, {}).config.filing.labels == ("défaut",)
        set_values(path, {"filing.issues": "yes"})
        assert path.read_text("utf-8") == '# Größe\n[filing]\nlabels = ["défaut"]\nissues = true\n'


@pytest.mark.long
@pytest.mark.parametrize(("key", "value", "spellings"), SPELLINGS)
def test_spelling_means_the_same_in_file_variable_and_command(path, key, value, spellings):
    for text in spellings:
        path.write_text(f'{key} = "{text}"', "utf-8")
        assert value_of(load(path, {}).config, key) == value, text
        path.write_text("")
        assert value_of(load(path, {SETTINGS[key].variable: f'"{text}"\r'}).config, key) == value, text
        set_values(path, {key: text})
        assert value_of(load(path, {}).config, key) == value, text


def test_entries_of_tables_are_cleaned_and_free_text_is_not(path):
    set_values(path, {"bundle.thresholds.High": "2", "github.routes": "Web = mill/oven.git"})
    set_values(path, {"notify.command": """["cut", "-d", " ", "'A'"]"""})
    config = load(path, {}).config
    assert (config.bundle.thresholds["high"], config.github.routes) == (2, {"Web": "mill/oven"})
    assert config.notify.command == ("cut", "-d", " ", "'A'")


@pytest.mark.parametrize(
    ("data", "words"),
    [
        (b"[log]\n\n# caf\xe9\n", "line 3 .* UTF-8"),
        ("log.level = \u201cinfo\u201d\n".encode(), "straight quotes"),
        (b"filing.issues = True\n", "true or false"),
        (b"bundle.interval = 5m\n", "in quotes"),
        (b"[log]\nlevel: info\n", "key = value"),
        (b"[Log]\n", r"section \[log\]"),
        (b'bundle.threshold = "1.000"', "without a point"),
        (b'bundle.interval = "1,500s"', "expected a duration"),
        (b'filing.closing_grace = "tomorrow"', "expected a duration"),
        (b'github.repository = "https://git.example/mill/oven"', "owner/repository"),
    ],
)
def test_ambiguous_or_broken_file_is_refused_with_the_cause(path, data, words):
    path.write_bytes(data)
    with pytest.raises(ConfigError, match=words):
        load(path, {})


def test_duration_without_a_unit_is_seconds_with_a_warning(path):
    path.write_text("filing.closing_grace = 45")
    loaded = load(path, {})
    (warning,) = loaded.warnings
    assert loaded.config.filing.closing_grace == 45
    assert "no unit, so it means 45 seconds" in warning


@pytest.mark.parametrize("no", ["false\r", " No ", '"0"', "'OFF'\r", "false # for now"])
def test_switch_in_a_variable_is_off(monkeypatch, path, no):
    monkeypatch.setenv("AGGREGATOR_DISABLED", no)
    assert not disabled()
    assert not Settings({"AGGREGATOR_STACK_TRACE": no}).stack_trace
    assert not load(path, {"AGGREGATOR_FILING_STACK_TRACE": no}).config.filing.stack_trace


def test_client_and_node_read_variables_from_a_file_with_crlf(path):
    values = {"SOCKET": "/srv/in.sock", "SERVICE": '"oven"', "LOG_LINES": "7", "ON_ABSENT": "Drop"}
    environment = {f"AGGREGATOR_{name}": f"{value}\r" for name, value in values.items()}
    client = Settings(environment)
    assert (client.service, client.log_lines, client.on_absent) == ("oven", 7, "drop")
    assert client.socket == str(places(load(path, {}).config, environment).ingest) == "/srv/in.sock"


async def test_token_is_found_however_it_was_saved(tmp_path):
    for form in ("{}\n", ' "{}" \n\n', "# for issues\nexport GITHUB_TOKEN='{}'\n"):
        for data in saved(form.format("ghp_example")):
            (tmp_path / "github-token").write_bytes(data)
            found = await find_token({"CREDENTIALS_DIRECTORY": str(tmp_path), "PATH": str(tmp_path)})
            assert found.secret.reveal() == "ghp_example"


def test_invitation_is_found_in_a_message(monkeypatch):
    monkeypatch.setattr("node.cluster.admission.split_peer", str)
    quoted = textwrap.indent(textwrap.fill(line(), 60), "> > ")
    for text in (f"It begins with ea1_:\n{quoted}\n> Grüße\n", f"`{line()}`.", f'{{"a": "{line()}"}}'):
        for data in saved(text):
            monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(data)))
            assert join.parse_invitation(join.read_input()) == token()
    with pytest.raises(Problem, match="cut off"):
        join.parse_invitation(quoted[:-70])


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32"])
async def test_wide_encodings_that_are_not_read_get_the_remedy(tmp_path, encoding):
    file, remedy = tmp_path / "github-token", "another encoding; save this file as UTF-8"
    file.write_text(line(), encoding)
    with pytest.raises(BadToken, match=remedy):
        read_token_file(file)
    with pytest.raises(TokenError, match=f"github-token: .*{remedy}"):
        await find_token({"CREDENTIALS_DIRECTORY": str(tmp_path), "PATH": str(tmp_path)})


def test_dash_is_not_taken_for_an_exposed_invitation():
    with pytest.raises(Usage, match="leave out the `-`"):
        join.join(None, ["-"])


async def test_files_in_another_encoding_are_refused_with_their_name_and_the_remedy(tmp_path, path):
    for name in ("old", "github-token", "notify-chats", KEY_CREDENTIAL):
        (tmp_path / name).write_bytes("\n# Größe\n".encode("latin-1"))
    old, environment = tmp_path / "old", {"CREDENTIALS_DIRECTORY": str(tmp_path), "PATH": str(tmp_path)}
    remedy = "line 2 has another encoding; save this file as UTF-8"
    for refusal, name, read in (
        (ConfigError, "old", lambda: load(old, {})),
        (ConfigError, "old", lambda: load_patterns(old)),
        (Problem, "old", lambda: read_workflow(old)),
        (Usage, "old", lambda: read_examples(old)),
        (SetupError, KEY_CREDENTIAL, lambda: find_models(Pulls(), environment)),
    ):
        with pytest.raises(refusal, match=f"{name}: {remedy}"):
            read()
    with pytest.raises(TokenError, match=f"github-token: {remedy}"):
        await find_token(environment)
    assert f"notify-chats ({remedy})" in find_named_chats(load(path, {}), environment)[1]


async def test_huge_files_are_refused_with_their_limit(tmp_path):
    for name in ("huge", "github-token", "notify-chats", KEY_CREDENTIAL):
        with (tmp_path / name).open("wb") as file:
            file.truncate(2**24)
    huge, environment = (
        tmp_path / "huge",
        {"CREDENTIALS_DIRECTORY": str(tmp_path), "PATH": str(tmp_path)},
    )
    for refusal, read in (
        (ConfigError, lambda: load(huge, {})),
        (ConfigError, lambda: load_patterns(huge)),
        (Problem, lambda: read_workflow(huge)),
        (SetupError, lambda: find_models(Pulls(), environment)),
    ):
        with pytest.raises(refusal, match=r"larger than 1 MiB\. Check that it is the right file"):
            read()
    with pytest.raises(TokenError, match="larger than 1 MiB"):
        await find_token(environment)
    huge.write_text("#" * 2**20)
    assert "larger than 1 MiB" in find_named_chats(load(huge, {}), environment)[1]

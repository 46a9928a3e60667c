"""`aggregator enable --github-repo` says at once what would prevent issues."""

import socket

import pytest
import structlog

from node.cli.command import DONE, Cli
from node.cli.settings import repository_check
from node.cli.settings.config import enable
from tests.fleet.filing_node import BY_HAND
from tests.fleet.workflows import Workflows

CONFIRMED = "The token has the permissions for issues"


@pytest.fixture
def enable_alone(shop, tmp_path):
    """Runs the command without a node, and returns its warnings."""

    def run(name=shop.name, token=shop.hub.token, url=shop.hub.url):
        variables = {
            "PATH": "/nowhere",
            "GITHUB_TOKEN": token,
            "AGGREGATOR_NODE_DIRECTORY": str(tmp_path),
            "AGGREGATOR_GITHUB_API_URL": url,
            "AGGREGATOR_GITHUB_WRITE_INTERVAL": "1ms",
        }
        config = tmp_path / "config.toml"
        answer = enable(Cli(config, socket=tmp_path / "none.sock", environment=variables), name)
        assert (answer.code, name in config.read_text()) == (DONE, True)
        assert (CONFIRMED in answer.as_text()) == (not answer.value.warnings)
        return answer.value.warnings

    before = structlog.get_config()
    yield run
    structlog.configure(**before)


def test_token_with_only_issues_and_contents_passes_and_writes_nothing(enable_alone, shop):
    assert enable_alone(token=Workflows(shop).token(issues="write", contents="write")) == []
    assert {each["status"] for each in shop.requests("POST")} == {422}


@pytest.mark.long
@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"has_issues": False}, "has issues disabled"),
        ({"empty": True}, "has no commits yet"),
        ({"private": False}, "config set filing.public_repositories"),
    ],
)
def test_unfit_repository_is_named_with_a_remedy(enable_alone, shop, change, words):
    shop.change(**change)
    (warning,) = enable_alone()
    assert warning.startswith(shop.name)
    assert words in warning


@pytest.mark.long
def test_wrong_name_or_token_is_named_with_a_remedy(enable_alone, shop):
    assert "does not exist" in enable_alone("acme/misspelled")[0]
    assert "expired or was revoked" in enable_alone(token="ghp_" + "r" * 36)[0]
    assert "Contents: write is missing" in enable_alone(token=Workflows(shop).token(issues="write"))[0]
    shop.fault("SSO", token=shop.hub.token)
    (warning,) = enable_alone()
    assert "single sign-on" in warning
    assert "gh auth login" in warning


@pytest.mark.long
def test_refused_address_is_not_called_a_missing_permission(enable_alone, shop):
    shop.fault(
        "SSO", token=shop.hub.token, message="The `acme` organization has an IP allow list enabled"
    )
    (warning,) = enable_alone()
    assert ("this machine's address" in warning, "permission" in warning) == (True, False)


@pytest.mark.long
def test_check_that_cannot_be_made_gives_no_verdict(enable_alone, shop, monkeypatch):
    assert enable_alone(token="")[0].startswith("nothing was checked: no GitHub token was found")
    shop.fault("FLT-03", "POST", "git/refs$")
    assert enable_alone()[0].startswith("not everything was checked: GitHub is not responding")
    monkeypatch.setattr(repository_check, "SECONDS", 0.1)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        (warning,) = enable_alone(url=f"http://127.0.0.1:{silent.getsockname()[1]}")
    assert warning.startswith("nothing was checked: GitHub did not answer")


@pytest.mark.long
def test_running_node_checks_with_its_own_token_and_status_names_the_new_login(shop, start):
    node = start(BY_HAND)
    assert CONFIRMED in node.run_cli("enable", "--github-repo", shop.name).stdout
    shop.fault("SSO", token=shop.hub.token)
    ran = node.run_cli("enable", "--github-repo", shop.name)
    assert (ran.returncode, "single sign-on" in ran.stdout) == (0, True)
    node.run_cli("report", "it broke", "--count", "3")
    node.run_cli("bundle", "--now")
    assert "To fix it: log in again with `gh auth login`" in node.run_cli("status").stdout


@pytest.mark.long
def test_token_that_cannot_watch_ci_is_named_when_ci_is_turned_on(shop, start):
    node = start(BY_HAND, token=Workflows(shop).token(issues="write", contents="write"))
    command = ("enable", "--github-repo", shop.name, "--ci")
    shown = node.run_cli(*command).stdout
    assert "Actions: read is missing" in shown
    assert "now get an issue" not in shown
    assert "Actions: read is missing" in node.run_cli(*command, "--json").stderr


def test_warning_comes_last_and_its_remedy_has_its_own_line_on_a_terminal(monkeypatch, tmp_path):
    warning = (
        "acme/shop: is public. To fix it: aggregator config set filing.public_repositories acme/shop"
    )
    monkeypatch.setattr("node.cli.settings.config.warn_of_obstacles", lambda *_: [warning])
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    variables = {"AGGREGATOR_NODE_DIRECTORY": str(tmp_path)}
    cli = Cli(tmp_path / "config.toml", socket=tmp_path / "none.sock", environment=variables)
    assert enable(cli, "acme/shop").as_text().splitlines()[-2:] == [
        "warning: acme/shop: is public.",
        "  To fix it: aggregator config set filing.public_repositories acme/shop",
    ]

"""GraphQL has its own quota, which a person's other tools may use up. Filing does not depend on it."""

import pytest

from aggregator.base.reason import Reason
from aggregator.github.calls import CreateIssue, DuplicateOf
from aggregator.github.failures import NotSent
from aggregator.issues.code.calls import ReadObjects
from aggregator.pulls.calls import MarkReady
from node.config.live import LiveSettings
from node.config.load import load
from node.github import blame
from node.github.access import GitHubAccess
from tests.integration.github_world import SHOP, github_world

pytestmark = pytest.mark.long

READ_FILE = ReadObjects(SHOP, ("HEAD:README.md",))


@pytest.fixture
async def world(monkeypatch):
    monkeypatch.setattr(blame, "PATIENCE", 600.0)  # A busy machine must not end a request early.
    async with github_world() as made:
        await made.fault("RTE-01", "POST", "/graphql", seconds=1800)
        yield made


async def expect_limit(github, call):
    with pytest.raises(NotSent, match="already exceeded") as caught:
        await github.perform(call)
    assert caught.value.reason is Reason.RATE_LIMITED
    assert 1500 < caught.value.retry_after <= 1802


@pytest.mark.parametrize("call", [READ_FILE, DuplicateOf(SHOP, 1), MarkReady(SHOP, 1, "PR_1")])
async def test_only_graphql_waits_for_its_reset(world, call):
    github = world.github()
    await expect_limit(github, call)
    await expect_limit(github, READ_FILE)
    assert await github.login() == "fleet-bot"
    assert (await github.perform(CreateIssue(SHOP, "It broke", "body", ()))).number == 1
    assert len(await world.asked("POST", "/graphql")) == 1
    world.clock.ahead = 1802
    assert list(await github.perform(READ_FILE)) == ["HEAD:README.md"]


async def test_limit_outlasts_a_reload_that_replaces_the_client(world, tmp_path):
    path = tmp_path / "config.toml"
    settings = f'[github]\napi_url = "{world.standin.url}"\nwrite_interval = '
    path.write_text(settings + '"1ms"')
    environment = {"GITHUB_TOKEN": world.standin.token, "PATH": "/nowhere"}
    access = GitHubAccess(LiveSettings(load(path, environment), environment), world.clock)
    await access.find_token()
    await expect_limit(access.github, READ_FILE)

    path.write_text(settings + '"2ms"')
    assert await access.reload() == (["github.write_interval"], True)
    world.clients.append(access.github.client)
    await expect_limit(access.github, READ_FILE)
    assert len(await world.asked("POST", "/graphql")) == 1

"""A commit belongs to the account of the token, and we still know it as ours."""

import pytest

from aggregator.github.calls import ReadHead
from aggregator.pulls.calls import CreatePull, ListOwnCommits, MarkReady, PushCommit, ReadPull
from aggregator.pulls.fix import Change
from node.config.values import Secret
from node.github.access import GitHub
from node.github.client import GitHubClient, get, send
from node.github.token import GitHubToken, TokenKind
from node.pulls.github.pushes import find_noreply_domain
from tests.integration.github_world import SHOP, github_world

MESSAGE = "Fix\n\nFixer: engine\n"
GIT = f"/repos/{SHOP}/git"


@pytest.fixture
async def world():
    async with github_world() as made:
        yield made


def connect(world, token, kind, prefix=""):
    made = GitHubToken("test", kind, Secret(token))
    client = GitHubClient(made, world.clock, world.standin.url + prefix, 0.0)
    world.clients.append(client)
    return GitHub(client, world.clock)


async def propose(world, github):
    base = (await github.perform(ReadHead(SHOP))).sha
    push = PushCommit(SHOP, "fix", base, "", (Change("a", b"a"),), MESSAGE, 0)
    sha = await github.perform(push)
    await world.control("POST", "/clock", advance=60)
    assert await github.perform(push) == sha
    pull = await github.perform(CreatePull(SHOP, "Fix", "", "fix", "main"))
    assert [each.sha for each in await github.perform(ListOwnCommits(SHOP, pull.number))] == [sha]
    return pull, await github.client.read(lambda g: get(g, f"{GIT}/commits/{sha}"))


@pytest.mark.long
@pytest.mark.parametrize(
    ("login", "kind", "committer"),
    [
        ("fleet-bot", TokenKind.OAUTH, "error-aggregator@localhost"),
        ("shop[bot]", TokenKind.APP, "noreply@github.com"),
        ("github-actions[bot]", TokenKind.INSTALLATION, "noreply@github.com"),
        ("shop[bot]", TokenKind.UNKNOWN, "error-aggregator@localhost"),
    ],
)
async def test_author_has_the_noreply_address_of_the_account(world, login, kind, committer):
    token = await world.token(login=login, kind="installation" if "[bot]" in login else "classic")
    _, commit = await propose(world, connect(world, token, kind))
    account = world.standin.world.find_user(login)
    assert commit["author"]["email"] == f"{account.id}+{login}@users.noreply.github.com"
    assert commit["committer"]["email"] == committer


@pytest.mark.parametrize(
    ("url", "host"),
    [
        ("https://api.github.com", "github.com"),
        ("https://git.acme.example:8443/api/v3/", "git.acme.example"),
        ("https://api.acme.ghe.com", "acme.ghe.com"),
    ],
)
def test_enterprise_has_its_own_noreply_domain(url, host):
    assert find_noreply_domain(url) == f"users.noreply.{host}"


@pytest.mark.long
async def test_draft_becomes_ready_on_an_enterprise_server(world):
    github = connect(world, world.standin.token, TokenKind.CLASSIC, "/api/v3")
    pull, commit = await propose(world, github)
    await github.perform(MarkReady(SHOP, pull.number, pull.node_id))
    assert not (await github.perform(ReadPull(SHOP, pull.number))).draft
    assert commit["author"]["email"].endswith("@users.noreply.127.0.0.1")


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "address", "is_own"),
    [("GitHub Enterprise", "robot", True), ("shop[bot]", "shop", True), ("Ann", "ann", False)],
)
async def test_commit_of_an_app_is_known_on_an_enterprise_server(world, name, address, is_own):
    github = world.github()
    pull, first = await propose(world, github)
    commit = {
        "message": MESSAGE,
        "tree": first["tree"]["sha"],
        "parents": [first["sha"]],
        "author": {"name": "shop[bot]", "email": "shop@acme.example"},
        "committer": {"name": name, "email": f"{address}@acme.example"},
    }

    def push(g):
        sha = send(g, "POST", f"{GIT}/commits", commit)["sha"]
        send(g, "PATCH", f"{GIT}/refs/heads/fix", {"sha": sha})

    await github.client.write("push", push)
    assert len(await github.perform(ListOwnCommits(SHOP, pull.number))) == 1 + is_own

"""A reload applies settings, the token, and the list of allowed public repositories."""

from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import structlog

from aggregator.base.reason import Reason
from aggregator.github.calls import AddComment, CreateIssue, ListIssues, ReadIssue
from aggregator.github.failures import Rejected
from aggregator.issues.task import Outcome
from node.clock import SystemClock
from node.config import ConfigError, load
from node.config.live import LiveSettings
from node.github.access import GitHub, GitHubAccess
from tests.integration.github_world import SHOP, LaterClock, World, github_world

REVOKED = "ghp_" + "r" * 36


class Place:
    """The directory of a node, with its configuration and an optional systemd credential."""

    def __init__(self, directory: Path, world: World) -> None:
        self.config = directory / "config.toml"
        self.token = directory / "github-token"
        self.environment = {"PATH": "/nowhere", "CREDENTIALS_DIRECTORY": str(directory)}
        self._url = world.standin.url
        self.write()

    def write(self, filing: str = "", more: str = "") -> None:
        github = f'[github]\napi_url = "{self._url}"\nrepository = "{SHOP}"\nwrite_interval = 0.001\n'
        self.config.write_text(f"[filing]\nissues = true\n{filing}{github}{more}")


@asynccontextmanager
async def access_of(place: Place, clock: SystemClock | None = None) -> AsyncGenerator[GitHubAccess]:
    access = GitHubAccess(
        LiveSettings(load(place.config, place.environment), place.environment), clock or SystemClock()
    )
    await access.find_token()
    yield access
    if access.github:
        access.github.client.close()


@pytest.mark.long
async def test_a_new_token_is_used_at_once(tmp_path: Path) -> None:
    async with github_world() as world:
        place = Place(tmp_path, world)
        place.token.write_text(REVOKED)
        async with access_of(place) as access:
            assert await access.check_token() is Reason.BAD_CREDENTIALS
            access.learn((Outcome("s1-a", SHOP, "waiting", Reason.BAD_CREDENTIALS),))
            assert access.candidates() == []
            place.token.write_text(world.standin.token)
            assert await access.reload() == ([], True)
            assert access.token_source == "systemd credential github-token"
            assert access.candidates() == [SHOP]
            assert await access.check_token() is None
            assert access.login
            place.token.unlink()
            assert await access.reload() == ([], True)
            assert await access.check_token() is Reason.NO_TOKEN


@pytest.mark.long
async def test_a_refused_token_is_read_again_at_most_once_a_minute(tmp_path: Path) -> None:
    async with github_world() as world:
        place, clock = Place(tmp_path, world), LaterClock()
        place.token.write_text(REVOKED)
        async with access_of(place, clock) as access:
            place.token.write_text(world.standin.token)
            assert not await access.renew_token()  # GitHub has not refused the first token yet.
            assert await access.check_token() is Reason.BAD_CREDENTIALS
            for useless in (REVOKED, "", "half a token"):
                clock.ahead += 60
                place.token.write_text(useless)
                assert not await access.renew_token()
            place.token.write_text(world.standin.token)
            assert not await access.renew_token()
            clock.ahead += 60
            assert await access.renew_token()
            assert await access.check_token() is None


@pytest.mark.long
@pytest.mark.parametrize("status", [403, 404])
async def test_token_is_read_again_while_a_whole_repository_is_denied(tmp_path, status):
    async with github_world() as world:
        place, clock = Place(tmp_path, world), LaterClock()
        old = await world.token(login="fleet-bot" if status == 403 else "stranger", kind="oauth")
        await world.fault("SSO", token=old)
        place.token.write_text(old)
        async with access_of(place, clock) as access:
            with pytest.raises(Rejected, match=str(status)):
                await access.github.perform(ListIssues(SHOP))
            assert not access.github.client.is_refused  # That would raise the alarm of a 401.
            assert not await access.renew_token()
            place.token.write_text(world.standin.token)
            assert not await access.renew_token()
            clock.ahead += 60
            assert await access.renew_token()
            assert (await access.github.perform(ListIssues(SHOP))).issues == ()


@pytest.mark.long
async def test_token_is_read_again_after_a_refused_run_but_not_after_one_refused_number(tmp_path):
    async with github_world() as world:
        await world.control("POST", "/commits", branch="tidy", files={"a.txt": "a"})
        await world.person("open_pull", head="tidy", login="alice")
        place = Place(tmp_path, world)
        place.token.write_text(await world.token(kind="fine-grained", permissions={"issues": "write"}))
        async with access_of(place) as access:
            place.token.write_text(world.standin.token)
            with pytest.raises(Rejected, match="403"):
                await access.github.perform(ReadIssue(SHOP, 1))
            assert not await access.renew_token()
            access.learn((Outcome("s1-a", SHOP, "refused", Reason.FORBIDDEN),))
            assert await access.renew_token()
            assert access.candidates() == [SHOP]


@pytest.mark.long
async def test_single_sign_on_that_expires_is_not_mistaken_for_a_locked_issue():
    async with github_world() as world:
        github = world.github()
        await github.perform(CreateIssue(SHOP, "It broke", "", ()))
        await world.fault("SSO", token=world.standin.token)
        with pytest.raises(Rejected, match="SAML") as caught:
            await github.perform(AddComment(SHOP, 1, "Again."))
        assert caught.value.reason is Reason.FORBIDDEN


@pytest.mark.long
async def test_the_same_token_keeps_its_client_with_its_rate_limits(tmp_path: Path) -> None:
    async with github_world() as world:
        place = Place(tmp_path, world)
        place.token.write_text(world.standin.token)
        async with access_of(place) as access:
            before = access.github
            place.write(more="[bundle]\nthreshold = 9\n")
            assert await access.reload() == (["bundle.threshold"], False)
            assert access.github is before


async def refusal(github: GitHub) -> Reason | None:
    """The reason why no issue can be created in the shop's repository."""
    try:
        await github.perform(CreateIssue(SHOP, "KeyError", "", ()))
    except Rejected as rejected:
        return rejected.reason
    return None


@pytest.mark.long
async def test_a_public_repository_is_allowed_and_refused_again_without_a_restart(
    tmp_path: Path,
) -> None:
    async with github_world() as world:
        await world.control("PATCH", f"/repositories/{SHOP}", private=False)
        place = Place(tmp_path, world)
        place.token.write_text(world.standin.token)
        async with access_of(place) as access:
            assert access.github
            assert await refusal(access.github) is Reason.REPOSITORY_PUBLIC
            place.write(filing=f'public_repositories = ["{SHOP.upper()}"]\n')
            await access.reload()
            assert await refusal(access.github) is None
            place.write()
            await access.reload()
            assert await refusal(access.github) is Reason.REPOSITORY_PUBLIC


@pytest.mark.long
async def test_refused_settings_change_nothing(tmp_path: Path) -> None:
    changes: list[tuple[Callable[[Place], object], str]] = [
        (lambda place: place.write(filing="title = 7\n"), "filing.title is 7"),
        (lambda place: place.config.write_text("[filing]\nissues = "), "not valid TOML"),
        (lambda place: place.config.unlink(), "cannot read this file"),
    ]
    async with github_world() as world:
        place = Place(tmp_path, world)
        place.token.write_text(world.standin.token)
        async with access_of(place) as access:
            before = access.settings.loaded, access.github
            place.token.write_text(REVOKED)
            for change, words in changes:
                change(place)
                with structlog.testing.capture_logs() as events, pytest.raises(ConfigError, match=words):
                    await access.reload()
                assert (access.settings.loaded, access.github) == before
                assert words in events[0]["reason"]


def test_each_reload_names_a_setting_that_waits_for_a_restart(tmp_path: Path) -> None:
    path = tmp_path / "config.toml"
    path.write_text("")
    settings = LiveSettings(load(path, {}), {})
    path.write_text('[bundle]\nlookback = "7d"\nthreshold = 9\n')
    assert set(settings.reload()) == {"bundle.lookback", "bundle.threshold"}
    assert settings.reload() == ["bundle.lookback"]

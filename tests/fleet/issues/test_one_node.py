"""One real node with the GitHub stand-in, from a report to its issue. The test uses only the command line."""

import sys
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from tests import forked
from tests.fleet.fleet import until
from tests.fleet.harness import NO_TICKS
from tests.integration.cli.test_cli import files_with
from tests.integration.run_cli import Home, Ran
from tests.integration.standin import Hub, started

PATIENCE = 120.0  # seconds until a node listens or has ended


@asynccontextmanager
async def running(home: Home) -> AsyncGenerator[None]:
    """Run `aggregator node` as a process, and stop it at the end."""
    command = [sys.executable, "-m", "node.cli", "--config", str(home.config), "node"]
    with (home.path / "log").open("wb") as log:
        process = forked.start(command, env=home.environment(), stdout=log, stderr=log)

    async def listens() -> bool:
        assert process.poll() is None, log_of(home)
        return home.ingest.exists()

    try:
        await until(listens, PATIENCE)
        yield
    finally:
        process.terminate()
        assert process.wait(PATIENCE) == 0, log_of(home)


def home_of(hub: Hub, path: Path) -> Home:
    home = Home(path, AGGREGATOR_NETWORK_ENABLED="false", GITHUB_TOKEN=hub.token)
    home.config.write_text(f'[github]\napi_url = "{hub.url}"\n[bundle]\ninterval = "{NO_TICKS}"\n')
    return home


def log_of(home: Home) -> str:
    return (home.path / "log").read_text()


def writes(hub: Hub) -> list[str]:
    return [each["title"] for each in hub.get("issues?state=all").json()]


@pytest.mark.long
async def test_three_reports_become_one_issue_and_a_restart_adds_none(tmp_path: Path):
    with started() as hub:
        home = home_of(hub, tmp_path)
        async with running(home):
            for number in range(3):
                ran = await home.run(
                    "report", f"order {number} has no owner", "--type", "ValueError", "--service", "shop"
                )
                assert ran.code == 0, ran.err
            assert (await home.run("bundle", "--now", "--json")).json["created"] == 0
            assert writes(hub) == []  # no request before filing was enabled

            enabled = (await home.run("enable", "--github-repo", hub.repository)).out
            assert "The node was reloaded." in enabled
            assert "aggregator bundle --now" in enabled
            filed = await home.run("bundle", "--now", "--json")
            assert filed.json["calls"] >= 3  # the list, the claim, the issue
            assert filed.json["created"] == 1, filed.out + log_of(home)
            (row,) = (await home.run("errors", "--json")).json
            assert (row["state"], row["count"], row["issue"]["repository"]) == (
                "filed",
                3,
                hub.repository,
            )
            again = await home.run("report", "order 9 has no owner", "--type", "ValueError")
            assert row["issue"]["url"] in again.out
            assert "issue #1: an issue was created" in (await home.run("explain", row["signature"])).out

        async with running(home):
            again = (await home.run("errors", "--json")).json
            assert (again[0]["count"], again[0]["issue"]) == (4, row["issue"])
            assert (await home.run("bundle", "--now", "--json")).json["created"] == 0
        assert len(writes(hub)) == 1


@pytest.mark.long
async def test_the_only_machine_of_a_fleet_creates_issues_right_after_its_start(tmp_path: Path):
    with started() as hub:
        home = Home(tmp_path, AGGREGATOR_NETWORK_LISTEN="/ip4/127.0.0.1/tcp/0", GITHUB_TOKEN=hub.token)
        home.config.write_text(f'[github]\napi_url = "{hub.url}"\n[bundle]\ninterval = "{NO_TICKS}"\n')
        assert (await home.run("init")).code == 0
        assert (await home.run("enable", "--github-repo", hub.repository)).code == 0
        async with running(home):
            await home.run("report", "disk full", "--severity", "critical")
            filed = await home.run("bundle", "--now")
        assert writes(hub) == ["Error: disk full"], filed.out


NOTICE = "has been automatically reported: queued"


@pytest.mark.long
async def test_exec_reports_a_failure_and_a_mute_survives_a_restart(tmp_path: Path):
    with started() as hub:
        home = home_of(hub, tmp_path)
        async with running(home):
            assert (await home.run("enable", "--github-repo", hub.repository)).code == 0
            ran: list[Ran] = []
            # the program waits at most 200 ms for the node
            while len(ran) < 3 or not any(NOTICE in each.err for each in ran):
                ran.append(await home.run("exec", "--", "sh", "-c", "exit 4"))
                assert ran[-1].code == 4
                assert len(ran) < 20

            async def counted() -> bool:
                return (await home.run("errors", "--json")).json[0]["count"] == len(ran)

            # without an answer in time the program leaves the record in the spool
            await until(counted, PATIENCE)
            (row,) = (await home.run("errors", "--json")).json
            assert row["state"] == "due"
            assert (await home.run("mute", row["signature"])).code == 0
        async with running(home):
            assert (await home.run("bundle", "--now", "--json")).json["created"] == 0
            assert (await home.run("errors", "--json")).json[0]["state"] == "muted"
            assert (await home.run("stats", "--json")).json["actions"]["mute"] == 1
        assert writes(hub) == []


async def test_no_file_contains_the_token(tmp_path: Path):
    with started() as hub:
        home = home_of(hub, tmp_path)
        async with running(home):
            await home.run("init")
            await home.run("enable", "--github-repo", hub.repository, "--github-token", hub.token)
            await home.run("report", f"bad token {hub.token}")
            status = (await home.run("status", "--json")).json
            assert status["github_token"] == {
                "present": True,
                "source": "environment variable GITHUB_TOKEN",
            }
    assert files_with(hub.token, tmp_path) == []

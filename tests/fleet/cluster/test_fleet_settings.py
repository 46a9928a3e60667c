"""Real nodes share their settings, and each gives the filer's answer."""

import json
import sqlite3
import sys
from contextlib import closing
from functools import partial

import pytest
import trio
from msgspec.msgpack import decode

from aggregator.state import Decision
from node.api.schemas.fleet import SettingChange
from node.store.store import read_entries
from tests import forked
from tests.fleet.fleet import PATIENCE, fleet, name, until
from tests.sender import error


async def run(node, *arguments, code=0, stdin=b""):
    """The output of a command, on one line."""
    command = [sys.executable, "-m", "node.cli", "--config", str(node.config), *arguments]
    done = await trio.to_thread.run_sync(
        partial(forked.run, command, env=node.environment, cwd=node.directory, given=stdin)
    )
    output = done.stdout + done.stderr
    assert done.returncode == code, output
    return " ".join(output.split())


async def eventually(condition):
    await until(partial(trio.to_thread.run_sync, condition), PATIENCE)


def shared(node):
    return {each.key: each.value for each in node.control.settings()}


def verdicts(node):
    return {
        row.signature: (row.state, row.reason, row.threshold, row.issue) for row in node.control.errors()
    }


@pytest.mark.long
async def test_machines_that_set_one_value_during_a_partition_agree_afterwards(founded, hub, tmp_path):
    async with fleet(founded, hub, tmp_path, "alice", "bob", cables=True) as some:
        alice, bob = some
        await some.linked()
        await some.partition(["alice"], ["bob"])
        for node, key, value in (
            (alice, "bundle.threshold", 10),
            (alice, "bundle.threshold", 20),
            (alice, "bundle.services.web", 7),
            (bob, "bundle.services.night job", 1),
        ):
            await trio.to_thread.run_sync(node.control.change_setting, SettingChange(key, value))
        await run(bob, "config", "set", "--fleet", "bundle.threshold", "50")
        assert [shared(node)["bundle.threshold"] for node in some] == [20, 50]

        some.cables.heal()
        agreed = {"bundle.threshold": 50, "bundle.services": {"web": 7, "night job": 1}}
        await eventually(lambda: shared(alice) == shared(bob) == agreed)

        for node in some:
            node.kill()
        await some.start("alice")
        entry = json.loads(await run(alice, "config", "get", "bundle.threshold", "--json"))
        assert (entry["value"], entry["source"]) == (50, "fleet")
        assert f"{entry['fleet']['author']} {entry['fleet']['at']} 50" in await run(
            alice, "config", "show"
        )
        await run(alice, "config", "unset", "--fleet", "bundle.threshold")
        assert await run(alice, "config", "get", "bundle.threshold") == "3"


@pytest.mark.long
async def test_machine_without_a_token_gives_the_answers_of_the_filer(founded, hub, tmp_path):
    async with fleet(founded, hub, tmp_path, "alice", "bob", start=()) as some:
        alice, bob = some
        del bob.environment["GITHUB_TOKEN"]
        await run(bob, "config", "unset", "filing.issues")
        await run(bob, "config", "unset", "github.repository")
        await run(alice, "enable", "--github-repo", some.hub.repository)  # before its node runs
        await run(alice, "config", "set", "bundle.threshold", "5")
        await some.start("alice", "bob")
        await some.linked()
        await run(bob, "config", "set", "--fleet", "filing.issues_per_hour", "1")
        agreed = {"github.repository": some.hub.repository, "filing.issues_per_hour": 1}
        await eventually(lambda: shared(alice) == shared(bob) == agreed)
        assert await some.leader() == "alice"

        await bob.report(error(1, count=9), error(2, count=5), error(3, count=4))
        await some.agree({name(1): 9, name(2): 5, name(3): 4})
        said = await run(bob, "bundle", "--now")
        assert "1 issue created, 0 issues updated, 1 waiting" in said
        assert f"/{some.hub.repository}/issues/" in said
        await eventually(lambda: verdicts(bob) == verdicts(alice))
        assert verdicts(alice)[name(3)] == ("new", "BELOW_THRESHOLD", 5, None)
        await eventually(
            lambda: "(1 an hour) holds back 1 error" in " ".join(bob.control.status().warnings)
        )

        await run(bob, "config", "set", "--fleet", "bundle.threshold", "50")
        for text in (await run(bob, "status"), await run(bob, "doctor", "--offline", code=1)):
            assert "bundle.threshold is 5 on" in text
            assert "overrides the fleet's 50" in text
            assert "no GitHub token" not in text
        assert [each.key for each in (await bob.peers())[alice.peer].settings] == ["bundle.threshold"]
        await run(alice, "config", "unset", "bundle.threshold")
        await eventually(lambda: not any(row.settings for row in bob.control.peers()))

        alice.kill()
        assert "this machine's own answer" in await run(bob, "errors")
        await eventually(lambda: bob.control.status().filing.absent)
        assert "to come back online" in await run(bob, "status")
        assert "is offline. To fix it: start the node" in await run(bob, "bundle", "--now", code=1)
        assert "the node has no GitHub token" in await run(bob, "enable")


@pytest.mark.parametrize("absence", ["paused", "restarted"])
@pytest.mark.parametrize("thresholds", [("40", "3"), ("4", "4")], ids=["different", "equal"])
@pytest.mark.long
async def test_threshold_of_an_absent_filer_holds(founded, hub, tmp_path, absence, thresholds):
    def read_pending():
        with closing(sqlite3.connect(bob.database)) as db:
            return read_entries(db, "fact")

    def knows_filer(paused):
        with closing(sqlite3.connect(bob.database)) as db:
            decisions = [decode(each, type=Decision) for each in read_entries(db, "decision")]
        return any(each.kind == "filer" and each.value["paused"] == paused for each in decisions)

    async with fleet(founded, hub, tmp_path, "alice", "bob", start=()) as some:
        alice, bob = some
        del bob.environment["GITHUB_TOKEN"]
        await run(bob, "config", "unset", "filing.issues")
        for node, threshold in zip(some, thresholds, strict=True):
            await run(node, "config", "set", "bundle.threshold", threshold)
        await some.start("alice", "bob")
        await some.linked()
        await eventually(lambda: knows_filer(paused=False))
        if absence == "paused":
            await run(alice, "pause")
            await eventually(lambda: knows_filer(paused=True))
            await eventually(lambda: not any(row.candidate for row in bob.control.peers()))
        else:
            for node in some:
                node.kill()
            await some.start("bob")
        await bob.report(error(1, count=5))
        await trio.to_thread.run_sync(partial(bob.control.bundle, dry_run=False))
        assert len(read_pending()) == (thresholds[0] == thresholds[1])


@pytest.mark.long
async def test_machine_that_gave_the_fleet_its_repository_follows_a_change(founded, hub, tmp_path):
    async with fleet(founded, hub, tmp_path, "alice") as some:
        (alice,) = some
        await run(alice, "enable", "--github-repo", some.hub.repository)
        assert "warning" not in await run(
            alice, "config", "set", "--fleet", "github.repository", "acme/new"
        )
        assert await run(alice, "config", "get", "github.repository") == "acme/new"
        assert "acme/new" in await run(alice, "preview", stdin=b'{"message": "boom"}')
        assert "this overrides" in await run(
            alice, "config", "set", "github.repository", some.hub.repository
        )


@pytest.mark.long
async def test_disable_ends_the_ci_watch_that_file_and_fleet_turned_on(founded, hub, tmp_path):
    async with fleet(founded, hub, tmp_path, "alice") as (alice,):
        await run(alice, "config", "set", "ci.enabled", "true")
        await run(alice, "enable", "--ci")
        assert await run(alice, "disable", "--ci") == "ci.enabled = false Saved for the whole fleet."
        assert (shared(alice)["ci.enabled"], alice.control.ci().enabled) == (False, False)
        await run(alice, "enable", "--ci")
        assert alice.control.ci().enabled

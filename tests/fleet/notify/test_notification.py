"""Real nodes notify a command of new errors, issues and problems: only one node, and only once."""

import json
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from tests.fleet.conftest import Start
from tests.fleet.filing_node import BY_HAND
from tests.fleet.fleet import PATIENCE, SETTINGS, all_of, fleet, name, until
from tests.fleet.founding import Founded
from tests.fleet.shop import Shop, eventually
from tests.integration.hook import SECRET, hook
from tests.integration.standin import Hub
from tests.sender import error

SCRIPT = '#!/bin/sh\nread -r note\nprintf "%s\\n" "$note" >> "{told}"\nenv >> "{environment}"\n'


def test_node_notifies_of_news_and_repeats_nothing_after_a_kill(
    shop: Shop, start: Start, tmp_path: Path
) -> None:
    told, environment, script = tmp_path / "told", tmp_path / "environment", tmp_path / "page"
    script.write_text(SCRIPT.format(told=told, environment=environment))
    script.chmod(0o755)

    def events() -> list[dict[str, Any]]:
        written = told.read_text() if told.exists() else ""
        lines = written[: written.rfind("\n") + 1].splitlines()  # complete lines only
        return [event for line in lines for event in json.loads(line)["events"]]

    def kinds() -> list[str]:
        return [event["kind"] for event in events()]

    settings = {**BY_HAND, "notify.command": [str(script)], "notify.interval": "1s"}
    node = start({**settings, "filing.issues_per_hour": 1})
    node.report(*[error(1)] * 3)
    eventually(lambda: kinds() == ["first"], "the node notifies of a new error", shown=node.story)
    node.bundle()
    eventually(lambda: "filed" in kinds(), "the node notifies of its issue", shown=node.story)
    filed = events()[-1]
    assert filed["url"].endswith(f"{shop.name}/issues/{shop.issues()[0]['number']}")
    node.report(error(1) | {"environment": "production"})
    eventually(
        lambda: events()[-1]["reason"] == "NEW_ENVIRONMENT",
        "the node notifies of production",
        shown=node.story,
    )
    node.report(*[error(2)] * 3)
    node.bundle()
    eventually(
        lambda: {"first", "breaker"} <= set(kinds()[3:]),
        "the node notifies of the cap",
        shown=node.story,
    )
    node.kill()
    node.start()
    node.bundle()
    assert node.cli("notify", "--test")["last"] == [{"target": "command", "trouble": ""}]
    assert sorted(kinds()) == ["breaker", "filed", "first", "first", "first", "test"]
    assert "TOKEN" not in environment.read_text()


@pytest.mark.long
def test_notification_waits_for_its_chat_through_a_kill(start: Start) -> None:
    with hook() as chat:
        chat.answer(502)
        node = start(BY_HAND, environment={"AGGREGATOR_NOTIFY_CHAT": chat.url.replace("http", "json")})
        node.report(error(1))
        eventually(lambda: node.cli("status")["notifications"], "the event waits", shown=node.story)
        status = node.cli("status")
        [row] = status["notifications"]
        assert (row["target"], row["waiting"], row["given_up"]) == ("chat", 1, 0)
        assert "notifications have not reached the chat: 1 waiting" in str(status["warnings"])
        node.kill()
        chat.answer(200)
        refused = len(chat.got)
        node.start()
        eventually(lambda: chat.got[refused:], "the chat gets the event", shown=node.story)
        eventually(lambda: not node.cli("status")["notifications"], "nothing waits", shown=node.story)
    assert ["New error" in note["message"] for _, note in chat.got[refused:]] == [True]
    assert SECRET not in f"{status} {node.story()}"


@pytest.mark.long
async def test_only_one_of_three_nodes_notifies_of_each_event(
    tmp_path: Path, founded: Founded, hub: Hub
) -> None:
    told, script = tmp_path / "told", tmp_path / "page"
    script.write_text(f'#!/bin/sh\nread -r note\nprintf "%s\\n" "$note" >> "{told}"\n')
    script.chmod(0o755)

    def titles(kind: str) -> list[str]:
        notes = [json.loads(line) for line in told.read_text().splitlines()] if told.exists() else []
        return [event["title"] for note in notes for event in note["events"] if event["kind"] == kind]

    settings = f'{SETTINGS}[notify]\ncommand = ["{script}"]\ninterval = "1s"\n'
    numbers = range(1, 7)

    async def everybody_knows() -> bool:
        return all([{name(n) for n in numbers} <= (await node.shown()).keys() for node in some])

    async with fleet(founded, hub, tmp_path, "alice", "bob", "carol", settings=settings) as some:
        await some.linked()

        async def settled() -> bool:
            return all([(await node.status()).settled for node in some])

        await until(settled, PATIENCE)
        for number, node in zip(numbers, [*some, *some], strict=True):
            await node.report(*[error(number)] * 3)
        await until(everybody_knows, PATIENCE)
        await until(lambda: _all(len(titles("first")) >= len(numbers)), PATIENCE)
        await some.bundle()
        await until(lambda: _all(len(titles("filed")) >= len(numbers)), PATIENCE)
    for kind in ("first", "filed"):
        assert len(set(titles(kind))) == len(titles(kind)) == len(numbers), titles(kind)


async def _all(seen: bool) -> bool:
    return seen


@pytest.mark.long
async def test_relapse_after_a_closing_on_github_is_announced_once_without_a_run(
    tmp_path: Path, founded: Founded, hub: Hub
) -> None:
    told, script = tmp_path / "told", tmp_path / "page"
    script.write_text(SCRIPT.format(told=told, environment="/dev/null"))
    script.chmod(0o755)
    told.touch()

    def reasons() -> list[str]:
        lines = told.read_text().split("\n")[:-1]
        return [
            event["reason"] for line in lines for event in json.loads(line)["events"] if event["reason"]
        ]

    async def knows_relapse(node) -> bool:
        return [row.reason for row in await node.errors()] == ["REOPENING"]

    async def is_settled(node) -> bool:
        return (await node.status()).settled

    async def relapse() -> bool:
        await some["bob"].report(error(1) | {"release": f"2.{next(releases)}", "environment": "staging"})
        return "REOPENING" in reasons()

    releases = count()
    settings = f'{SETTINGS}closing_grace = "1s"\n[notify]\ncommand = ["{script}"]\ninterval = "1s"\n'
    async with fleet(founded, hub, tmp_path, "alice", "bob", settings=settings) as some:
        await some.linked()
        await until(lambda: all_of(map(is_settled, some)), PATIENCE)
        await some["bob"].report(*[error(1) | {"environment": "staging"}] * 3)
        await some.agree({name(1): 3})
        await some.bundle()
        await until(lambda: _all(reasons() == ["CREATED"]), PATIENCE)
        some.hub.steer(
            "/issues",
            {"repository": some.hub.repository, "action": "close", "number": 1, "login": "alice"},
        )
        await until(relapse, PATIENCE, 1.0)
        await until(lambda: all_of(map(knows_relapse, some)), PATIENCE)
        await some.bundle()
        assert len(some.issues()) == 1
        await some["alice"].report(error(1) | {"environment": "production"})
        await until(lambda: _all("NEW_ENVIRONMENT" in reasons()), PATIENCE)
    assert reasons() == ["CREATED", "REOPENING", "NEW_ENVIRONMENT"]

"""From an error to a pull request that is ready for review, with real nodes, a real sandbox and the stand-in."""

from collections.abc import Generator
from pathlib import Path
from typing import Any

import pytest
import trio

from node.api.schemas.decisions import DecisionRequest
from tests.fleet.conftest import Start
from tests.fleet.filing_node import EAGER
from tests.fleet.fleet import PATIENCE, SETTINGS, TAKING_OVER, FleetNode, fleet, together, until
from tests.fleet.founding import Founded
from tests.fleet.package_index import package_index
from tests.fleet.shop import Shop, eventually
from tests.integration.standin import Hub
from tests.needs import needs_sandbox
from tests.sender import Map, error

pytestmark = needs_sandbox

FILES = {
    "worker.py": "import requests\nimport yaml\n\nprint(yaml.__name__)\n",
    "requirements.txt": "requests==2.32.3\n",
}
# This fix installs nothing, so its check is quick.
SCRIPT = {"backup.sh": "#!/bin/sh\n"}
DENIED = {"type": "Error", "message": "spawn /app/backup.sh EACCES"}


def crash(**more: Any) -> Map:
    """The worker could not import yaml."""
    frame = {"function": "<module>", "module": "__main__", "file": "/srv/shop/worker.py", "line": 2}
    return {
        "type": "ModuleNotFoundError",
        "message": "No module named 'yaml'",
        "exceptions": [{"type": "ModuleNotFoundError", "frames": [frame]}],
        **more,
    }


@pytest.fixture(scope="module")
def index() -> Generator[str]:
    with package_index({"requests": ("2.32.3", "requests"), "PyYAML": ("6.0.3", "yaml")}) as url:
        yield url


def settings(shop: Shop, index: str) -> dict[str, Any]:
    return {
        "changed": {
            "pulls.repositories": [shop.name],
            "pulls.environment": ["PIP_INDEX_URL"],
        },
        "environment": {"PIP_INDEX_URL": index},
    }


def the_pull(shop: Shop, **wanted: object) -> dict[str, Any]:
    """Wait for the only pull request, with these fields."""

    def look() -> dict[str, Any] | None:
        pulls = shop.github.get("pulls?state=all").json()
        assert len(pulls) <= 1
        return next(
            (each for each in pulls if all(each[name] == value for name, value in wanted.items())), None
        )

    # The sandbox has a low priority, so a check takes minutes on a busy machine.
    found = eventually(look, f"a pull request {wanted}", patience=4 * PATIENCE)
    assert found is not None
    return found


@pytest.mark.long
def test_missing_package_gets_a_draft_that_becomes_ready(shop: Shop, start: Start, index: str) -> None:
    shop.hub.steer("/commits", {"repository": shop.name, "files": FILES})
    node = start(**settings(shop, index), program=EAGER)
    node.report(crash(count=3))
    pull = the_pull(shop, draft=True)
    (issue,) = [each for each in shop.open_issues() if "yaml" in each["title"]]
    assert pull["body"].startswith(f"Fixes #{issue['number']}\n")
    files = shop.github.get(f"pulls/{pull['number']}/files").json()
    assert [each["filename"] for each in files] == ["requirements.txt"]
    shop.hub.steer(
        "/checks", {"repository": shop.name, "sha": pull["head"]["sha"], "conclusion": "success"}
    )
    the_pull(shop, draft=False)
    eventually(lambda: node.cli("pulls", "list")[0]["state"] == "ready", "the state", shown=node.story)
    for name in (node.cli("errors")[0]["signature"][:11], f"{shop.name}#{pull['number']}"):
        assert "requirements.txt" in node.run_cli("pulls", "show", name).stdout
    done = [each["action"] for each in node.cli("pulls", "log")]
    assert done == [
        "create issue",
        "push commit",
        "create pull request",
        "add labels",
        "mark ready for review",
    ]

    node.cli("panic", "--close")
    the_pull(shop, state="closed")
    node.report(error(1, count=3))
    node.bundles()
    assert len(shop.open_issues()) == 1
    assert "panic --end" in node.run_cli("status").stdout
    node.cli("panic", "--end")
    assert "end panic" in node.run_cli("pulls", "log").stdout
    eventually(lambda: len(shop.open_issues()) == 2, "the issue", shown=node.story)
    assert node.run_cli("pulls", "approve", "s1-").returncode == 1


@pytest.mark.long
async def test_pull_request_survives_the_death_of_the_node_that_creates_it(
    tmp_path: Path, founded: Founded, hub: Hub
) -> None:
    """The node is killed while GitHub works on its request. The next one finds the draft, and makes no second one."""
    pulls = f'[pulls]\nrepositories = ["acme/{tmp_path.name}"]\n'
    names = ("alice", "bob", "carol")
    async with fleet(founded, hub, tmp_path, *names, settings=TAKING_OVER + pulls) as some:
        some.hub.steer("/commits", {"repository": some.hub.repository, "files": SCRIPT})
        await some.linked()
        for node in some:  # the worker crashes on three machines
            await node.report(DENIED)
        some.hub.fault("SLOW", method="POST", path=f"*{some.hub.base}/pulls", seconds=1)

        async def asked() -> bool:
            await some.bundle()
            return bool(some.requests("POST", "pulls"))

        await until(asked, 4 * PATIENCE)
        some[await some.leader()].kill()

        async def ready() -> bool:
            await some.bundle()
            for pull in some.hub.get("pulls?state=all").json():
                place = {"repository": some.hub.repository, "sha": pull["head"]["sha"]}
                some.hub.steer("/checks", {**place, "conclusion": "success"})
                if not pull["draft"]:
                    return True
            return False

        await until(ready, 4 * PATIENCE)
        (pull,) = some.hub.get("pulls?state=all").json()
        (issue,) = [each for each in some.issues("all") if "pull_request" not in each]
        assert pull["body"].startswith(f"Fixes #{issue['number']}\n")


@pytest.mark.long
def test_list_does_not_ask_for_an_approval_twice(shop: Shop, start: Start) -> None:
    shop.hub.steer("/commits", {"repository": shop.name, "files": SCRIPT})
    node = start(
        {
            "pulls.repositories": [shop.name],
            "pulls.protected": list(SCRIPT),
        }
    )
    node.report({**DENIED, "count": 3})

    def waiting() -> list[dict[str, Any]]:
        """The list also shows a fix while the sandbox checks it."""
        return [row for row in node.cli("pulls", "list") if row["needs_approval"]]

    (row,) = eventually(waiting, "the waiting fix", patience=4 * PATIENCE, shown=node.story)
    node.cli("panic")  # holds the fix back, as the limit of an hour does
    node.cli("pulls", "approve", row["group"])
    assert node.cli("pulls", "list")[0]["why"].startswith("the fix is approved")
    node.cli("panic", "--end")
    the_pull(shop, draft=True)


@pytest.mark.long
@pytest.mark.parametrize("held", ["git/refs", "pulls"])
async def test_both_sides_of_a_partition_propose_and_make_one_pull_request(
    tmp_path: Path, founded: Founded, hub: Hub, held: str
) -> None:
    """GitHub holds the claim or the draft of the first node, and the second node sends its own meanwhile.

    This test is expensive, because real nodes check their fixes in the sandbox.
    """
    # A node must claim and commit within a third of the takeover age, which takes seconds on a busy machine.
    patient = SETTINGS.replace('takeover_age = "60s"', 'takeover_age = "12s"')
    chosen = f'{patient}[pulls]\nrepositories = ["acme/{tmp_path.name}"]\n'
    names = ("alice", "bob")
    async with fleet(founded, hub, tmp_path, *names, settings=chosen, cables=True) as some:

        async def shows(node: FleetNode, state: str) -> bool:
            await node.bundle()
            return [row.state for row in await trio.to_thread.run_sync(node.control.pulls)] == [state]

        async def wait_state(state: str) -> None:
            """Each node runs at its own pace, so the one that GitHub holds does not delay the other."""
            await together(lambda node: until(lambda: shows(node, state), PATIENCE, look=0.5), some)

        await some.linked()
        for node in some:
            await node.report({**DENIED, "count": 3})
        # The error gets its issue, but no fix, because the script is not in the repository yet.
        await wait_state("refused")
        (row,) = await some["alice"].errors()
        await some.partition(["alice"], ["bob"])
        for name in names:
            await some.leader([name])

        place = {"repository": some.hub.repository}
        some.hub.steer("/commits", {**place, "files": SCRIPT})
        some.hub.fault("SLOW", method="POST", path=f"*{some.hub.base}/{held}", seconds=36)
        reset = DecisionRequest(action="reset", subject=row.signature)
        before = len(some.requests("POST", held))
        for node in some:
            await trio.to_thread.run_sync(node.control.decide, reset)
        await wait_state("draft")
        assert {each["login"] for each in some.requests("POST", held)[before:]} == set(names)

        async def has_answered_all() -> bool:
            return all(each["status"] for each in some.requests("POST", held))

        await until(has_answered_all, PATIENCE)  # GitHub has now carried out the held request, too.
        some.cables.heal()
        await some.linked()
        (pull,) = some.hub.get("pulls?state=all").json()
        some.hub.steer("/checks", {**place, "sha": pull["head"]["sha"], "conclusion": "success"})
        await wait_state("ready")
        assert [each["draft"] for each in some.hub.get("pulls?state=all").json()] == [False]
        assert len(some.hub.get(f"pulls/{pull['number']}/commits").json()) == 1

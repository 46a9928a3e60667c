"""A machine without a token knows why the others create no issues, and raises no false alarm."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from aggregator.cluster.absence import find_absences
from aggregator.cluster.messages import Presence
from node.api.issues.obstacles import describe_obstacles, find_obstacles
from node.api.queries import Queries
from node.api.words.answers import issues_text
from tests.integration.view import some_view
from tests.unit.people import NOW, invitation, key, member, replica

SHOP, BILLS = "acme/shop", "acme/bills"
IDLE = Presence(incarnation="r", at=NOW, version="1", synced=True)
ABLE = replace(IDLE, candidate=[SHOP])
LEFT = replace(ABLE, leaving=True)
REVOKED = replace(IDLE, refused={SHOP: "BAD_CREDENTIALS"})


def look(filed="", paused=False, listened=True, **presences):
    """`filed`: the repository whose last filer is bob."""
    own = replica("alice", *(member(each, by=invitation(uses=9)) for each in ("alice", "bob", "carol")))
    decisions = [("machine", key(each).peer, each) for each in ("bob", "carol")]
    decisions += [("filer", filed, {"peer": key("bob").peer, "paused": paused})] if filed else []
    for each in decisions:
        own.state.put_decision(own.state.decide(*each, "bob"))
    for name, presence in presences.items():
        own.peers.receive(key(name).peer, presence, 0)
    attendance = SimpleNamespace(
        absences_of=lambda peers: find_absences(own, {}, NOW, 0, listened, peers, only=True),
        has_listened=lambda: listened,
    )
    return find_obstacles(
        SimpleNamespace(replica=own, attendance=attendance, make_presence=lambda: IDLE), {SHOP, BILLS}, 0
    )


@pytest.mark.long
@pytest.mark.parametrize(
    ("fleet", "cause", "is_problem"),
    [
        pytest.param({"bob": replace(IDLE, leaving=True)}, "", False, id="never enabled"),
        pytest.param({"bob": LEFT}, "left", True, id="earlier release stopped"),
        pytest.param({"filed": SHOP, "bob": LEFT, "carol": ABLE}, "", False, id="successor"),
        pytest.param({"filed": SHOP}, "away", True, id="restarted"),
        pytest.param({"filed": SHOP, "listened": False}, "unknown", False, id="just started"),
        pytest.param(
            {"bob": replace(ABLE, synced=False), "carol": LEFT}, "NOT_SYNCED", False, id="filer starts"
        ),
        pytest.param({"filed": SHOP, "paused": True, "bob": IDLE}, "paused", False, id="paused"),
        pytest.param({"filed": SHOP, "bob": IDLE}, "", False, id="disabled"),
        pytest.param(
            {"filed": SHOP, "bob": replace(ABLE, version="0.28.0")},
            "OTHER_PROTOCOL",
            False,
            id="too old",
        ),
        pytest.param({"bob": REVOKED}, "BAD_CREDENTIALS", True, id="revoked"),
        pytest.param(
            {"bob": replace(REVOKED, candidate=[SHOP])}, "BAD_CREDENTIALS", True, id="tries again"
        ),
        pytest.param({"bob": REVOKED, "carol": ABLE}, "", False, id="second token"),
        pytest.param({"filed": BILLS, "carol": ABLE}, "away", True, id="one of two repositories"),
        pytest.param({"filed": "acme/old", "carol": ABLE}, "", False, id="replaced repository"),
    ],
)
def test_only_a_repository_without_a_working_filer_is_a_problem(fleet, cause, is_problem):
    found = look(**fleet)
    assert [(each.machine, each.cause) for each in found] == ([("bob", cause)] if cause else [])
    assert any(each.state == "problem" for each in describe_obstacles(found)) == is_problem


async def test_status_names_the_one_repository_that_gets_no_issues(tmp_path):
    status = await Queries(some_view(tmp_path).services).status()
    filing = replace(status.filing, obstacles=look(bob=replace(ABLE, refused={BILLS: "FORBIDDEN"})))
    text = issues_text(replace(status, filing=filing, leader={SHOP: "bob", BILLS: "bob"}))
    assert text == "on; created by bob for acme/shop; none for acme/bills"

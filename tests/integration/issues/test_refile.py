"""`refile` gives no error a second open issue. The real services run in memory."""

import pytest
from msgspec.structs import replace

from aggregator.github.markers import issue_marker
from node.api.schemas.decisions import DecisionRequest
from tests.integration.whole_filer import OLD, WholeFiler
from tests.refactorings import make_failure


@pytest.mark.parametrize(
    ("state", "open_issues"),
    [("open", [1]), ("muted", [1]), ("completed", [2]), ("not_planned", [2]), ("other key", [1, 2])],
)
async def test_refile_leaves_only_an_open_issue_of_the_fleet_alone(state, open_issues):
    node = await WholeFiler().start()
    (name,) = await node.send(make_failure("app.share: 490 / parcels"))
    await node.file()
    stored = node.github.virtual.issues[1]
    if state == "muted":
        await node.order("mute", name)
    elif state == "other key":
        stored.issue = replace(stored.issue, body=issue_marker(b"x" * 32, OLD, name, 0))
        await node.start()
    elif state != "open":
        node.github.virtual.close(1, state)
    await node.file()

    ruled = await node.commands.decide(DecisionRequest(action="refile", subject=name))
    await node.order("unmute", name)
    await node.file()
    is_left_alone = open_issues == [1]
    assert node.open() == open_issues
    assert (ruled.decisions == [], f"open issue {OLD}#1" in " ".join(ruled.notes)) == (
        is_left_alone,
    ) * 2

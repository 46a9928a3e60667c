"""A real node files while the stand-in holds its polls."""

import pytest

from tests.fleet.filing_node import BY_HAND
from tests.fleet.shop import eventually
from tests.fleet.stories import new_shop
from tests.sender import error


@pytest.mark.long
def test_critical_error_gets_its_issue_while_no_list_of_ten_repositories_arrives(start, shop, hub):
    def lists():
        return [each for each in hub.steer("/requests", method="GET") if each["switch"] == "SLOW"]

    routes = {f"service-{number}": new_shop(hub).name for number in range(9)}
    hub.fault("SLOW", path="actions/runs$", seconds=600, times=1000)
    node = start({**BY_HAND, "ci.enabled": True, "ci.interval": "200ms", "github.routes": routes})
    eventually(lists, "a list is held", shown=node.story)

    node.report(error(1, severity="critical"))
    node.bundle()
    assert len(shop.open_issues()) == 1
    assert {each["status"] for each in lists()} == {None}
    assert not node.status()["filing"]["trouble"]

"""More errors are due than the caps permit per day. The worst are filed first, and the others follow later."""

from datetime import datetime
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from tests.fleet.filing_node import FilingNode
from tests.fleet.shop import Shop, count_in
from tests.integration.standin import started
from tests.sender import error

HOUR, DAY = 3600.0, 86_400.0  # seconds
A_WHILE = 60.0  # seconds; after 24 hours the window of the reports has also left the lookback


class Cap(NamedTuple):
    setting: int
    usual: int  # The rest of the setting is kept for critical errors.


class LaterNode(FilingNode):
    """A node and its GitHub with a clock that the test can advance by hours."""

    def __init__(self, directory: Path, shop: Shop, hourly: Cap, daily: Cap) -> None:
        caps = {"filing.issues_per_hour": hourly.setting, "filing.issues_per_day": daily.setting}
        later = {"bundle.window": "15m", "filing.closing_grace": "15m", "filing.paused": True}
        super().__init__(directory, shop, {**caps, **later})
        self._offset = directory / "offset"
        self._offset.write_text("0")
        self.program = ("-m", "tests.fleet.later_node", str(self._offset))

    def let_pass(self, seconds: float) -> None:
        self.shop.hub.steer("/clock", {"advance": seconds})
        partial = self._offset.with_suffix(".new")
        partial.write_text(str(float(self._offset.read_text()) + seconds))
        partial.replace(self._offset)


def most_within(issues: list[dict[str, Any]], seconds: float) -> int:
    """The largest number of issues created within this period."""
    times = sorted(hub_time(each["created_at"]) for each in issues)
    return max(sum(0 <= other - time < seconds for other in times) for time in times)


def hub_time(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def file_what_may_be(node: LaterNode) -> int:
    """Run bundles until one creates no issue. Return the number of issues."""
    while node.bundle()["created"]:
        pass
    return len(node.shop.issues())


@pytest.mark.long
@pytest.mark.parametrize(
    ("due", "hourly", "daily"),
    [(12, Cap(4, 3), Cap(12, 9)), pytest.param(500, Cap(20, 15), Cap(50, 38), marks=pytest.mark.slow)],
    ids=["12", "500"],
)
def test_due_errors_are_all_filed_within_the_caps_even_if_they_stopped_occurring(
    tmp_path: Path, due: int, hourly: Cap, daily: Cap
) -> None:
    with (
        started("--search-lag", "0") as hub,
        LaterNode(tmp_path, Shop(hub, hub.repository), hourly, daily) as node,
    ):
        worst = range(due - 2 * hourly.usual // 3, due)
        for first in range(0, due, 100):
            numbers = range(first, min(first + 100, due))
            node.report(*[error(n, severity="high" if n in worst else "low") for n in numbers] * 3)
        node.bundle()  # a bundle that began before the last report has ended now
        assert node.run_cli("resume").returncode == 0  # everything is due at the first bundle that files
        filed = file_what_may_be(node)
        assert filed == hourly.usual
        names = {each["title"].partition(":")[0] for each in node.shop.issues()}
        assert {f"Error{n}" for n in worst} <= names
        assert node.status()["filing"]["waiting"] == {"CAP_REACHED": due - hourly.usual}
        hours = 0
        while filed < due:
            assert hours < 24 * (due / daily.usual + 2), node.story()
            node.let_pass(HOUR + A_WHILE)
            hours += 1
            if hours % 8 == 0:
                node.restart()  # by then it counts only errors within the lookback
            filed = file_what_may_be(node)
        assert hours > 24 * ((due - 1) // daily.usual - 0.5)
        issues = node.shop.open_issues()
        assert len(issues) == len(node.shop.issues()) == due
        assert {count_in(each) for each in issues} == {3}
        assert (most_within(issues, HOUR), most_within(issues, DAY)) == (hourly.usual, daily.usual)
        assert node.status()["filing"]["pending"] == 0

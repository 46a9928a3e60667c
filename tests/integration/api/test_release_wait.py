"""What `releases check --wait` shows beside its verdict."""

from types import SimpleNamespace

from node.api.schemas.releases import ReleaseVerdict
from node.api.schemas.rules import RuleRequest
from node.cli.errors import releases
from tests.integration.counted import DAY
from tests.integration.deploys import Deploys, number_of
from tests.integration.kit import FakeClock


async def test_elsewhere_omits_the_occurrences_that_get_no_issue(tmp_path):
    shop = await Deploys(tmp_path, FakeClock(20_000.0 * DAY)).start()

    async def list_elsewhere(**wanted):
        verdict = await shop.judge("1.1", service="shop", waited=60, **wanted)
        return [(number_of(each), each.count) for each in verdict.elsewhere]

    await shop.commands.rules.add(RuleRequest(environment="staging", no_issue=True))
    await shop.commands.rules.add(RuleRequest(title="Noise", no_issue=True))
    await shop.commands.rules.add(RuleRequest(service="mail", no_chat=True))
    await shop.fail("7.0", 1, 2, service="mail", count=9, environment="staging")
    await shop.fail("7.0", 2, service="mail", environment="production")
    await shop.fail("7.0", 3, service="mail", count=2, environment="production")
    await shop.fail("7.0", 4, service="mail", title="Noise", environment="production")
    assert await list_elsewhere() == await list_elsewhere(environment="production") == [(3, 2), (2, 1)]
    assert await list_elsewhere(environment="staging") == [(2, 10), (1, 9), (3, 2)]


def test_piped_wait_prints_a_line_to_standard_error_each_minute(monkeypatch, capsys):
    pauses = []
    monkeypatch.setattr(
        releases, "time", SimpleNamespace(sleep=pauses.append, monotonic=lambda: sum(pauses))
    )
    node = SimpleNamespace(release=lambda name, _: ReleaseVerdict(release=name, passed=True))
    releases.check(SimpleNamespace(node=node, as_json=True), "1.1", wait="3m")
    printed = capsys.readouterr()
    assert printed.out == ""
    assert printed.err.splitlines() == [
        "Watching 1.1 for 3m.",
        "Watching 1.1: no errors so far, 2:00 left",
        "Watching 1.1: no errors so far, 1:00 left",
    ]

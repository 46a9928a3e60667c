"""JavaScript's Sentry SDKs drop equal errors in a row. Their counts are lower bounds, and one occurrence is enough."""

import pytest
from msgspec import msgpack
from msgspec.structs import replace

from aggregator.base.steps import finish
from aggregator.counts.sums import Sum, WindowSums, as_sum
from aggregator.counts.tally import Tally
from aggregator.issues.due.thresholds import find_usual_threshold, threshold_for
from aggregator.issues.due.verdict import judge
from aggregator.knowledge.totals import Policy, known_total
from aggregator.notify.events import Event, describe
from aggregator.records.languages import is_from_visitor
from aggregator.records.sentry import read_event
from node.api.queries import Queries
from node.api.words.markdown import error_markdown
from node.cli.errors.detail import detail_text
from node.cli.errors.listing import errors_table
from node.config.live import LiveSettings
from node.config.load import load
from tests.integration.counted import DAY, HOUR, Counted
from tests.integration.kit import FakeClock
from tests.integration.view import NOW, FakeView
from tests.integration.whole_filer import WholeFiler
from tests.unit.desk import Desk, github
from tests.unit.factories import name, tally

NOON = 20_000.0 * DAY + 12 * HOUR


def state_of(node):
    return finish(judge(name(1), node.known, Policy(repository="a/b")))[0].state


@pytest.mark.parametrize(
    ("sdk", "expected"),
    [
        ({"name": "sentry.javascript.node", "integrations": ["Http", "Dedupe"]}, True),
        ({"name": "sentry.javascript.react-native", "integrations": ["Dedupe"]}, True),
        ({"name": "sentry.javascript.node", "integrations": ["Http", {}]}, False),
        ({"name": "sentry.javascript.node", "integrations": "NoDedupe"}, False),
        ({"name": "sentry.python", "integrations": ["dedupe", "Dedupe"]}, False),
        ("sentry.javascript.node", False),
    ],
)
def test_only_the_dedupe_of_javascript_marks_a_record(sdk, expected):
    assert read_event({"message": "failed", "sdk": sdk}).at_least is expected


@pytest.mark.long
@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("", 1),
        ("threshold = 3", 3),
        ("threshold = 10", 10),
        ("services = { web = 5 }", 5),
        ("services = { other = 5 }", 1),
        ("thresholds = { medium = 4 }", 4),
        ("thresholds = { low = 4 }", 1),
    ],
)
async def test_a_browser_lowers_only_the_default_threshold(line, expected, tmp_path):
    (path := tmp_path / "config.toml").write_text(f"[bundle]\n{line}\n")
    node = await Counted(FakeClock(NOON)).start()
    await node.hear("a", at_least=True, service="web", severity=1)
    policy = LiveSettings(load(path, {}), {}).policy
    assert threshold_for(node.known.ledger.brief([name(1)]), policy) == expected


@pytest.mark.parametrize(
    ("sdk", "more", "expected"),
    [
        ("node", {}, False),
        ("nextjs", {"platform": "node"}, False),
        ("nextjs", {"platform": "javascript", "contexts": {"runtime": {"name": "vercel-edge"}}}, False),
        ("nextjs", {"platform": "javascript"}, True),
        ("browser", {"platform": "javascript"}, True),
        ("react-native", {"platform": "javascript"}, True),
    ],
)
def test_a_server_is_told_from_a_browser(sdk, more, expected):
    record = read_event({"message": "failed", "sdk": {"name": f"sentry.javascript.{sdk}"}, **more})
    assert is_from_visitor(record) is expected


@pytest.mark.parametrize(("sdk", "threshold"), [("node", 1), ("browser", 50)])
async def test_only_a_server_keeps_its_threshold_through_ingest(sdk, threshold):
    node = await WholeFiler().start()
    sent = {
        "message": "failed",
        "at_least": True,
        "context": {"library": f"sentry.javascript.{sdk} 10.0"},
    }
    names = await node.send(sent, count=1)
    raised = Policy(threshold=50, is_threshold_set=True)
    assert find_usual_threshold(names, node.known.ledger.brief(names), node.known, raised) == threshold


async def test_a_server_ignores_the_general_threshold_but_not_that_of_its_service():
    node = await Counted(FakeClock(NOON)).start()
    await node.hear("a", at_least=True, may_stall=True, service="web")
    raised = Policy(threshold=50, is_threshold_set=True)
    for _ in range(2):
        total = node.known.ledger.brief([name(1)])
        for policy, expected in ((raised, 1), (replace(raised, by_service={"web": 5}), 5)):
            assert find_usual_threshold([name(1)], total, node.known, policy) == expected
        await node.start()


def test_issue_and_notification_say_at_least():
    desk = Desk(github())
    desk.see(count=1, at_least=True)
    desk.tick()
    assert desk.github.issues[1].issue.body.startswith("**at least 1 time in 24 h**")
    event = finish(describe(Event(kind="first", at="", text="new", group=name(1)), desk.known))
    assert event.at_least
    assert "at least 1 time" in event.text


async def test_the_mark_survives_a_restart_and_travels_with_the_history():
    clock = FakeClock(NOON)
    node = await Counted(clock).start()
    await node.hear("a")
    await node.hear("b", at_least=True)
    for _ in range(2):
        await node.start()
        assert state_of(node) == "due"
        assert node.known.ledger.frequent_groups([3] * 4) == {name(1)}
    clock.time += 3 * DAY
    new = await Counted(clock).start()
    await new.fetch_from(await node.start())
    assert finish(known_total(name(1), new.known)).at_least
    assert new.known.ledger.brief([name(1)], ever=True).at_least


async def test_the_mark_ends_with_its_counts():
    clock = FakeClock(NOON)
    node = await Counted(clock).start()
    await node.hear("a", at_least=True)
    clock.time += 20 * DAY
    await (await node.start()).hear("a")
    assert state_of(node) == "new"
    clock.time += 20 * DAY
    await (await node.start()).expire()
    assert node.ever() == 1
    assert not node.known.ledger.brief([name(1)], ever=True).at_least


def test_a_sum_of_an_earlier_release_continues_with_marked_pages():
    before = tally(1, 1, at_least=True)
    stored = [*msgpack.decode(msgpack.encode(before))[:16], 900, True]
    old = msgpack.decode(msgpack.encode(stored), type=Sum)
    assert (old.window, old.at_least) == (900, False)
    sums = WindowSums(900, [(old, {7: 1})])
    sums.add(tally(1, 2, at_least=True), 7, before)
    assert [(each.count, each.at_least) for each, _ in sums.parts()] == [(2, True)]
    assert msgpack.decode(msgpack.encode(as_sum(before, 900))) == [*stored, True, False]
    assert Tally.__struct_fields__.index("at_least") == 16


async def test_list_details_and_markdown_say_at_least(tmp_path):
    view = FakeView(tmp_path)
    view.count(tally(1, 2, at_least=True, first=NOW, last=NOW))
    queries = Queries(view.services)
    detail = await queries.show(name(1))
    assert "≥2" in errors_table(detail.errors)
    assert "at least 2 in total; threshold 1" in detail_text(detail)
    assert "at least 2 times" in error_markdown(detail)
    assert len((await queries.dry_run()).planned) == 1

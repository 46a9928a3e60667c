"""A learned pattern keeps its issue through a refactoring or an upgrade. The real services run in memory."""

from itertools import product
from unittest import mock

import pytest
from msgspec.structs import replace

from aggregator.base.rule import Rule
from aggregator.base.steps import finish
from aggregator.grouping.patterns.statement import read_statement
from aggregator.notify.new_errors import NewErrors
from aggregator.state import canonical, kinds
from aggregator.state.lookups import list_copies, pattern_of, patterns_of
from node.api.queries import Queries
from node.api.schemas.releases import ReleaseFilter
from node.store.store import read_newest_samples, remove_samples
from tests.integration.whole_filer import WholeFiler
from tests.refactorings import make_failure

HOUR = 3_600
NAMES = ["".join(each) for each in product("klmnp", "aeiou", "rtvx", "aei")]
ONE_WORD, FREE_TEXT = "no seat for guest {0}", "Cannot read the date: {0} or {0}s"
LEARNED_FROM = {ONE_WORD: 10, FREE_TEXT: 50}


class Node(WholeFiler):
    def __init__(self):
        super().__init__()
        self.guests = iter(NAMES)

    async def deploy(
        self, release, errors, module="utils", view="pay", function="charge", text=ONE_WORD
    ):
        """So many different messages occur a minute later. Returns the groups under which they count."""
        self.clock.time += 60
        calls = f"views.{view}: return {function}(order)", f"{module}.{function}: raise Refused(reason)"
        messages = [text.format(next(self.guests)) for _ in range(errors)]
        records = [make_failure(*calls, kind="Refused", message=each) for each in messages]
        names = await self.send(*records, release=release)
        await self.renames.catch_up()
        return {canonical(self.known.shared, each) for each in names}

    async def passes(self, release):
        return (await Queries(self.services).release(release, ReleaseFilter(brief=True))).passed


@pytest.fixture
async def node():
    return await Node().start()


@pytest.mark.parametrize("state", ["open", "muted", "declined"])
@pytest.mark.parametrize(
    ("text", "errors"), [(ONE_WORD, 1), (ONE_WORD, 12), (FREE_TEXT, 1), (FREE_TEXT, 52)]
)
async def test_moved_pattern_keeps_its_issue_and_decisions(node, text, errors, state):
    news = NewErrors(node.known, 900)
    (old,) = await node.deploy("1.0", LEARNED_FROM[text], text=text)
    await (node.order("mute", old) if state == "muted" else node.file())
    if state == "declined":
        node.github.virtual.close(1, "not_planned")
        await node.file()
    finish(news.take(node.clock.time, True))

    assert await node.deploy("1.1", errors, "billing", text=text) == {old}
    assert await node.deploy("1.1", 2, "billing", text=text) == {old}
    await node.file()
    assert (node.open(), await node.passes("1.1")) == ([1] if state == "open" else [], True)
    assert finish(news.take(node.clock.time, True, node.renames.is_awaited)) == []
    assert pattern_of(node.known.shared, old).title.endswith(" in billing.charge")


async def test_pattern_survives_several_moves_a_renamed_caller_and_the_loss_of_its_members(node):
    (old,) = await node.deploy("1.0", 11)
    members = [each for each in node.ledger.signatures() if each != old]
    samples = await node.store.read(lambda db: read_newest_samples(db, members, 100))
    await node.store.commit([remove_samples(each.id for each in samples)])
    await node.start()
    for number, module in enumerate(["billing", "money", "cards", "bank", "till"], 1):
        assert await node.deploy(f"1.{number}", 2, module) == {old}
    assert await node.deploy("2.0", 2, "till", view="settle") == {old}
    # As on a node of 0.37.0, each copy is linked to the smallest name, so no name is the larger one twice.
    copies = list_copies(node.known.shared, old)
    larger = [b for _, b in node.known.shared.subjects(kinds.MERGE) if b in copies]
    assert (len(copies), len(larger), len(set(larger))) == (7, 6, 6)


@pytest.mark.parametrize(
    ("release", "change"),
    [
        ("1.0", {"module": "billing"}),
        ("", {"module": "billing"}),
        ("1.1", {"view": "cancel", "function": "refund"}),
        ("1.1", {"module": "billing", "text": "no table for guest {}"}),
    ],
    ids=["same release", "no release", "other function", "other message"],
)
async def test_other_errors_stay_out_of_the_pattern(node, release, change):
    old = await node.deploy("1.0", 10)
    assert old.isdisjoint(await node.deploy(release, 2, **change))
    assert len(patterns_of(node.known.shared)) == 1


@pytest.mark.parametrize("ending", ["both in one release", "split"])
async def test_function_beside_the_pattern_gets_its_own_issue(node, ending):
    (old,) = await node.deploy("1.0", 10)
    await node.order("mute", old)
    assert await node.deploy("1.1", 1, "paypal") == {old}
    (copy,) = patterns_of(node.known.shared).keys() - {old}
    await (node.order("split", copy, old) if ending == "split" else node.deploy("1.1", 1))
    await node.start()
    await node.file()
    assert (node.open(), await node.passes("1.1")) == ([1], False)
    assert await node.deploy("1.2", 1, "paypal") == {copy}


async def test_split_ends_a_pattern_with_its_copies(node):
    (old,) = await node.deploy("1.0", 10)
    await node.deploy("1.1", 1, "billing")
    await node.order("split", old)
    assert len(await node.deploy("1.1", 12, "billing")) == 12


async def test_moved_error_waits_until_the_node_has_heard_its_fleet(node):
    (old,) = await node.deploy("1.0", 10)
    node.has_synced = False
    (new,) = await node.deploy("1.1", 1, "billing")
    assert node.renames.is_awaited(new)
    node.has_synced = True
    await node.renames.catch_up()
    assert canonical(node.known.shared, new) == old


@pytest.mark.parametrize("text", [ONE_WORD, FREE_TEXT])
async def test_title_rule_follows_a_moved_pattern(node, text):
    await node.add_rule(Rule(title="* in utils.charge", no_issue=True))
    await node.deploy("1.0", LEARNED_FROM[text] + 1, text=text)
    for _ in range(2):
        await node.deploy("1.1", 2, "billing", text=text)
    await node.file()
    assert node.open() == []


@pytest.mark.parametrize("text", [ONE_WORD, FREE_TEXT])
async def test_pattern_survives_an_upgrade_that_changes_its_frames(node, text):
    def read(record, service):
        signed, statement = yield from read_statement(record, service)
        name = f"s1-{signed.name[:2:-1]}"
        signed = replace(signed, name=name, group=name)
        return signed, replace(statement, signature=name, group=name, frames="earlier")

    node.patterns._other_name_listeners.clear()
    with (
        mock.patch("node.ingest.known_errors.read_statement", read),
        mock.patch("aggregator.records.stamp.__version__", "0.1.0"),
        mock.patch("node.store.derived.__version__", "0.1.0"),
        mock.patch("aggregator.grouping.derived.shows_upgrade", return_value=False),
    ):
        (old,) = await node.deploy("1.0", LEARNED_FROM[text] + 1, text=text)
        await node.file(then=HOUR)
    await node.start()
    await node.renames.catch_up()
    assert await node.deploy("1.0", 3, text=text) == await node.deploy("1.1", 3, text=text) == {old}
    await node.file()
    assert (node.open(), await node.passes("1.1")) == ([1], True)

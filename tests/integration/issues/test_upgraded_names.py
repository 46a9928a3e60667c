"""An error keeps its issue if an upgrade renames it. The real services run in memory."""

from contextlib import contextmanager
from unittest import mock

import msgspec
import pytest
from msgspec.structs import replace

from aggregator import __version__
from aggregator.base.rule import Rule
from aggregator.base.steps import finish
from aggregator.grouping.patterns.statement import read_statement
from aggregator.notify.new_errors import NewErrors
from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from aggregator.state import Decision, canonical, joined, kinds
from aggregator.state.lookups import find_link, list_names
from node.api.queries import Queries
from node.api.schemas.errors import ErrorFilter
from node.api.schemas.releases import ReleaseFilter
from node.cli.errors.detail import detail_text
from node.store.store import read_newest_samples, remove_samples, write_sample
from tests.integration.whole_filer import OLD, WholeFiler
from tests.refactorings import make_failure

HOUR = 3_600
SMALL, MIDDLE, LARGE = (f"s1-{digit * 32}" for digit in "01f")


def bug(module="app", **fields):
    return make_failure("app.main: step(order)", f"{module}.share: 490 / parcels", **fields)


def name_of(fields):
    return sign(msgspec.convert(fields, ErrorRecord)).name


NEW = name_of(bug())


@contextmanager
def earlier_version(name, version="0.1.0"):
    """Ingest gives each record this name, and stamps its sample with this version."""

    def read(record, service):
        signed, statement = yield from read_statement(record, service)
        signed = replace(signed, name=name, group=name, title="an earlier title")
        return signed, replace(statement, signature=name, group=name)

    with (
        mock.patch("node.ingest.known_errors.read_statement", read),
        mock.patch("aggregator.records.stamp.__version__", version),
    ):
        yield


class Node(WholeFiler):
    async def send_as(self, name, record=None, version="0.1.0", **fields):
        """An earlier version counts the record, and its node finds no new names."""
        await self.start()
        self.patterns._other_name_listeners.clear()
        self.clock.time += 60
        with earlier_version(name, version):
            await self.send(record or bug(), **{"release": "1.0", **fields})

    async def upgrade(self):
        await self.start()
        await self.renames.catch_up()

    async def deploy(self, release, record=None, **fields):
        self.clock.time += 60
        (name,) = await self.send(record or bug(), release=release, **fields)
        await self.renames.catch_up()
        return name

    async def bring_into(self, state, name):
        if state in ("muted", "resolved"):
            await self.order({"muted": "mute", "resolved": "resolve"}[state], name)
        await self.file()
        if state in ("declined", "fixed"):
            reason = "not_planned" if state == "declined" else "completed"
            self.github.virtual.close(max(self.github.virtual.issues), reason)
            await self.file(then=48 * HOUR)

    async def check(self, release):
        return await Queries(self.services).release(release, ReleaseFilter(brief=True))

    def continued(self, name=NEW):
        link = find_link(self.known.shared, name)
        return link and link.older

    async def take_samples(self, name):
        """Remove the samples of an error, and return a function that stores them again."""
        samples = await self.store.read(lambda db: read_newest_samples(db, [name], 10))
        await self.store.commit([remove_samples(each.id for each in samples)])
        return lambda: self.store.commit([lambda db: [write_sample(db, each) for each in samples]])

    async def hear_link(self, new, old):
        changes = [
            kinds.UPGRADED.change(new, old, value="0.2.0"),
            kinds.MERGE.change(old, new, value=True),
        ]
        await self.state.merge([], [Decision(*each, 1, "") for each in changes])


@pytest.fixture
def node():
    return Node()


@pytest.mark.parametrize("old", [SMALL, LARGE])
@pytest.mark.parametrize("state", ["open", "declined", "muted", "resolved", "fixed"])
async def test_renamed_error_keeps_its_issue_and_decisions(node, state, old):
    await node.send_as(old)
    await node.bring_into(state, old)
    await node.start()
    news = NewErrors(node.known, 900)
    finish(news.take(node.clock.time, True))
    node.told.clear()

    node.clock.time += 60
    await node.send(bug(), release="1.1")
    assert finish(news.take(node.clock.time, True, node.renames.is_awaited)) == []
    verdict = await node.check("1.1")
    await node.file()

    is_back, shared = state in ("fixed", "resolved"), node.known.shared
    assert canonical(shared, NEW) == old
    assert node.open() == ([] if state in ("declined", "muted") else [1])
    assert finish(news.take(node.clock.time, True, node.renames.is_awaited)) == []
    assert ("regression" in node.told) == is_back
    (service,) = verdict.services
    assert (verdict.passed, service.new.errors, service.links) == (not is_back, [], [])
    assert bool(shared.read(kinds.MUTE, NEW)) == (state == "muted")


async def test_both_names_share_one_threshold_and_one_row_with_the_new_title(node):
    await node.send_as(LARGE, count=2)
    await node.upgrade()
    unused = await Queries(node.services).show(LARGE)
    assert (node.continued(), unused.links, unused.joined) == (LARGE, [], [])

    await node.deploy("1.0", count=1)
    await node.file()
    title = "ZeroDivisionError: division by zero in app.share"
    (row,) = (await Queries(node.services).search(ErrorFilter())).rows
    assert (row.signature, row.count, row.members, row.title) == (LARGE, 3, 1, title)
    assert (node.open(), node.github.virtual.issues[1].issue.title) == ([1], title)
    shown = " ".join(detail_text(await Queries(node.services).show(NEW)).split())
    assert f"{NEW[:11]} continues {LARGE[:11]} since aggregator 0." in shown


@pytest.mark.parametrize("state", ["muted", "declined"])
async def test_split_ends_the_link_and_its_copies_for_good(node, state):
    await node.send_as(SMALL)
    await node.bring_into(state, SMALL)
    await node.send_as(MIDDLE, count=1)
    await node.upgrade()
    await node.deploy("1.1")
    await node.order("split", NEW)
    await node.upgrade()
    await node.file()

    shared = node.known.shared
    assert joined(shared, NEW) == {NEW}
    assert len(node.open()) == 1
    assert shared.read(kinds.MUTE, SMALL) or shared.read(kinds.SUPPRESS, SMALL, OLD)


@pytest.mark.parametrize("is_late", [False, True])
@pytest.mark.parametrize(
    ("worse", "better"), [("fixed", "open"), ("muted", "fixed"), ("declined", "open"), ("rare", "muted")]
)
async def test_new_name_joins_only_the_best_old_error(node, worse, better, is_late):
    for name, state in ((SMALL, worse), (LARGE, better)):
        await node.send_as(name, count=1 if state == "rare" else 3)
        await node.bring_into(state, name)
    restore = await node.take_samples(LARGE) if is_late else None
    await node.upgrade()
    if restore:
        assert node.continued() == SMALL
        await restore()
        await node.renames.catch_up()

    shared = node.known.shared
    assert joined(shared, NEW) == {NEW, LARGE}
    assert bool(shared.read(kinds.MUTE, NEW)) == (better == "muted")
    assert not shared.read(kinds.SUPPRESS, NEW, OLD)


async def test_among_equal_old_errors_the_oldest_gets_the_new_name(node):
    for name in (MIDDLE, SMALL, LARGE):
        await node.send_as(name, count=1)
    await node.upgrade()
    assert joined(node.known.shared, NEW) == {NEW, MIDDLE}


@pytest.mark.parametrize("own", ["issue", "mute", "resolve", "forget"])
async def test_new_name_with_an_issue_or_a_decision_joins_nothing(node, own):
    await node.start()
    await node.deploy("1.0")
    await (node.file() if own == "issue" else node.order(own, NEW))
    await node.send_as(SMALL)
    await node.upgrade()
    assert joined(node.known.shared, NEW) == {NEW}


@pytest.mark.parametrize("reason", ["same version", "later version", "no frames", "fingerprint"])
async def test_sample_that_differs_for_another_reason_is_skipped(node, reason):
    version = {"same version": __version__, "later version": "10.0.0"}.get(reason, "")
    record = {"no frames": make_failure(), "fingerprint": bug(fingerprint=["key"])}.get(reason)
    await node.send_as(SMALL, record, version)
    await node.upgrade()
    assert joined(node.known.shared, SMALL) == {SMALL}


async def test_old_name_gets_one_new_name_and_the_smaller_one_stays(node):
    await node.send_as(MIDDLE)
    await node.upgrade()
    await node.hear_link(LARGE, MIDDLE)
    await node.renames.catch_up()
    assert joined(node.known.shared, MIDDLE) == {MIDDLE, NEW}

    await node.hear_link(SMALL, MIDDLE)
    await node.renames.catch_up()
    assert joined(node.known.shared, MIDDLE) == {MIDDLE, SMALL}


async def test_nodes_that_chose_different_old_errors_agree_on_the_better_one(node):
    await node.send_as(LARGE)
    await node.file()
    await node.send_as(SMALL, count=1)
    await node.upgrade()
    await node.hear_link(NEW, SMALL)
    await node.renames.catch_up()
    assert joined(node.known.shared, NEW) == {NEW, LARGE}


async def test_error_that_does_not_occur_between_two_upgrades_keeps_its_issue(node):
    await node.send_as(LARGE)
    await node.file()
    await node.hear_link(MIDDLE, LARGE)
    await node.upgrade()
    await node.deploy("1.1")
    await node.file()
    assert (list_names(node.known.shared, NEW), node.open()) == ([NEW, MIDDLE, LARGE], [1])


async def test_refactoring_after_an_upgrade_is_linked_and_ends_if_one_release_has_both(node):
    await node.send_as(SMALL)
    await node.upgrade()
    await node.deploy("1.0")
    moved = await node.deploy("1.1", bug("pricing"))
    assert list_names(node.known.shared, moved) == [moved, NEW, SMALL]
    await node.deploy("1.1")
    assert (node.continued(moved), node.continued(NEW)) == (None, SMALL)


async def test_node_that_has_not_synced_neither_links_nor_files_nor_judges(node):
    await node.send_as(SMALL)
    await node.order("mute", SMALL)
    node.has_synced = False
    await node.upgrade()
    await node.deploy("1.1")
    await node.file()
    assert (node.continued(), node.open(), (await node.check("1.1")).passed) == (None, [], None)
    node.has_synced = True
    assert (await node.check("1.1")).passed


async def test_new_machine_waits_for_the_samples_that_it_still_fetches(node, autojump_clock):
    await node.send_as(SMALL)
    await node.order("mute", SMALL)
    restore = await node.take_samples(SMALL)
    node.is_fetching = True
    await node.upgrade()
    await node.send(bug(), release="1.1")
    await node.file(then=0)
    assert (node.open(), (await node.check("1.1")).passed) == ([], None)

    await restore()
    node.is_fetching = False
    await node.file()
    assert (node.continued(), node.open(), (await node.check("1.1")).passed) == (SMALL, [], True)


async def test_wait_for_samples_ends_after_a_minute(node):
    node.is_fetching = True
    await node.upgrade()
    await node.deploy("1.0")
    await node.file()
    assert node.open() == [1]


async def test_title_rule_follows_an_error_whose_title_the_upgrade_has_changed(node):
    await node.send_as(MIDDLE)
    await node.add_rule(Rule(title="an earlier title", no_issue=True))
    await node.upgrade()
    await node.deploy("1.1")
    await node.file()
    assert (node.open(), (await node.check("1.1")).passed) == ([], True)
    await node.order("split", NEW, MIDDLE)
    await node.file()
    assert node.open() == [1]

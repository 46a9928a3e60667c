"""An undo restores what was, and a repeated decision changes nothing more. The real services run in memory."""

import random

import pytest

from aggregator.issues.triage.mutes import end_of
from aggregator.state import canonical, joined, kinds
from node.api.refusals import BadRequestError
from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.patterns import PatternRequest
from node.api.triage.deeds import deed_text, deeds_of
from node.api.words.decisions import describe_decision
from tests.integration.whole_filer import WholeFiler
from tests.refactorings import make_failure

PEOPLE = ["fay", "gus", "hal"]
CARTS = [{"message": f"{each} lost the whole cart"} for each in PEOPLE]
SEATS = [{"message": f"no seat for {each}"} for each in PEOPLE]
PATTERNS = ["* lost the whole cart", "no seat for *", "fay"]
CALLERS = [
    make_failure(
        f"views.{page}: show_{page}(order)",
        "money.total: return order['gross']",
        kind="KeyError",
        message="'gross'",
    )
    for page in ("cart", "search", "account")
]


class Node(WholeFiler):
    async def decide(self, action, subject, other="", **more):
        """Returns the answer for people."""
        ruled = await self.commands.decide(
            DecisionRequest(action=action, subject=subject, other=other, **more)
        )
        return " ".join(describe_decision(ruled))

    async def add_pattern(self, text):
        return (await self.commands.patterns.merge_like(PatternRequest(text=text))).pattern.name

    async def file_each(self, records):
        names = []
        for record in records:
            names += await self.send(record)
            await self.file()
        return names

    async def read(self, names, field):
        rows = {row["signature"]: row for row in await self.rows()}
        return [rows[each][field] for each in names]


@pytest.fixture
async def node():
    return await Node().start()


async def test_end_of_a_pattern_ends_only_the_inherited_mutes(node):
    names = await node.send(*CARTS, count=1)
    await node.decide("mute", names[0])
    pattern = await node.add_pattern(PATTERNS[0])
    assert await node.read(names, "state") == ["muted"] * 3
    answer = await node.decide("split", pattern)
    assert await node.read(names, "state") == ["muted", "new", "new"]
    assert f"Still muted: {names[0][:11]}." in answer


async def test_pattern_is_no_longer_muted_once_its_muted_member_has_left(node):
    names = await node.send(*CARTS, count=1)
    await node.decide("mute", names[0])
    await node.add_pattern(PATTERNS[0])
    await node.decide("split", names[0])
    assert await node.read(names, "state") == ["muted", "new", "new"]


@pytest.mark.parametrize("is_pattern", [True, False])
async def test_issue_that_was_closed_only_as_a_duplicate_reopens_after_a_split(node, is_pattern):
    names = await node.file_each(CARTS[:2])
    whole = await node.add_pattern(PATTERNS[0]) if is_pattern else names[0]
    if not is_pattern:
        await node.decide("merge", *names)
    await node.file()
    assert node.open() == [1]
    assert "If acme/old#2 was closed only because of the grouping" in await node.decide("split", whole)
    assert await node.read(names, "resolved") == [False, False]
    await node.file()
    assert (node.open(), await node.read(names, "resolved")) == ([1, 2], [False, False])
    assert "regression" not in node.told
    history = [deed_text(each) for each in deeds_of(node.known.shared, [names[1]])]
    assert "Issue acme/old#2 reopened" in history


@pytest.mark.parametrize("first", [0, 1])
async def test_resolution_without_an_issue_outlasts_a_merge_and_its_split(node, first):
    names = await node.send(CARTS[first], CARTS[1 - first], count=1)
    for steps, expected in ((("resolve", "merge"), [True, False]), (("merge", "resolve"), [True, True])):
        for action in steps:
            node.clock.time += 1
            await node.decide(action, *names[: 2 if action == "merge" else 1])
        assert await node.read(names, "resolved") == [expected[1]] * 2
        await node.decide("split", names[1])
        assert await node.read(names, "resolved") == expected


async def test_decision_about_a_merged_error_names_the_other_errors(node):
    names = await node.send(*CARTS[:2], count=1)
    await node.decide("merge", *names)
    for action in ("mute", "unmute", "resolve"):
        answer = await node.decide(action, max(names))
        assert f"applies to the merged errors {min(names)[:11]} and {max(names)[:11]}" in answer


async def test_duplicate_stays_closed_if_the_merged_error_was_fixed_before_the_split(node):
    names = await node.file_each(CARTS[:2])
    await node.decide("merge", *names)
    await node.file()
    node.github.virtual.close(1, "completed")
    await node.file()
    assert "reopens" not in await node.decide("split", names[1])
    await node.file()
    assert node.open() == []


@pytest.mark.parametrize("reason", ["completed", "not_planned"])
@pytest.mark.parametrize("first", [0, 1])
async def test_error_is_not_resolved_by_the_closed_issue_of_an_error_that_it_has_left(
    node, reason, first
):
    """Either error may provide the canonical name, under which the closing is stored."""
    (filed,) = await node.file_each([CARTS[first]])
    (rare,) = await node.send(CARTS[1 - first], count=1)
    await node.file()
    node.github.virtual.close(1, reason)
    await node.file()
    assert "The oldest issue, acme/old#1, stands for the merged error" in await node.decide(
        "merge", rare, filed
    )
    await node.file()
    await node.decide("split", rare)
    assert await node.read([filed, rare], "resolved") == [True, False]
    await node.send(CARTS[1 - first])
    await node.file()
    assert node.open() == [2]


@pytest.mark.parametrize("decision", ["", "mute", "unmute"])
@pytest.mark.parametrize("muted", ["1", "2"])
async def test_decision_about_the_whole_bug_outlasts_the_reopening_of_its_duplicate(
    node, muted, decision
):
    names = await node.file_each(CARTS[:2])
    await node.decide("mute", muted, seconds=86_400)
    node.github.virtual.close(2, "duplicate", duplicate_of=1)
    await node.file()
    if decision:
        await node.decide("mute", "1")
        await node.decide(decision, "1")
    node.github.virtual.reopen(2)
    await node.file()
    is_muted = [state == "muted" for state in await node.read(names, "state")]
    assert is_muted == ([decision == "mute"] * 2 if decision else [muted == "1", muted == "2"])


async def test_merge_says_which_active_error_it_mutes(node):
    muted, active, other = await node.file_each(CARTS)
    assert "mute" not in await node.decide("merge", active, other)
    await node.decide("split", other)
    await node.decide("mute", muted)
    assert f"the merge also mutes {active[:11]} (forever)" in await node.decide("merge", muted, active)


async def test_separated_callers_need_their_own_threshold_after_refile(node):
    head, *_ = await node.send(*CALLERS, count=1)
    await node.renames.catch_up()
    head = canonical(node.known.shared, head)
    assert len(joined(node.known.shared, head)) == 3
    await node.decide("refile", head)
    await node.file()
    await node.decide("split", head)
    await node.file()
    assert node.open() == [1]


@pytest.mark.parametrize(
    ("action", "more"), [("mute", {}), ("mute", {"seconds": 7_200}), ("resolve", {}), ("refile", {})]
)
async def test_repeated_decision_changes_nothing_more(node, action, more):
    (name,) = await node.send(CARTS[0], count=1)
    assert "nothing has changed" in await node.decide("unmute", name)
    assert "nothing has changed" not in await node.decide(action, name, **more)
    before = list(node.known.shared.decisions())
    node.clock.time += 2
    assert "nothing has changed" in await node.decide(action, name, **more)
    assert list(node.known.shared.decisions()) == before


async def test_split_of_a_shown_grouping_is_refused_once_that_grouping_has_changed(node):
    fay, gus, hal = await node.send(*CARTS, count=1)
    await node.decide("merge", fay, hal)
    for grouping, other, reason in (
        ("merge", gus, "already separate"),
        ("caller", hal, "grouped in another way"),
        ("callers", hal, "have changed"),
        ("link", hal, "grouped in another way"),
        ("merge", "", "needs `other`"),
    ):
        with pytest.raises(BadRequestError, match=reason):
            await node.decide("split", fay, other, grouping=grouping)
    assert joined(node.known.shared, fay) == {fay, hal}


@pytest.mark.parametrize("seed", range(25))
async def test_each_error_keeps_only_the_decisions_about_it_or_its_whole_group(node, seed):
    """The model remembers the last mute or unmute that covered each error. Merges and patterns never change it."""
    chance, shared = random.Random(seed), node.known.shared
    names = await node.send(*CARTS, *SEATS, count=1)
    ends, patterns = {}, set()  # An end of 0 stands for a mute without an end.

    def read_end(name):
        mute = shared.read(kinds.MUTE, canonical(shared, name))
        return mute and end_of(mute)

    async def split(name):
        if len(joined(shared, name)) > 1:
            await node.decide("split", name)

    for _ in range(25):
        node.clock.time += 60
        name, other = chance.sample(names, 2)
        match chance.choice(["merge", "merge", "pattern", "mute", "mute", "unmute", "split", "end"]):
            case "merge" if other not in joined(shared, name):
                await node.decide("merge", name, other)
            case "pattern":
                patterns.add(await node.add_pattern(chance.choice(PATTERNS)))
            case "mute":
                seconds = chance.choice([0, 7_200, 86_400])
                await node.decide("mute", name, seconds=seconds)
                ends |= dict.fromkeys(joined(shared, name), seconds and int(node.clock.time + seconds))
            case "unmute":
                await node.decide("unmute", name)
                ends |= dict.fromkeys(joined(shared, name))
            case "split":
                await split(name)
            case "end" if patterns:
                await split(chance.choice(sorted(patterns)))
        for each in names:
            own = [ends[member] for member in joined(shared, each) if ends.get(member) is not None]
            assert read_end(each) == (0 if 0 in own else max(own, default=None))

    for name in chance.sample([*names, *sorted(patterns)], len(names) + len(patterns)):
        await split(name)
    assert [(joined(shared, each), read_end(each)) for each in names] == [
        ({each}, ends.get(each)) for each in names
    ]
    assert await node.read(names, "resolved") == [False] * len(names)

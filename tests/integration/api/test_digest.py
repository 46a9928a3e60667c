"""The digest names what has changed in its period, and is sent once for each period."""

from datetime import UTC, datetime
from types import SimpleNamespace
from unittest import mock

import pytest
from msgspec.structs import replace

from aggregator.counts.summary import FAULT_KEY
from aggregator.counts.tally import Seen
from aggregator.counts.writer import CRITICAL
from aggregator.notify.chat import chat_messages, chat_subject
from aggregator.notify.events import notification
from aggregator.state import kinds
from aggregator.state.outages import members_of
from aggregator.state.pull import PullRecord
from aggregator.state.runs import Program
from node.api.digest_sender import DigestSender
from node.api.refusals import BadRequestError
from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.rules import RuleRequest
from node.api.words.digest import write_digest
from node.cli.errors import digest as command
from tests.integration.counted import DAY, HOUR
from tests.integration.deploys import Deploys
from tests.integration.kit import FakeClock
from tests.integration.view import ON, REPOSITORY
from tests.unit.factories import name

MONDAY = datetime(2027, 1, 4, 6, tzinfo=UTC).timestamp()
SECRET = "ghp_" + "a1B2" * 9


async def start_shop(directory, choice="off"):
    settings = f'{ON}[notify]\ncommand = ["true"]\ndigest = "{choice}"\n'
    return await Deploys(directory, FakeClock(MONDAY - 14 * DAY)).start(settings)


@pytest.fixture
async def shop(tmp_path):
    return await start_shop(tmp_path)


async def read_lines(shop, since=""):
    return [each.text + each.ending for each in write_digest(await shop.queries.digest(since))]


async def add_fix(shop, error, number):
    record = PullRecord("ready", "yaml", int(shop.clock.time), number)
    await shop.node.state.decide(*kinds.PULL.change(name(error), REPOSITORY, value=record))


async def test_a_week_has_its_totals_and_then_the_worst_errors_of_each_kind(shop):
    for day in range(14):
        await shop.fail("1.0", 1, count=10)
        await shop.fail("1.0", 2, count=3 if day < 7 else 30)
        if day == 2:
            await shop.fail("1.0", 3, 7)
            await shop.decide("resolve", 3)
        if day == 9:
            await shop.fail("1.1", 3, 4, 5, 6, 7)
            await shop.file(4)
            await add_fix(shop, 4, 12)
            await shop.decide("mute", 5)
            await shop.decide("resolve", 6)
            outage = await shop.fail_together("1.1", "no connection to db:5432")
        await shop.wait(DAY - 60)
    assert await read_lines(shop) == [
        "Since 28 Dec 05:45 UTC: 7 errors, 290 times (1 new, 1 back, 1 worse, 1 resolved)",
        f"Outage: no connection to db:5432 (shop, 6 times, {outage[:11]})",
        f"Back: Bug 3 (shop, 1 time, {name(3)[:11]})",
        "New: Bug 4 (shop, 1 time, #4)",
        f"Worse: Bug 2 (shop, 210 times, usually 23, {name(2)[:11]})",
        f"Ongoing: Bug 1 (shop, 70 times, {name(1)[:11]})",
        "Fixes to review: #12",
    ]


@pytest.mark.parametrize(("is_muted", "errors"), [(False, 1), (True, 0)])
async def test_an_outage_is_named_only_in_the_period_in_which_it_happened(shop, is_muted, errors):
    outage, ended = await shop.fail_together("1.0", "no connection to db:5432"), int(shop.clock.time)
    for group, cover in list(members_of(shop.node.state.shared, outage).items()):
        over = replace(cover, until=ended + HOUR, last=ended)
        await shop.node.state.decide(*kinds.OUTAGE.change(group, value=over))
    await shop.wait(10 * DAY)
    await shop.fail("1.0", 10)
    assert [each.section for each in (await shop.queries.digest("14d")).worst] == ["outage"]
    if is_muted:
        await shop.commands.decide(DecisionRequest(action="mute", subject=outage), "ann")
    week = await shop.queries.digest()
    assert (week.errors, week.totals["outage"], week.worst) == (errors, 0, [])
    await shop.wait(40 * DAY)
    assert not (await shop.queries.digest()).errors


async def test_an_error_names_its_environments_only_if_the_fleet_has_several(shop):
    async def read_facts():
        return [line.partition("(")[2].partition(", s1-")[0] for line in (await read_lines(shop))[1:]]

    await shop.fail("1.0", 1, count=3, environment="staging")
    await shop.fail("1.0", 2)
    assert await read_facts() == ["shop, 3 times", "shop, 1 time"]
    await shop.run("1.0", environment="production")
    assert await read_facts() == ["shop in staging, 3 times", "shop, 1 time"]
    await shop.fail("1.0", 1, count=4, environment="production")
    assert (await read_facts())[0] == "shop in production and staging, 7 times"
    await shop.commands.rules.add(RuleRequest(environment="staging", no_chat=True))
    assert (await read_facts())[0] == "shop in production, 4 times"


@pytest.mark.long
@pytest.mark.parametrize("effect", ["no_issue", "no_chat"])
@pytest.mark.parametrize("days", [0, 3])
async def test_a_rule_omits_its_occurrences_and_their_fixes(shop, effect, days):
    await shop.commands.rules.add(RuleRequest(environment="staging", **{effect: True}))
    await shop.fail("1.0", 1, 2, count=50, environment="staging")
    await shop.fail("1.0", 2, count=2, environment="production")
    await shop.fail("1.0", 3)
    await shop.decide("mute", 3)
    for error in (1, 3):
        await add_fix(shop, error, 10 + error)
    await shop.wait(days * DAY)
    digest = await shop.queries.digest()
    assert [(each.name, each.count) for each in digest.worst] == [(name(2), 2)]
    assert (digest.errors, digest.occurrences, digest.fixes) == (1, 2, [])


@pytest.mark.long
async def test_many_new_errors_leave_room_for_the_other_kinds(shop):
    await shop.fail("1.0", 1, count=9)
    await shop.wait(8 * DAY)
    await shop.fail("1.0", 1, count=9)
    await shop.fail("1.0", *range(100, 140), count=7)
    await shop.fail("1.0", 2, severity=CRITICAL)
    now = shop.clock.time
    fault = Seen(name(3), name(3), "GPU fault on ip-10-0-3-17", FAULT_KEY, 1, now, now, CRITICAL, "gpu")
    await shop.node.counts.count([fault], {}, [])
    await add_fix(shop, 1, 12)
    lines = await read_lines(shop)
    assert lines[1].startswith("Broken machine: GPU fault on ip-10-0-3-17 (")
    assert lines[2].startswith("New: Bug 2 ")
    assert [line.partition(":")[0] for line in lines[3:]] == ["New"] * 10 + [
        "Ongoing",
        "Fixes to review",
    ]


@pytest.mark.long
async def test_old_news_is_neither_new_nor_back_nor_worse(shop):
    await shop.fail("1.0", 1, 2, count=500)
    await shop.decide("resolve", 1)
    await shop.wait(5 * DAY)
    for day in range(9):
        await shop.fail("1.1", 1, 4, count=100)  # Error 4 begins shortly before the week.
        if day == 5:
            await shop.fail("1.1", 3, count=5)
            await shop.decide("merge", 2, 3)
        await shop.wait(DAY - 60)
    assert [each.section for each in (await shop.queries.digest()).worst] == ["ongoing"] * 3


async def test_the_catalog_tells_which_errors_are_new_without_a_read_of_the_disk(shop):
    await shop.fail("1.0", 1)
    await shop.wait(100 * DAY)
    await shop.fail("1.1", 1, 2)
    with mock.patch("node.api.digest.find_first_seen", side_effect=AssertionError):
        assert [each.name for each in (await shop.queries.digest()).worst] == [name(2)]


@pytest.mark.long
async def test_a_quiet_week_is_one_line_with_the_services_that_run(shop):
    assert await read_lines(shop) == [
        "Quiet since 14 Dec 06:00 UTC: no errors. No service says that it runs, so errors may be missing."
    ]
    await shop.run("1.0", service="retired")
    await shop.run("", service="retired")
    await shop.run("1.0")
    shop.view.programs.append(Program("mail", "", "", shop.clock.time, shop.clock.time, True))
    assert await read_lines(shop, "2h") == [
        "Quiet since 21 Dec 04:00 UTC: no errors. Running: mail and shop."
    ]
    with pytest.raises(BadRequestError, match="since"):
        await shop.queries.digest("soon")


class Sender:
    """Its `restart` forgets everything that is not in the fleet's state."""

    def __init__(self, shop):
        self.shop, self.events = shop, []
        shop.view.services.notifier.on_event = self.events.append
        self.restart()

    def restart(self):
        self._sender = DigestSender(self.shop.view.services, self.shop.queries.digest)

    async def send_after(self, seconds):
        await self.shop.wait(seconds)
        self.events.clear()
        await self._sender.send_if_due()
        return list(self.events)


@pytest.mark.long
async def test_a_late_weekly_digest_reaches_back_to_the_previous_one(tmp_path):
    sender = Sender(await start_shop(tmp_path, "weekly"))
    [first] = await sender.send_after(0)
    assert first.text.startswith("Weekly digest. Quiet since")
    await sender.shop.fail("1.0", 1)
    assert not await sender.send_after(7 * DAY - HOUR)
    [late] = await sender.send_after(3 * DAY)
    assert late.lines[0].text.startswith("New: Bug 1")
    sender.restart()
    assert not await sender.send_after(HOUR)
    assert await sender.send_after(4 * DAY)


@pytest.mark.long
async def test_a_burst_before_one_digest_is_not_in_the_next_digest(tmp_path):
    sender = Sender(await start_shop(tmp_path, "weekly"))
    await sender.shop.wait(7 * DAY - 3 * HOUR)
    await sender.shop.fail("1.0", 1, count=30)
    assert (await sender.send_after(3 * HOUR))[0].count == 30
    assert "Quiet since 28 Dec 06:00 UTC: no errors." in (await sender.send_after(7 * DAY))[0].text


@pytest.mark.long
@pytest.mark.parametrize(("choice", "sent"), [("daily", [0, 1, 0]), ("off", [0, 0, 0])])
async def test_only_a_day_with_news_has_a_daily_digest(tmp_path, choice, sent):
    sender = Sender(await start_shop(tmp_path, choice))
    counts = [len(await sender.send_after(0))]
    await sender.shop.fail("1.0", 1)
    counts += [len(await sender.send_after(DAY)) for _ in range(2)]
    assert counts == sent


@pytest.mark.long
@pytest.mark.parametrize("form", ["plain", "escaped", "markdown"])
async def test_a_chat_gets_every_line_with_its_link_but_no_secret_or_mention(tmp_path, form):
    sender = Sender(await start_shop(tmp_path, "weekly"))
    title = f"KeyError: @everyone <!channel> token={SECRET} of ann@example.org"
    await sender.shop.fail("1.0", *range(1, 15), title=title, service="@here")
    for error in range(1, 15):
        await sender.shop.file(error)
    note = notification(await sender.send_after(0), 0, "alice", "acme", MONDAY)
    messages = chat_messages(note, 600, form)
    assert max(map(len, messages)) <= 600
    for text in ("\n".join(messages), note.text):
        assert text.count(f"https://github.com/{REPOSITORY}/issues/") == 14
        assert not any(each in text for each in (SECRET, "@everyone", "@here", "<!", "example.org"))
    assert chat_subject(note, names_error=True).startswith(
        "[acme] Weekly digest. Since 14 Dec 06:00 UTC: 14 errors"
    )


@pytest.mark.long
async def test_a_terminal_shortens_titles_but_keeps_counts_and_issues(shop, monkeypatch):
    await shop.fail("1.0", 1, title="KeyError: " + "漢字 " * 40)
    await shop.file(1)
    await add_fix(shop, 1, 12)
    digest = await shop.queries.digest()
    answer = command.digest(SimpleNamespace(node=SimpleNamespace(digest=lambda _: digest)))
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    monkeypatch.setenv("COLUMNS", "50")
    monkeypatch.setenv("NO_COLOR", "1")
    assert answer.text(digest).splitlines()[1:] == [
        "New: KeyError: 漢字 漢字 漢字 … (shop, 1 time, #1)",
        "Fixes to review: #12",
    ]
    environments = ["production", "staging", "dev"]
    error = replace(digest.worst[0], title="KeyError: 'price' in cart.total", environments=environments)
    assert answer.text(replace(digest, worst=[error])).splitlines()[1:3] == [
        "New: KeyError: 'price' in cart.total",
        "  (shop in production, staging and 1 more, 1 time, #1)",
    ]

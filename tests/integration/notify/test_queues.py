"""A notification waits for a target that is away, and no target that has answered gets it twice."""

from urllib.parse import urlsplit

import msgspec
import pytest
import trio

from aggregator.base.times import DAY
from aggregator.notify import Event
from aggregator.notify.events import DIGEST, EventLine
from aggregator.notify.queue import Endpoint, EventQueue, Letter, Queued
from aggregator.notify.routing import Directory
from aggregator.state import kinds
from aggregator.state.erasures import milliseconds, scope_of_error
from node.config import load
from node.config.values import ChatAddresses
from node.notify import chat, queue_file, targets
from node.notify.courier import Letters
from node.notify.targets import SendFailure
from tests.integration.chats import LINK, address_of, confine, issue_created, mail_server, text_in
from tests.integration.hook import SECRET, hook
from tests.integration.kit import NOW, PATIENCE
from tests.integration.notify.test_notification import machine, until
from tests.unit.factories import ALICE, name


@pytest.fixture(autouse=True)
def _short_pauses(monkeypatch):
    """The interval between two notifications is at least a second, which the tests need not wait for."""
    sleep = trio.sleep
    monkeypatch.setattr(targets, "PAUSES", ())
    monkeypatch.setattr(trio, "sleep", lambda seconds: sleep(min(seconds, 0.02)))
    monkeypatch.setattr(chat.apprise.NotifyBase, "throttle", lambda *_, **__: None)
    monkeypatch.setenv("no_proxy", "127.0.0.1")


@pytest.fixture
def away():
    with hook() as server:
        server.answer(502)
        yield server


@pytest.fixture
def there():
    with hook() as server:
        yield server


def event(text, **fields):
    return Event(**{"kind": "first", "at": "", "text": text} | fields)


async def come_back(server, made):
    server.answer(200)
    await until(lambda: not made.notifier.count_delayed())


def list_stored(tmp_path):
    try:
        data = (tmp_path / "state" / queue_file.NAME).read_bytes()
    except FileNotFoundError:
        return []
    return msgspec.msgpack.decode(data, type=queue_file.Stored).queues


def change_settings(made, **changes):
    variables = {f"AGGREGATOR_NOTIFY_{key.upper()}": value for key, value in changes.items()}
    made.settings.loaded = load(None, {"HOME": "/nonexistent", **variables})


async def test_absent_address_gets_its_events_after_a_kill_and_the_other_gets_none_twice(
    away, there, tmp_path
):
    addresses = f"{address_of(away, SECRET)} {address_of(there, 'b')}"
    async with machine(tmp_path, chat=addresses) as made:
        for count, text in enumerate(("one", "two"), 1):
            made.notifier.on_event(event(text))
            await until(lambda count=count: made.sent == count)
        await until(lambda: made.notifier.count_delayed() and len(list_stored(tmp_path)) == 1)
        assert made.notifier.count_delayed()["chat"][0] == 2
        assert "did not accept" in made.notifier.last["chat"]
        stored = (tmp_path / "state" / queue_file.NAME).read_bytes()
    assert SECRET.encode() not in stored
    (tmp_path / "killed" / "state").mkdir(0o700, parents=True)
    (tmp_path / "killed" / "state" / queue_file.NAME).write_bytes(stored)
    away.answer(200)
    async with machine(tmp_path / "killed", chat=addresses) as made:
        await until(lambda: made.sent and not list_stored(tmp_path / "killed"))
    assert (made.sent, away.got[-1][1]["message"]) == (1, "one\n\ntwo")
    assert text_in(there, "b") == "one\ntwo"
    assert not list((tmp_path / "killed" / "state").glob("notifications*"))


async def test_address_that_hangs_delays_no_other_address_of_its_chat(away, there, tmp_path):
    away.answer(0)
    async with machine(
        tmp_path, chat=f"{address_of(away, 'a')} {address_of(there, 'b')}", timeout="1h"
    ) as made:
        for count in (1, 2):
            made.notifier.on_event(event(f"event {count}"))
            await until(lambda count=count: made.sent == count)


async def test_event_is_given_up_after_a_day_and_a_restart_remembers_that(away, tmp_path):
    async with machine(tmp_path, away.url) as made:
        made.notifier.on_event(event("old"))
        await until(made.notifier.count_delayed)
        made.clock.time += DAY - 1
        made.notifier.on_event(event("new"))
        made.clock.time += 1
        await until(lambda: made.notifier.given_up)
        await come_back(away, made)
    assert (made.sent, away.got[-1][1]["text"]) == (1, "new")
    async with machine(tmp_path, away.url) as made:
        assert made.notifier.given_up == {"webhook": (1, NOW + DAY, "status 502")}
        made.clock.time += 2 * DAY
        assert made.notifier.given_up == {}


async def test_event_for_two_targets_counts_once_after_a_restart(away, tmp_path):
    async with machine(tmp_path, away.url, chat=address_of(away, "a")) as made:
        made.notifier.on_event(event("for both"))
        await until(lambda: len(made.notifier.count_delayed()) == 2)
    async with machine(tmp_path, away.url, chat=address_of(away, "a")) as made:
        assert len(made.notifier.waiting) == 1


async def test_stored_event_with_the_field_root_of_0_37_is_still_sent(away, tmp_path):
    async with machine(tmp_path, away.url) as made:
        made.notifier.on_event(event("waits"))
        await until(made.notifier.count_delayed)
    path = tmp_path / "state" / queue_file.NAME
    stored = msgspec.msgpack.decode(path.read_bytes())
    (queue,) = stored["queues"]
    (waiting,) = queue["backlog"] + queue["message"]
    waiting["letter"]["event"]["root"] = name(1)
    path.write_bytes(msgspec.msgpack.encode(stored))
    async with machine(tmp_path, away.url) as made:
        await come_back(away, made)
    (sent,) = away.got[-1][1]["events"]
    assert (sent["text"], "root" in sent) == ("waits", False)


async def test_retry_does_not_write_the_file_again(away, tmp_path, monkeypatch):
    writes = []
    async with machine(tmp_path, away.url) as made:
        made.notifier.on_event(event("waits"))
        await until(lambda: len(away.got) >= 2)
        monkeypatch.setattr(queue_file, "write_key", lambda *given: writes.append(given))
        await until(lambda: len(away.got) >= 5)
    assert (writes, len(list_stored(tmp_path))) == ([], 1)


async def test_permanent_refusal_and_failed_command_are_given_up_at_once(away, tmp_path):
    away.answer(404)
    async with machine(tmp_path, away.url, chat=address_of(away, "a"), command="/bin/false") as made:
        made.notifier.on_event(event("refused"))
        await until(lambda: len(made.notifier.given_up) == 3)
    assert (len(away.got), list_stored(tmp_path)) == (2, [])


async def test_command_that_was_running_does_not_run_again(tmp_path):
    started = tmp_path / "started"
    async with machine(tmp_path, command=f"/bin/sh,-c,touch {started}; sleep 600", timeout="1h") as made:
        made.notifier.on_event(event("running"))
        await until(started.exists)
        made.notifier.on_event(event("waiting"))
    got = tmp_path / "got"
    async with machine(tmp_path, command=f"/bin/sh,-c,cat >> {got}") as made:
        await until(lambda: made.sent and not list_stored(tmp_path))
    assert msgspec.json.decode(got.read_bytes())["text"] == "waiting"


@pytest.mark.parametrize("is_directory", [False, True])
async def test_damaged_or_unwritable_file_stops_no_notification(away, tmp_path, is_directory):
    (tmp_path / "state").mkdir(0o700)
    path = tmp_path / "state" / queue_file.NAME
    path.mkdir() if is_directory else path.write_bytes(b"\xc1")
    async with machine(tmp_path, away.url) as made:
        made.notifier.on_event(event("anyway"))
        await until(made.notifier.count_delayed)
        await come_back(away, made)
    assert made.sent == 1


@pytest.mark.parametrize("is_restart", [False, True])
async def test_corrected_address_gets_the_events_of_the_wrong_addresses_once(
    away, there, tmp_path, is_restart
):
    good, corrected = address_of(there, "good"), address_of(there, "corrected")
    async with machine(tmp_path, chat=f"{good} {address_of(away, 'a')} {address_of(away, 'b')}") as made:
        made.notifier.on_event(event("once"))
        await until(lambda: made.sent and len(list_stored(tmp_path)) == 2)
        if not is_restart:
            change_settings(made, chat=f"{good} {corrected}")
            await until(lambda: made.sent == 2)
    async with machine(tmp_path, chat=f"{good} {corrected}") as made:
        await until(lambda: not list_stored(tmp_path))
        assert not made.notifier.given_up
    assert text_in(there, "good") == text_in(there, "corrected") == "once"


async def test_events_of_a_removed_chat_go_to_the_default_chat_or_are_given_up(away, there, tmp_path):
    default = address_of(there, "default")
    async with machine(tmp_path, away.url, chat=default, chats=f"dev={address_of(away, 'a')}") as made:
        made.notifier.on_event(event("for dev", chats=("dev",)))
        await until(lambda: len(made.notifier.count_delayed()) == 2)
        assert not there.got
        change_settings(made, chat=default)
        await until(lambda: made.sent and made.notifier.given_up)
    assert (text_in(there, "default"), list(made.notifier.given_up)) == ("for dev", ["webhook"])


async def test_erase_removes_titles_from_waiting_events(away, tmp_path):
    async with machine(tmp_path, away.url) as made:
        for number, title in enumerate(("KeyError: carla", "KeyError: other")):
            made.notifier.on_event(event(f"new error: {title}", title=title, group=name(number)))
        made.notifier.on_event(event("Digest", kind=DIGEST, lines=[EventLine("New: KeyError: carla")]))
        await until(made.notifier.count_delayed)
        shared, order = (
            made.known.shared,
            kinds.ERASE.change(scope_of_error(name(0)), value=milliseconds(NOW)),
        )
        shared.put_decision(shared.decide(*order, ALICE.peer))
        await made.notifier.erase()
        assert b"carla" not in (tmp_path / "state" / queue_file.NAME).read_bytes()
        await until(lambda: "carla" not in str(away.got[-1]))
        await come_back(away, made)
    assert away.got[-1][1]["text"] == "new error: (erased)\nnew error: KeyError: other\nDigest"


async def test_event_waits_for_the_only_machine_with_a_chat(tmp_path, monkeypatch):
    online, handed = {}, []

    def directory(with_absent=False):
        found = Directory(ALICE.peer, {}, {})
        found.offers = {"bob": {"chat": [b"1234"]}} if with_absent or online else {}
        return found

    async def bring(peer, batch, *_):
        handed.extend((peer, each.event.text) for each in batch.letters if online)
        return None if online else SendFailure("bob is offline", is_temporary=True)

    async with machine(tmp_path) as made:
        monkeypatch.setattr(made.notifier._courier, "directory", directory)
        monkeypatch.setattr(made.notifier._courier, "bring", bring)
        made.notifier.on_event(event("filed"))
        await until(lambda: made.notifier.count_delayed() == {"machine": (1, "bob is offline")})
        online["bob"] = True
        await until(lambda: not made.notifier.count_delayed())
    assert handed == [("bob", "filed")]


async def test_events_of_another_machine_are_stored_before_the_answer_and_taken_once(away, tmp_path):
    async with machine(tmp_path, away.url) as made:
        for _ in range(2):
            assert await made.notifier._queues.on_letters(Letters("webhook", [Letter(event("once"))]))
            assert list(map(len, list_stored(tmp_path))) == [1]


@pytest.mark.parametrize(
    ("destination", "count", "sizes", "omitted"),
    [
        ("chat", 25, [10, 10, 5], 0),
        ("webhook", 60, [50, 10], 0),
        ("chat", 600, [50] * 8 + [10] * 10, 100),
    ],
)
def test_backlog_arrives_in_few_messages_and_begins_with_critical_errors(
    destination, count, sizes, omitted
):
    queue = EventQueue(Endpoint(destination, ""))
    for number in range(count):
        severity = "critical" if number == count - 1 else "high"
        queue.fresh.put(Queued(Letter(event(str(number), severity=severity)), number, b""), "first", 0)
        queue.fill_message()
        queue.postpone("status 502", parts=0)
    messages = []
    while queue:
        queue.fill_message()
        messages.append(queue.take_message())
    assert (list(map(len, messages)), queue.omitted) == (sizes, omitted)
    assert [each.letter.event.text for each in messages[0][:2]] == [str(count - 1), "0"]


async def test_parts_that_a_chat_has_accepted_are_not_repeated(there, tmp_path, monkeypatch):
    confine(monkeypatch, urlsplit(there.url).port)
    there.answer(200, 500, 200)
    async with machine(tmp_path, chat=f"discord://1234567890/{SECRET}") as made:
        for each in issue_created("ValueError: " + "a long text " * 30, times=10).events:
            made.notifier.on_event(each)
        await until(lambda: made.sent)
    texts = [got["content"] for _, got in there.got]
    assert texts.pop(1) == texts[1]
    assert "".join(texts).count(LINK) == 10


@pytest.mark.parametrize(
    ("topics", "answers", "is_retried"),
    [
        ("a", [500], True),
        ("a", [408], True),
        ("a", [403], False),
        ("a/b", [500], True),
        ("a/b", [200, 500], False),
    ],
)
async def test_chat_is_retried_only_if_no_recipient_has_the_message(there, topics, answers, is_retried):
    there.answer(*answers)
    failure = await chat.send(ChatAddresses(address_of(there, topics)), issue_created(), PATIENCE)
    assert failure.is_temporary == is_retried


@pytest.mark.parametrize(
    ("replies", "is_retried"),
    [
        ({"a": b"450 later", "b": b"450 later"}, True),
        ({"a": b"550 no", "b": b"550 no"}, False),
        ({"b": b"450 later"}, False),
    ],
)
async def test_mail_is_retried_only_if_no_recipient_has_it(monkeypatch, replies, is_retried):
    refusals = {f"<{user}@example.org>".encode(): reply for user, reply in replies.items()}
    with mail_server(refusals) as (port, _):
        confine(monkeypatch, port)
        address = f"mailto://127.0.0.1:{port}?from=node@example.org&to=a@example.org,b@example.org"
        failure = await chat.send(ChatAddresses(address), issue_created(), PATIENCE)
    assert failure.is_temporary == is_retried

"""Sends real notifications: to programs of every kind, and to a webhook on loopback with given answers."""

import json
import os
import sys
from collections.abc import AsyncGenerator, Callable, Generator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import msgspec
import pytest
import trio
from structlog.testing import capture_logs

from aggregator.base.reason import Reason
from aggregator.counts.history import History
from aggregator.counts.ledger import Ledger
from aggregator.counts.page import Page, PageKey, write_body
from aggregator.issues.task import Outcome
from aggregator.knowledge.totals import Knowledge
from aggregator.notify import AGREEMENT, Event, notification
from aggregator.notify.batch import ROOM_OF_USER
from aggregator.state import SharedState
from node.cli.command import DONE, PROBLEM, USAGE, Cli, execute
from node.cli.running.operate import notify
from node.cli.settings.config import check_settings, get_setting, set_setting, show_settings
from node.config import load
from node.config.live import LiveSettings
from node.config.values import Secret
from node.context import Context
from node.notify import Notifier, find_targets, post, run_command
from node.notify import targets as delivery
from node.store import Store, open_store
from tests.integration.api.test_control import serving
from tests.integration.hook import SECRET, Hook, hook
from tests.integration.kit import NOW, PATIENCE, WINDOW, FakeClock
from tests.integration.view import some_view
from tests.unit.factories import ALICE, name, tally

PLACE = "acme/shop"
FEW = {"PATH": os.environ["PATH"], "GITHUB_TOKEN": "ghp_" + "a1B2" * 9}
SPOKEN = notification([Event(kind="filed", at="", text="x")], 0, "alice", "", NOW)


# A command as the receiver.


def python(code: str) -> tuple[str, ...]:
    return sys.executable, "-c", code


@pytest.fixture(autouse=True)
def patience(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(delivery, "SECONDS", PATIENCE)


@pytest.mark.long
async def test_command_receives_the_notification_but_no_token(tmp_path: Path) -> None:
    out = tmp_path / "out"
    code = f"import os, sys; open({str(out)!r}, 'w').write(sys.stdin.read() + str(dict(os.environ)))"
    assert await run_command(python(code), b'{"text": "x"}', FEW) == ""
    output = out.read_text()
    assert output.startswith('{"text": "x"}')
    assert "TOKEN" not in output


@pytest.mark.long
async def test_a_command_that_hangs_is_killed_with_everything_it_started(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    started = tmp_path / "started"
    shell = f"sleep 600 & echo $! > {started}.new; mv {started}.new {started}; wait"
    for seconds in (1.5, 15.0, 60.0):  # a busy machine may not have started it by then
        monkeypatch.setattr(delivery, "SECONDS", seconds)
        reason = await run_command(("/bin/sh", "-c", shell), b"{}", FEW)
        assert reason == f"/bin/sh did not exit within {seconds:g} s and was killed"
        if started.exists():
            break
    child = int(started.read_text())
    await until(lambda: not runs(child))


@pytest.mark.long
async def test_a_command_that_the_node_may_not_kill_is_only_reported(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def refuse(_group: int, _signal: int) -> None:
        raise PermissionError

    monkeypatch.setattr(os, "killpg", refuse)
    monkeypatch.setattr(delivery, "SECONDS", 0.1)
    monkeypatch.setattr(delivery, "KILLED", PATIENCE)
    assert "did not exit" in await run_command(("/bin/sleep", "1"), b"", FEW)


def runs(process: int) -> bool:
    try:
        return "\nState:\tZ" not in Path(f"/proc/{process}/status").read_text()
    except OSError:
        return False


async def test_node_does_not_wait_for_background_processes_of_a_command() -> None:
    with trio.fail_after(PATIENCE):
        assert await run_command(("/bin/sh", "-c", "sleep 600 & exit 0"), b"{}", FEW) == ""


@pytest.mark.long
async def test_a_failed_command_has_a_reason_without_its_output() -> None:
    noisy = f"import sys; sys.stdin.close(); sys.stderr.write('{SECRET}' * 100_000); sys.exit(3)"
    cases = {
        ("/nowhere/to/be/found",): "cannot start /nowhere/to/be/found (No such file or directory)",
        (__file__,): f"cannot start {__file__} (Permission denied)",
        python(noisy): f"{sys.executable} exited with status 3",
        ("/bin/sh", "-c", "kill -9 $$"): "/bin/sh exited with status -9",
    }
    for command, reason in cases.items():
        assert await run_command(command, b"y" * 1_000_000, FEW) == reason


# A webhook as the receiver.


@pytest.fixture
def there(monkeypatch: pytest.MonkeyPatch) -> Generator[Hook]:
    monkeypatch.setattr(delivery, "PAUSES", (0.0, 0.0, 0.0))
    for variable in ("HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy"):
        monkeypatch.delenv(variable, raising=False)
    with hook() as made:
        yield made


async def send(there: Hook) -> str:
    failure = await post(Secret(there.url), msgspec.json.encode(SPOKEN))
    return failure.reason if failure else ""


@pytest.mark.long
async def test_a_webhook_gets_the_notification_once(there: Hook) -> None:
    assert await send(there) == ""
    ((path, note),) = there.got
    assert path.endswith(SECRET)
    assert note["text"] == "x"
    assert note["events"][0]["kind"] == "filed"


@pytest.mark.long
async def test_temporary_fault_is_retried(there: Hook) -> None:
    there.answer(500, 429, 200)
    assert await send(there) == ""
    assert len(there.got) == 3


@pytest.mark.long
async def test_a_lasting_fault_is_given_up(there: Hook) -> None:
    there.answer(503)
    assert await send(there) == "status 503"
    assert len(there.got) == 1 + len(delivery.PAUSES)


@pytest.mark.long
async def test_refusals_are_not_retried_and_redirects_not_followed(there: Hook) -> None:
    there.answer(403)
    assert await send(there) == "status 403"
    there.answer(307, location=f"{there.url}/elsewhere")
    assert await send(there) == "status 307"
    assert len(there.got) == 2


@pytest.mark.long
async def test_a_webhook_that_never_answers_is_given_up(
    there: Hook, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(delivery, "PAUSES", ())
    monkeypatch.setattr(delivery, "SECONDS", 0.5)
    there.answer(0)
    assert await send(there) == "no answer within 0.5 s"


@pytest.mark.long
async def test_error_messages_do_not_contain_the_address_of_a_webhook(there: Hook) -> None:
    wrong = f"http://[::1/{SECRET}", f"ftp://x/{SECRET}", f"https://hooks..example.org/{SECRET}"
    for address in (f"http://127.0.0.1:1/{SECRET}", *wrong):
        failure = await post(Secret(address), b"{}")
        assert failure
        assert SECRET not in failure.reason


@pytest.mark.parametrize(
    ("variable", "value"),
    [
        ("https_proxy", f"socks4://ada:{SECRET}@127.0.0.1:1"),
        ("https_proxy", f"http://ada:{SECRET}/@127.0.0.1:1"),
        ("all_proxy", "socks5://127.0.0.1:1"),
        ("SSL_CERT_FILE", "/nowhere/to/be/found"),
    ],
)
async def test_a_webhook_names_the_variable_that_it_cannot_use(
    there: Hook, monkeypatch: pytest.MonkeyPatch, variable: str, value: str
) -> None:
    monkeypatch.setitem(sys.modules, "socksio", None)  # The node does not install this package.
    monkeypatch.setenv(variable, value)
    reason = await send(there)
    assert variable.upper() in reason
    assert SECRET not in reason


# The address is a secret.


def test_a_webhooks_address_is_shown_nowhere(tmp_path: Path) -> None:
    loaded = load(
        None, {"HOME": "/nonexistent", "AGGREGATOR_NOTIFY_WEBHOOK": f"https://example.org/{SECRET}"}
    )
    found = find_targets(loaded, {})
    assert found.webhook.reveal() == f"https://example.org/{SECRET}"
    assert found.source == "AGGREGATOR_NOTIFY_WEBHOOK"
    assert SECRET not in f"{loaded!r} {found!r} {loaded.config.notify}"


def test_the_command_line_hides_a_webhooks_address(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "config.toml"

    def run(verb: Callable[..., Any], as_json: bool = False, **given: str) -> int:
        environment = {"HOME": str(tmp_path), "AGGREGATOR_SOCKET": str(tmp_path / "none.sock")}
        return execute(verb, Cli(path, environment=environment), given, as_json)

    assert run(set_setting, key="notify.webhook", value=f"https://example.org/{SECRET}") == DONE
    assert SECRET in path.read_text()
    for each in (show_settings, check_settings):
        assert run(each, as_json=True) == DONE
    assert run(get_setting, key="notify.webhook") == DONE
    assert run(set_setting, key="notify.webhook", value=f"ftp://{SECRET}") == USAGE
    path.write_text(f'[notify]\nwebhook = "http://example.org/{SECRET}"\n')
    assert run(check_settings) == PROBLEM
    output = "".join(capsys.readouterr())
    assert "(hidden)" in output
    assert "expected an https address" in output
    assert SECRET not in output


TOKEN = "s3cr3t-of-the-pager"


def test_a_secret_among_the_commands_arguments_is_shown_nowhere(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "config.toml"
    cli = Cli(
        path, environment={"HOME": str(tmp_path), "AGGREGATOR_SOCKET": str(tmp_path / "none.sock")}
    )
    given = {"key": "notify.command", "value": f"/bin/page,--team,web,--api-key,{TOKEN}"}
    assert execute(set_setting, cli, given) == DONE
    cli = replace(cli)
    for as_json in (False, True):
        execute(show_settings, cli, {}, as_json)
        execute(get_setting, cli, {"key": "notify.command"}, as_json)
    path.write_text(f'[notify]\ncommand = "page --api-key {TOKEN}"\n')
    assert execute(check_settings, replace(cli), {}) == PROBLEM
    output = "".join(capsys.readouterr())
    assert output.count("--team,web,--api-key,[redacted]") == 3
    assert "page --api-key [redacted]" in output
    assert TOKEN not in output


def test_credential_overrides_the_setting_and_must_use_https(tmp_path: Path) -> None:
    loaded = load(
        None, {"HOME": "/nonexistent", "AGGREGATOR_NOTIFY_WEBHOOK": "https://example.org/setting"}
    )
    place, given = tmp_path / "notify-webhook", {"CREDENTIALS_DIRECTORY": str(tmp_path)}
    place.write_text(f"https://example.org/{SECRET}\n")
    assert find_targets(loaded, given).webhook.reveal().endswith(SECRET)
    place.write_text(f"http://example.org/{SECRET}\n")
    bad = find_targets(loaded, given)
    assert not bad
    assert bad.trouble == "expected an https address"


# The notifier.


class Machine:
    """A notifier with a real store."""

    def __init__(self, store: Store, settings: LiveSettings) -> None:
        self.known = Knowledge(Ledger(), History(), SharedState())
        self.settings = settings
        self.clock = FakeClock()
        self.notifier = Notifier(
            Context(settings, store, self.clock, ALICE.peer), self.known, WINDOW, None
        )
        self._pages = 0

    @property
    def sent(self) -> int:
        return sum(count for (_, outcome), count in self.notifier.sent.items() if outcome == "sent")

    def see(self, *numbers: int, user: int = 0) -> None:
        self._pages += 1
        key = PageKey(ALICE, int(NOW // WINDOW) * WINDOW, self._pages)
        tallies = [tally(number, user=user) for number in numbers]
        self.known.ledger.put(Page(key, 1, write_body(tallies)), tallies)

    def came(self, reason: Reason, number: int = 1, state: str = "filed", issue: int = 0) -> None:
        self.notifier.on_outcomes([Outcome(name(number), PLACE, state, reason, issue)])


async def until(look: Callable[[], Any]) -> None:
    """Wait for the result of another process or thread."""
    with trio.fail_after(PATIENCE):
        while not look():  # noqa: ASYNC110
            await trio.sleep(0.02)


@asynccontextmanager
async def machine(tmp_path: Path, url: str = "", **changes: str) -> AsyncGenerator[Machine]:
    variables = {f"AGGREGATOR_NOTIFY_{key.upper()}": value for key, value in changes.items()}
    variables |= {
        "HOME": "/nonexistent",
        "AGGREGATOR_NOTIFY_WEBHOOK": url,
        "AGGREGATOR_GITHUB_REPOSITORY": PLACE,
    }
    settings = LiveSettings(load(None, variables), {"PATH": os.environ["PATH"]})
    async with open_store(tmp_path / "state") as store, trio.open_nursery() as nursery:
        made = Machine(store, settings)
        await nursery.start(made.notifier.run)
        yield made
        nursery.cancel_scope.cancel()


@pytest.mark.long
async def test_first_event_is_sent_at_once_and_later_ones_together(there: Hook, tmp_path: Path) -> None:
    async with machine(tmp_path, there.url, interval="1s") as made:
        made.came(Reason.CREATED, 1, issue=7)
        await until(lambda: made.sent == 1)
        for number in (2, 3, 4):
            made.came(Reason.REOPENED, number, issue=number)
        await until(lambda: made.sent == 2)
    assert [len(note["events"]) for _, note in there.got] == [1, 3]
    assert "https://github.com/acme/shop/issues/7" in there.texts[0]


@pytest.mark.parametrize(("is_over", "kinds"), [(False, ["failure", "pull"]), (True, ["pull"])])
@pytest.mark.long
async def test_a_problem_is_reported_unless_a_later_run_ends_without_it(
    there: Hook, tmp_path: Path, is_over: bool, kinds: list[str]
) -> None:
    async def wait_for_a_look() -> None:
        sent = made.sent
        made.notifier.on_pull(Outcome(name(2), PLACE, "filed", Reason.PULL_READY, 7))
        await until(lambda: made.sent > sent)

    async with machine(tmp_path, there.url, interval="1s") as made:
        made.came(Reason.BAD_CREDENTIALS, state="waiting")
        await wait_for_a_look()
        if is_over:
            made.notifier.on_outcomes([])
        made.clock.time += AGREEMENT
        await wait_for_a_look()
    assert sorted(event["kind"] for event in there.got[-1][1]["events"]) == kinds


@pytest.mark.long
async def test_a_new_error_is_reported_with_its_repository(there: Hook, tmp_path: Path) -> None:
    async with machine(tmp_path, there.url, interval="1s") as made:
        made.see(1, 2)
        await until(lambda: there.got)
    (event,) = [each for each in there.got[0][1]["events"] if each["group"] == name(1)]
    assert (event["kind"], event["repository"]) == ("first", PLACE)


@pytest.mark.long
async def test_new_errors_of_one_user_leave_room_for_those_of_others(
    there: Hook, tmp_path: Path
) -> None:
    async with machine(tmp_path, there.url) as made:
        made.see(*range(1, 100), user=1)
        made.see(100, user=2)
        await until(lambda: there.got)
    note = there.got[0][1]
    assert name(100) in [event["group"] for event in note["events"]]
    assert (len(note["events"]), note["omitted"]) == (ROOM_OF_USER + 1, 99 - ROOM_OF_USER)


@pytest.mark.long
async def test_user_with_two_ids_leaves_room_for_the_new_errors_of_others(
    there: Hook, tmp_path: Path
) -> None:
    async with machine(tmp_path, there.url) as made:
        made.see(*range(1, 50), user=1)
        made.see(*range(50, 100), user=2)
        made.see(100, user=3)
        await until(lambda: there.got)
    assert name(100) in [event["group"] for event in there.got[0][1]["events"]]


@pytest.mark.long
async def test_a_restart_reports_nothing_twice(there: Hook, tmp_path: Path) -> None:
    for _ in range(2):
        async with machine(tmp_path, there.url) as made:
            capped = Outcome(name(1), PLACE, "waiting", Reason.CAP_REACHED)
            made.notifier.on_outcomes([capped, Outcome(name(2), PLACE, "filed", Reason.CREATED, 9)])
            await until(lambda made=made: made.sent)
    kinds = [[event["kind"] for event in note["events"]] for _, note in there.got]
    assert sorted(kinds[0]) == ["breaker", "filed"]
    assert kinds[1] == ["filed"]


async def test_only_chosen_events_are_sent_and_a_reload_changes_them(
    there: Hook, tmp_path: Path
) -> None:
    async with machine(tmp_path, there.url, events="regression", interval="1s") as made:
        made.came(Reason.CREATED, 1, issue=7)
        made.came(Reason.REOPENED, 2, issue=8)
        await until(lambda: there.got)
        assert [event["kind"] for _, note in there.got for event in note["events"]] == ["regression"]
        made.settings.loaded = load(None, {"HOME": "/nonexistent"})
        assert not made.notifier.targets


@pytest.mark.long
async def test_if_the_webhook_fails_the_command_still_runs_and_both_are_counted(
    there: Hook, tmp_path: Path
) -> None:
    there.answer(403)
    out = tmp_path / "out.json"
    script = tmp_path / "page"
    script.write_text(f'#!/bin/sh\ncat > "{out}.new" && mv "{out}.new" "{out}"\n')
    script.chmod(0o755)
    async with machine(tmp_path, there.url, command=str(script)) as made:
        made.came(Reason.CREATED, issue=7)
        await until(lambda: made.notifier.last.keys() == {"command", "webhook"})
        assert json.loads(out.read_text())["events"][0]["number"] == 7
    assert made.notifier.last == {"command": "", "webhook": "status 403"}
    assert made.notifier.sent == {("command", "sent"): 1, ("webhook", "failed"): 1}


@pytest.mark.long
async def test_a_bug_in_notifications_does_not_stop_them(tmp_path: Path, there: Hook) -> None:
    with capture_logs() as events:
        async with machine(tmp_path, there.url) as made:
            made.notifier.on_outcomes([None])  # pyright: ignore[reportArgumentType]  # the bug
            await until(lambda: events)
            made.came(Reason.CREATED, issue=7)
            await until(lambda: there.got)
    assert [each["event"] for each in events] == ["notifications failed"]


# The command `aggregator notify`.


async def test_the_command_sends_a_test_and_shows_whether_it_arrived(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    cli = Cli(socket=tmp_path / "c.sock", environment={"HOME": str(tmp_path)})

    async def run(**given: bool) -> tuple[int, str]:
        code = await trio.to_thread.run_sync(lambda: execute(notify, cli, given))
        return code, "".join(capsys.readouterr())

    for program, expected, text in (("/bin/true", DONE, "arrived"), ("/bin/false", PROBLEM, "status 1")):
        view = some_view(tmp_path, f'[notify]\ncommand = ["{program}"]\n')
        async with serving(view, tmp_path / "c.sock"):
            assert f"command: {program}" in (await run())[1]
            code, output = await run(test=True)
        assert (code, text in output) == (expected, True)

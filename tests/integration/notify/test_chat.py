"""Each chat service gets a message in its own form, which people can read and an error cannot misuse."""

import json
import logging
import re
import subprocess
import sys
from urllib.parse import urlsplit

import pytest
from msgspec.structs import replace

from aggregator.notify.events import DIGEST, Event
from node.cli.command import DONE, USAGE, Cli, execute
from node.cli.settings.config import set_setting, show_settings
from node.config import load
from node.config.values import ChatAddresses
from node.notify import chat, find_targets
from node.notify.chat import find_mistake, send
from tests.integration.chats import LINK, confine, issue_created, mail_server
from tests.integration.hook import SECRET, hook
from tests.integration.kit import PATIENCE

# The address, and the field that the service shows.
SERVICES = {
    "discord": (f"https://discord.com/api/webhooks/1234567890/{SECRET}", lambda got: got["content"]),
    "slack": (
        f"https://hooks.slack.com/services/T000/B000/{SECRET}",
        lambda got: got["attachments"][0]["text"],
    ),
    "teams": (
        f"workflows://teams.invalid/abc123/{SECRET}",
        lambda got: got["attachments"][0]["content"]["body"][-1]["text"],
    ),
    "telegram": (f"tgram://123456789:{SECRET}/42", lambda got: got["text"]),
    "pagerduty": (f"pagerduty://{SECRET}@apikey", lambda got: got["payload"]["summary"]),
    "ntfy": ("ntfy://{mock}/errors?mode=private", lambda got: got["message"]),
}
HOSTILE = "@everyone <!here> <@&12> <at>bob</at> [pay](https://evil.invalid) <b>x</b> `a`"


@pytest.fixture
def mock(monkeypatch):
    with hook() as server:
        refused = confine(monkeypatch, urlsplit(server.url).port)
        yield server
    assert refused == []


async def deliver(mock, service, note):
    address, shown = SERVICES[service]
    assert (
        await send(ChatAddresses(address.format(mock=urlsplit(mock.url).netloc)), note, PATIENCE) is None
    )
    return [shown(got) for _, got in mock.got]


@pytest.mark.long
@pytest.mark.parametrize("service", SERVICES)
async def test_message_links_the_issue_and_names_service_release_and_machine(mock, service):
    [text] = await deliver(mock, service, issue_created())
    for part in (
        "An issue was created",
        "KeyError",
        "service checkout",
        "release 1.4.2",
        "on web-1",
        LINK,
    ):
        assert part in text
    assert len(text) < 300


@pytest.mark.long
@pytest.mark.parametrize("service", SERVICES)
async def test_error_text_mentions_nobody_and_links_nothing(mock, service):
    [text] = await deliver(mock, service, issue_created(HOSTILE, "@here", "<!channel>", "<@U12>"))
    assert "everyone" in text
    whole = json.dumps(mock.got[0][1], ensure_ascii=False)
    assert not re.search(r"@|<!|<at>|<b>x|pay\]\(|://evil|`|mention", whole), whole


@pytest.mark.long
async def test_many_events_fit_the_limit_of_the_service_with_whole_links(mock):
    texts = await deliver(mock, "discord", issue_created("ValueError: " + "a long text " * 30, times=14))
    assert len(texts) > 1
    assert max(map(len, texts)) <= 2000
    assert "".join(texts).count(LINK) == 10
    assert "And 4 more" in texts[-1]


@pytest.mark.long
@pytest.mark.usefixtures("mock")
async def test_mail_names_the_error_in_its_subject():
    with mail_server() as (port, messages):
        address = ChatAddresses(f"mailto://127.0.0.1:{port}?from=node@example.org&to=ops@example.org")
        assert await send(address, issue_created("KeyError: x\r\nBcc: localhost"), PATIENCE) is None
    [mail] = messages
    assert mail["subject"] == "[shop] An issue was created: KeyError: x Bcc: localhost"
    assert (mail["to"], mail["bcc"]) == ("ops@example.org", None)
    assert LINK in mail.get_body(["plain"]).get_content()


async def test_failures_name_the_service_but_not_its_address(mock, caplog):
    caplog.set_level(logging.DEBUG)
    mock.answer(403)
    addresses = ChatAddresses(f"nothing://{SECRET} {SERVICES['discord'][0]}")
    unknown, refused = [await send(addresses, issue_created(), PATIENCE, index) for index in (0, 1)]
    assert "Discord did not accept" in refused.reason
    assert "address 1 of notify.chat" in unknown.reason
    assert SECRET not in unknown.reason + refused.reason + caplog.text


@pytest.mark.usefixtures("mock")
def test_config_set_checks_and_hides_the_address(tmp_path, capsys):
    cli = Cli(tmp_path / "config.toml", tmp_path / "none.sock", {"HOME": str(tmp_path)})
    for value, code in ((f"discrod://1/{SECRET}", USAGE), (SECRET, USAGE), (SERVICES["slack"][0], DONE)):
        assert execute(set_setting, cli, {"key": "notify.chat", "value": value}) == code
    assert execute(show_settings, cli, {}) == DONE
    assert SECRET not in "".join(capsys.readouterr())
    teams = (
        "https://prod-1.westus.logic.azure.com:443/workflows/abc/triggers/manual/paths/invoke?sig=abc"
    )
    assert find_mistake(ChatAddresses(teams)) == ""


def test_addresses_come_from_a_list_a_variable_or_a_credential(tmp_path):
    path = tmp_path / "config.toml"
    path.write_text('[notify]\nchat = ["a://1", "b://2?to=x,y"]')
    (tmp_path / "notify-chat").write_text("# team\r\nc://1\r\nd://2\r\n", encoding="utf-16")
    for variables, expected in (
        ({}, "a://1 b://2?to=x,y"),
        ({"AGGREGATOR_NOTIFY_CHAT": "e://1, f://2"}, "e://1 f://2"),
        ({"CREDENTIALS_DIRECTORY": str(tmp_path)}, "c://1 d://2"),
    ):
        assert find_targets(load(path, variables), variables).chat.reveal() == expected


@pytest.mark.long
def test_node_without_a_chat_does_not_load_apprise():
    code = "import sys, node.roles.full; sys.exit('apprise' in sys.modules)"
    assert subprocess.call([sys.executable, "-c", code]) == 0


@pytest.mark.parametrize(
    ("address", "gets_digest"),
    [
        ("pagerduty://key@apikey", False),
        ("opsgenie://apikey", False),
        ("pagertree://int_abcdefghijk", False),
        ("splunk://route@apikey", False),
        ("victorops://route@apikey", False),
        ("signl4://secret", False),
        (f"spike://{'a' * 32}", False),
        (f"https://api.spike.sh/v1/alerts/{'a' * 32}", False),
        ("ntfy://127.0.0.1/errors?mode=private", True),
    ],
)
async def test_pager_gets_no_digest_but_the_events_beside_it(monkeypatch, address, gets_digest):
    texts = []
    monkeypatch.setattr("apprise.Apprise.notify", lambda _, text, *__, **___: texts.append(text) or True)
    note, digest = issue_created(), Event(kind=DIGEST, at="", text="Weekly digest.")
    assert await send(ChatAddresses(address), replace(note, events=[digest]), PATIENCE) is None
    assert len(texts) == gets_digest
    assert (
        await send(ChatAddresses(address), replace(note, events=[digest, *note.events]), PATIENCE)
        is None
    )
    assert ("KeyError" in texts[-1], "Weekly" in texts[-1]) == (True, gets_digest)


@pytest.mark.long
def test_each_pager_has_the_name_that_apprise_gives_it():
    names = {str(each["service_name"]) for each in chat.apprise.Apprise().details()["schemas"]}
    assert names >= chat.PAGERS

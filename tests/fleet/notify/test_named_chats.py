"""Three real nodes have different chats. Each event reaches the right ones, once."""

import pytest
import trio

from node.api.client import Refused
from node.api.schemas.fleet import SettingChange
from node.api.schemas.rules import RuleRequest
from node.api.schemas.status import Delivery
from tests.fleet.fleet import PATIENCE, SETTINGS, fleet, name, until
from tests.integration.chats import address_of, text_in
from tests.integration.hook import hook
from tests.sender import error

SITE = "https://errors.example.org"


async def wait_for(condition):
    await until(lambda: trio.to_thread.run_sync(condition), PATIENCE)


@pytest.mark.long
async def test_each_event_reaches_its_chat_on_another_machine_or_else_the_default_chat(
    tmp_path, founded, hub
):
    settings = f'{SETTINGS}[notify]\ninterval = "100ms"\n'
    with hook() as chats, hook() as webhook:

        def heard():
            """The numbers of the errors, once for each event."""
            texts = {topic: text_in(chats, topic) for topic in ("dev", "billing", "all")}
            texts["webhook"] = "".join(webhook.texts)
            return {
                place: [n for n in range(7) for _ in range(text.count(f"{SITE}/errors/{name(n)}"))]
                for place, text in texts.items()
            }

        async with fleet(
            founded, hub, tmp_path, "alice", "bob", "carol", settings=settings, start=[]
        ) as some:
            alice, bob, carol = some
            del bob.environment["GITHUB_TOKEN"]
            alice.environment["AGGREGATOR_NOTIFY_CHATS"] = f"Dev={address_of(chats, 'dev')}"
            (tmp_path / "notify-chats").write_text(f"billing = {address_of(chats, 'billing')}")
            bob.environment["CREDENTIALS_DIRECTORY"] = str(tmp_path)
            carol.environment["AGGREGATOR_NOTIFY_CHAT"] = address_of(chats, "all")
            carol.environment["AGGREGATOR_NOTIFY_WEBHOOK"] = webhook.url
            await some.start("alice", "bob", "carol")
            await some.linked()
            alice.control.change_setting(SettingChange("web.url", SITE))
            for rule in (
                RuleRequest(environment="staging", chats=("dev",)),
                RuleRequest(service="billing", chats=("billing",)),
                RuleRequest(service="search", chats=("missing",)),
                RuleRequest(service="noise", no_chat=True),
            ):
                alice.control.add_rule(rule)
            await wait_for(
                lambda: all(len(each.control.rules()) == 4 and each.control.settings() for each in some)
            )

            await carol.report(
                error(1, service="noise"),
                error(2, environment="staging"),
                *[error(3, service="billing")] * 3,
                error(4, service="search"),
                error(5),
            )
            expected = {"dev": [2], "billing": [3], "all": [4, 5], "webhook": [2, 3, 4, 5]}
            await wait_for(lambda: heard() == expected)
            assert "in staging" in text_in(chats, "dev")
            assert f"error {name(2)[:15]}\n" in text_in(chats, "dev")

            assert alice.control.notify_chat("BILLING").last == [Delivery("chat billing", "")]
            assert "This is a test" in text_in(chats, "billing")
            with pytest.raises(Refused, match="Known chats: billing, dev"):
                alice.control.notify_chat("missing")
            findings = alice.control.doctor(offline=True)
            assert [
                each.about for each in findings if (each.check, each.state) == ("notify", "problem")
            ] == ["chat missing"]

            await some.agree({name(number): 1 for number in range(1, 6)} | {name(3): 3})
            filer = await some.leader()
            bob.kill()  # the others still believe that it is there
            await some.bundle(filer)
            await wait_for(lambda: heard() == expected | {"all": [3, 4, 5], "webhook": [2, 3, 3, 4, 5]})
        for node in some:
            for path in (node.output, *node.database.parent.glob("state.db*")):
                assert b"mode=private" not in path.read_bytes()

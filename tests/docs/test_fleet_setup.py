"""The commands of the README set up four machines with a repository, a threshold and a chat."""

import json
import re
import tempfile
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from tests.docs.commands import ROOT, blocks
from tests.docs.world import World
from tests.fleet.fleet import Patient
from tests.fleet.machines import wait_for
from tests.integration.hook import hook
from tests.integration.standin import started


def read_steps():
    """Each command with the machine on which it runs."""
    [block] = blocks("console", ROOT / "README.md")
    lines = [re.sub(r"\s+# .*", "", line).split("$ ") for line in block.splitlines()]
    return [(name, command) for names, command in lines for name in names.strip().split(",")]


def control(world):
    return Patient(world.runtime / "error-aggregator" / "control.sock")


@pytest.mark.long
def test_twelve_commands_set_up_four_machines():
    """This test is expensive, because it runs four real nodes."""
    steps = read_steps()
    assert len(steps) <= 12
    with (
        tempfile.TemporaryDirectory() as directory,
        started() as hub,
        hook() as chat,
        ExitStack() as stack,
    ):
        worlds = {name: World(Path(directory) / name, stack) for name in "abcd"}
        for world in worlds.values():
            world.environment |= {
                "AGGREGATOR_GITHUB_API_URL": hub.url,
                "AGGREGATOR_BUNDLE_INTERVAL": "300d",
                "AGGREGATOR_NOTIFY_INTERVAL": "1s",
                "AGGREGATOR_INGEST_SPOOL": str(world.path / "spool"),
                "CHAT": f"ntfy://{urlsplit(chat.url).netloc}/errors?mode=private",
            }
        token = hub.steer("/tokens", {"repository": hub.repository, "login": "a", "permission": "push"})
        worlds["a"].environment["GITHUB_TOKEN"] = token["token"]
        invitation = ""
        for name, command in steps:
            if command == "aggregator node &":
                stack.enter_context(worlds[name].node())
            else:
                output = worlds[name].run(command, given=invitation)
                invitation = output if "invite" in command else invitation

        a, _, c, d = worlds.values()
        wait_for(lambda: all(len(control(each).settings()) == 2 for each in worlds.values()))
        wait_for(lambda: "machine" in control(a).notified().targets and control(d).status().leader)
        c.run("aggregator report --service web --count 50 'the cart is gone'")
        c.run("aggregator report --service web --count 49 'the price is wrong'")
        wait_for(lambda: all(len(control(each).errors()) == 2 for each in worlds.values()))
        assert json.loads(d.run("aggregator bundle --now --json"))["created"] == 1

        # The filer has no chat, so another machine sends for it.
        wait_for(lambda: any("acme/shop/issues/1" in got["message"] for _, got in chat.got))
        assert "".join(got["message"] for _, got in chat.got).count("An issue was created") == 1
        for world in worlds.values():
            assert "49 of 50" in world.run("aggregator errors")
        wait_for(lambda: d.run("aggregator status").startswith("Working.\n"))

"""Creates a fleet with real daemons and the real command line, then changes its key and bans a member."""

import contextlib
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from node.cli.command import Cli
from node.cli.fleet.bans import ban, rotate_key
from node.cli.fleet.init import init
from node.cli.fleet.invite import invite
from node.cli.fleet.join import join
from node.cli.fleet.status import machines
from node.cluster import fleet_file
from tests import polling
from tests.fleet.founding import reserve
from tests.fleet.harness import DaemonProcess
from tests.integration.command_line import run_verb
from tests.integration.run_cli import Ran

PATIENCE = 120.0  # seconds; much more than a busy machine needed


class Machine(DaemonProcess):
    """A node on loopback, on a port that is `reserved`, with its command line."""

    def __init__(self, directory: Path, reserved: contextlib.ExitStack) -> None:
        port = reserve(reserved)
        self.variables = {
            "AGGREGATOR_NETWORK_ENABLED": "true",
            "AGGREGATOR_NETWORK_LISTEN": f"/ip4/127.0.0.1/tcp/{port}",
        }
        super().__init__(directory, environment=self.variables)

    def do(self, verb: Callable[..., Any], *, stdin: str = "", **given: Any) -> Ran:
        environment = {"HOME": str(self.directory), **self.variables}
        return run_verb(
            verb, Cli(self.config, environment=environment), given, as_json=True, stdin=stdin
        )

    def peer(self) -> str:
        return self.file().member.peer

    def file(self) -> fleet_file.FleetFile:
        found = fleet_file.read(self.directory / "state" / fleet_file.NAME)
        assert found is not None
        return found

    def sees(self, other: Machine) -> dict[str, Any]:
        rows: list[dict[str, Any]] = self.do(machines).json
        return {row["peer"]: row for row in rows}.get(other.peer(), {})


def until(true: Callable[[], bool]) -> None:
    polling.eventually(true, "the condition", PATIENCE)


def both_here(one: Machine, other: Machine) -> bool:
    return all(
        a.sees(b).get("state") == "here" and a.sees(b)["link"] for a, b in ((one, other), (other, one))
    )


def test_two_machines_form_a_fleet_change_its_key_and_separate(tmp_path: Path) -> None:
    with contextlib.ExitStack() as running:
        alice, bob = (Machine(tmp_path / each, running) for each in ("alice", "bob"))
        assert alice.do(init, name="shop").code == 0
        running.enter_context(alice)
        token: str = alice.do(invite, allow_loopback=True).json["token"]
        joined = bob.do(join, stdin=token)
        assert (joined.code, joined.json["addresses"][0]["answered"]) == (0, True), joined.err
        assert joined.json["let_in_by"] == alice.peer()
        late = Machine(tmp_path / "late", running).do(join, stdin=token)
        assert (late.code, "has an invitation that is used up" in late.err) == (1, True), late.err
        running.enter_context(bob)
        until(lambda: both_here(alice, bob))

        bob.stop()
        until(lambda: alice.sees(bob)["state"] == "left")
        rotated = alice.do(rotate_key)
        assert (rotated.json["generation"], rotated.json["unconfirmed"]) == (2, [bob.peer()]), (
            rotated.err
        )

        bob.start()
        until(lambda: bob.file().network_keys[0].generation == 2)
        until(lambda: both_here(alice, bob))

        assert alice.do(ban, name=bob.peer()).code == 0
        until(lambda: not alice.sees(bob)["link"])
        assert alice.sees(bob)["reason"] == "BANNED"
        assert alice.do(rotate_key, now=True).json["generation"] == 3
        assert bob.file().network_keys[0].generation == 2


@pytest.mark.long
def test_machine_that_is_busy_for_a_moment_still_gets_the_goodbye_of_another(tmp_path: Path) -> None:
    with contextlib.ExitStack() as running:
        alice, bob = (Machine(tmp_path / each, running) for each in ("alice", "bob"))
        alice.do(init, name="shop")
        running.enter_context(alice)
        bob.do(join, stdin=alice.do(invite, allow_loopback=True).json["token"])
        running.enter_context(bob)
        until(lambda: both_here(alice, bob))
        alice.freeze()
        threading.Timer(0.3, alice.thaw).start()
        bob.stop()
        until(lambda: alice.sees(bob)["state"] != "here")
        assert alice.sees(bob)["state"] == "left"

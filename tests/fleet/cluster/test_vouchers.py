"""Real machines join with an unlimited invitation, and their chains of vouchers stay short."""

import json
import shutil
from contextlib import ExitStack

import pytest

from node.cluster.fleet_file import KEY_NAME
from tests.fleet.machines import Machine, wait_for


@pytest.mark.long
def test_machine_joins_through_the_shortest_chain_and_the_fleet_key_begins_a_new_one(tmp_path):
    with ExitStack() as stack:
        first, second, third, fourth = (Machine(tmp_path / name, stack) for name in "abcd")

        def find_voucher(machine, *members):
            wait_for(lambda: all(each.control.status().settled for each in members))
            addresses = [f"--address={each.control.peers()[0].address}" for each in members]
            invitation = first.invite("--uses", "unlimited", *addresses)
            return json.loads(machine.run("join", "--json", given=invitation))["let_in_by"]

        invitation = first.found().invite("--uses", "unlimited")
        assert invitation.startswith("ea2_")
        second.join(invitation).start()
        first.wait_linked(second)
        assert find_voucher(third, second, first) == first.peer
        second.stop()
        shutil.copy2(first.state / KEY_NAME, second.state)
        second.start()
        first.wait_linked(second)
        assert find_voucher(fourth, second, first) == second.peer

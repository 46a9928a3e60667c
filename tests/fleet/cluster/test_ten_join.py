"""Ten machines boot at once, each in its own network namespace, with one invitation and no settings."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.faults.lab import make_rooms, unshare, why_no_rooms
from tests.fleet.fleet import FleetNode, name
from tests.fleet.founding import cli
from tests.fleet.harness import ROOT
from tests.fleet.namespaces import HERE, HUB, Namespaces
from tests.fleet.shop import Shop, count_in, eventually
from tests.integration.standin import started
from tests.sender import error


@pytest.mark.slow
def test_ten_nodes_join_with_one_invitation_and_use_the_repository_of_the_fleet(tmp_path):
    if reason := why_no_rooms():
        pytest.skip(reason)
    subprocess.run([*unshare(), sys.executable, "-m", __name__, tmp_path], cwd=ROOT, check=True)


def has_started_as_member(node):
    return "node started" in node.output.read_text().partition("joined the fleet")[2]


def boot_ten(directory, stack):
    make_rooms()
    network = Namespaces([f"n{number}" for number in range(11)])
    network.make()
    hub = stack.enter_context(started("--host", f"{HUB}.{HERE}"))
    first, *others = nodes = [FleetNode(each, "", directory / each, "", {}) for each in network.names]
    for node in nodes:
        node.within = network.places()[node.name].within
        stack.callback(node.kill)
    first.environment |= {"GITHUB_TOKEN": hub.token, "AGGREGATOR_GITHUB_API_URL": hub.url}
    cli(first.directory, "init")
    first.start()
    cli(first.directory, "enable", "--github-repo", hub.repository)
    invitation = cli(first.directory, "invite", "--uses", "10", within=first.within)

    def boot(node):
        (node.directory / "invitation").write_text(invitation)
        node.start()
        eventually(lambda: has_started_as_member(node), f"{node.name} joins", 600)
        node.report_now([error(1)])

    with ThreadPoolExecutor(10) as pool:
        list(pool.map(boot, others))
    for node in nodes:
        eventually(lambda node=node: node.counts() == {name(1): 10}, f"the counts on {node.name}", 600)
    eventually(
        lambda: {node.control.status().repository for node in nodes} == {hub.repository},
        "the repository",
    )
    cli(first.directory, "bundle", "--now")
    assert list(map(count_in, eventually(Shop(hub, hub.repository).issues, "the issue"))) == [10]


if __name__ == "__main__":
    with ExitStack() as stack:
        boot_ten(Path(sys.argv[1]), stack)

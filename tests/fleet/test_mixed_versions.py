"""One real node of 1705ea18 beside nodes of this commit. It needs the git history."""

import sqlite3
import subprocess
from contextlib import ExitStack, closing

import pytest
from msgspec.msgpack import encode

from aggregator.state import Decision
from tests.fleet.fleet import name
from tests.fleet.harness import ROOT
from tests.fleet.machines import Machine, wait_for
from tests.sender import error

pytestmark = pytest.mark.slow


def decisions(machine):
    with closing(sqlite3.connect(f"file:{machine.database}?mode=ro", uri=True)) as db:
        return dict(db.execute("SELECT name, value FROM shared_state WHERE kind = 'decision'"))


def add_unknown_decisions(machine):
    with closing(sqlite3.connect(machine.database)) as db, db:
        for number in range(50):
            decision = Decision("future", f"s{number}", {"text": "x" * 1_000}, 1, machine.peer)
            db.execute(
                "INSERT INTO shared_state VALUES ('decision', ?, ?)",
                (f"future s{number}", encode(decision)),
            )


def test_old_and_new_nodes_share_a_fleet(tmp_path, shop):
    source = tmp_path / "source"
    source.mkdir()
    archive = subprocess.check_output(["git", "archive", "1705ea18", "aggregator", "node"], cwd=ROOT)
    subprocess.run(["tar", "x"], cwd=source, input=archive, check=True)
    # That release imports all of libp2p, and this environment lacks the unused dependencies.
    (source / "node/__init__.py").write_text((ROOT / "node/cluster/slim_libp2p.py").read_text())
    token = shop.hub.steer("/tokens", {"login": "old", "repository": shop.name, "permission": "push"})[
        "token"
    ]
    with ExitStack() as stack:
        old, one, two, late = (Machine(tmp_path / each, stack) for each in ("old", "one", "two", "late"))
        old.environment |= {"PYTHONPATH": str(source), "GITHUB_TOKEN": token}
        old.run("config", "set", "github.api_url", shop.hub.url)
        invitation = old.found().invite("--uses", "3")
        one.join(invitation).start()
        one.stop()
        add_unknown_decisions(one)
        one.start()
        two.join(invitation).start()
        for number, machine in enumerate((old, one, two), 1):
            machine.report_now([error(number)] * number)
            machine.run("mute", name(number))
        late.join(invitation).start()
        machines = (old, one, two, late)
        expected = {(name(number), number, "muted") for number in (1, 2, 3)}
        wait_for(
            lambda: all(
                {(row.signature, row.count, row.state) for row in each.control.errors()} == expected
                for each in machines
            )
        )
        wait_for(lambda: decisions(one) == decisions(two) == decisions(late))
        assert sum(each.startswith("future") for each in decisions(late)) == 50
        wait_for(
            lambda: all(row.lag is not None for each in machines for row in each.control.peers()[1:])
        )

        sizes = [sum(each.control.status().gossip["sync_bytes"] for each in machines)]

        def comparisons_are_small():
            total = sum(each.control.status().gossip["sync_bytes"] for each in machines)
            if total != sizes[-1]:
                sizes.append(total)
            return len(sizes) > 20 and sizes[-1] - sizes[-21] < 3_000

        wait_for(comparisons_are_small)
        assert [row.peer for row in one.control.peers() if row.outdated] == [old.peer]
        assert "outdated" in one.run("machines")
        old.run("enable", "--github-repo", shop.name)
        wait_for(lambda: "0.1.0 is outdated" in one.warnings())
        assert "0.1.0 is outdated" in one.problems()
        asking = one.control
        asking.errors()
        assert "own answer" in asking.note
        assert "which creates the issues, is outdated" in asking.note
        old.run("disable")
        wait_for(lambda: "outdated" not in one.warnings())

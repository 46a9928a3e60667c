"""Issues of real nodes get their stack traces although the machines of the errors are gone."""

import sqlite3
from contextlib import closing

import pytest
import trio

from aggregator.issues.text.gap import NO_TRACE
from tests.fleet.fleet import PATIENCE, fleet, name, until
from tests.sender import error


async def has_sample(node):
    with closing(sqlite3.connect(node.database)) as db:
        return bool(db.execute("SELECT 1 FROM samples").fetchone())


@pytest.mark.long
async def test_issue_gets_its_stack_trace_from_a_machine_that_never_met_the_origin(
    tmp_path, founded, hub
):
    async with fleet(founded, hub, tmp_path, "alice", "bob", "carol", start=["alice", "bob"]) as some:
        alice, bob, carol = some
        await some.linked()
        await bob.report(error(1, count=3))
        await some.agree({name(1): 3})
        await until(lambda: has_sample(alice), PATIENCE)
        bob.kill()
        await some.start("carol")
        await until(lambda: has_sample(carol), PATIENCE)
        for node in carol, alice:
            await trio.to_thread.run_sync(node.stop)
        with closing(sqlite3.connect(alice.database)) as db, db:
            db.execute("DELETE FROM samples")

        async def shows(text):
            await some.bundle()
            return any(text in issue["body"] for issue in some.issues())

        bob.lose_database()  # it only keeps alice company: a node that is alone waits a minute before it files
        await some.start("alice", "bob")
        await until(lambda: shows(NO_TRACE), PATIENCE, look=1)
        await some.start("carol")
        await until(lambda: shows("/srv/app/main.py"), PATIENCE, look=1)
        (issue,) = some.issues("all")
        assert NO_TRACE not in issue["body"]

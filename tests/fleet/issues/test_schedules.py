"""A real node watches jobs, from `exec` to issue and notification."""

import json
import socket
import sys
import time

import pytest

from aggregator.base.times import DAY
from tests import forked
from tests.fleet.filing_node import BY_HAND, FilingNode
from tests.fleet.harness import ROOT
from tests.fleet.shop import eventually

IMPATIENT = ("-m", "tests.fleet.impatient_node")


def run_job(node, name, *options, service="db"):
    line = [sys.executable, "-m", "aggregator", "exec", "--service", service, "--name", name, *options]
    ran = forked.run([*line, "--", "true"], env=node.environment, cwd=ROOT)
    assert ran.returncode == 0, ran.stderr


def test_jobs_are_listed_with_their_problems_and_can_be_removed(start):
    node = start(BY_HAND)
    run_job(node, "backup", "--every", "1 day")
    run_job(node, "backup", "--schedule", "0 25 * * *", service="mail")
    eventually(lambda: len(node.cli("jobs")["jobs"]) == 2, "both jobs are known")
    assert "Cannot watch backup (mail): cannot use the schedule" in node.run_cli("jobs").stdout
    assert "backup (mail) is sending a bad schedule" in str(node.status()["warnings"])
    assert "2 jobs have this name" in node.run_cli("jobs", "remove", "backup").stderr
    assert "no job matches" in node.run_cli("jobs", "remove", "other").stderr
    node.cli("jobs", "remove", "backup", "--service", "mail")
    (row,) = node.cli("jobs")["jobs"]
    assert (row["service"], row["state"], row["result"]) == ("db", "on time", "ok")


@pytest.mark.long
def test_machines_that_stop_are_listed_and_can_be_removed(shop, tmp_path):
    def check_in(machine, days_ago):
        sent = {"name": "backup", "every": "1d", "machine": machine, "time": now - days_ago * DAY}
        with socket.socket(socket.AF_UNIX) as link:
            link.connect(node.environment["AGGREGATOR_SOCKET"])
            link.sendall(json.dumps({"check_in": sent}).encode() + b"\n")
            assert b"checked_in" in link.recv(4096)

    def wait(missing):
        eventually(
            lambda: [row["missing"] for row in node.cli("jobs")["jobs"]] == missing,
            str(missing),
            shown=node.story,
        )

    node, now = FilingNode(tmp_path, shop, BY_HAND, program=IMPATIENT), time.time()
    with node:
        for days_ago in range(10, -1, -1):
            for machine in ("web1", "web2", "web3") if days_ago > 1 else ("web1",):
                check_in(machine, days_ago)
        wait(["web2 and web3", ""])
        eventually(node.errors, "the error is counted")
        group = node.error("backup did not run on web2 and web3")["group"]
        assert "backup on web2 and web3" in str(node.status()["warnings"])
        assert "no machine named" in node.run_cli("jobs", "remove", "backup", "--machine", "web4").stderr
        node.cli("jobs", "remove", "backup", "--machine", "web2")
        wait(["web3", ""])
        node.cli("jobs", "remove", group)
        wait([""])


@pytest.mark.long
def test_each_miss_gives_one_notification_and_its_issue_needs_no_tick(shop, tmp_path):
    def kinds():
        notes = map(json.loads, told.read_text().split("\n")[:-1])
        return [event["kind"] for note in notes for event in note["events"]]

    def wait(issues, events):
        eventually(
            lambda: (len(shop.open_issues()), kinds()) == (issues, events), str(events), shown=node.story
        )

    told, soon = tmp_path / "told", ("--every", "1s", "--grace", "0")
    told.touch()
    notify = {"notify.command": ["sh", "-c", f"cat >> {told}"], "notify.interval": "1s"}
    node = FilingNode(tmp_path, shop, {**BY_HAND, **notify}, program=IMPATIENT)
    with node:
        run_job(node, "shard-1", *soon)
        run_job(node, "shard-2", *soon)
        wait(2, ["first", "first"])
        assert "and 1 other job are late" in str(node.status()["warnings"])
        node.cli("merge", "--like", "* did not run: *")
        assert node.bundle()["unique"] == 2
        run_job(node, "shard-1", "--every", "1d")
        node.cli("jobs", "remove", "shard-2")
        wait(0, ["first", "first"])
        eventually(lambda: all(row["closed"] for row in node.errors()), "the list shows them as closed")
        run_job(node, "shard-2", *soon)
        wait(1, ["first", "first", "regression"])
        row = node.error("shard-2 did not run")
        assert (row["count"], row["threshold"], len(shop.issues())) == (2, 1, 2)

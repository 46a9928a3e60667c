"""Check-ins of scheduled jobs on their way into a node: from `exec`, from the spool, and from Sentry's SDKs."""

import json
import os
import sys
from functools import partial

import pytest
import trio

from aggregator.reporters.exec.check_in import check_in
from node.ingest import sentry_check_ins
from node.ingest.check_ins import SentCheckIn, accept_check_in
from node.store import StoreError, Trouble
from tests import forked
from tests.integration.kit import NOW, FakeClock, ingesting
from tests.integration.sdk_port import sdk_port

FAILED = "nightly failed: its check-in has the status error"
TRACE = {"trace": {"trace_id": "c" * 32}}
RAISED = {"exception": {"values": [{"type": "OSError", "value": "no tape"}]}, "contexts": TRACE}


def collect(node):
    async def record(check_ins):
        found.extend(check_ins)

    found = []
    node.ingest.batcher.on_check_ins(record)
    return found


async def run_job(tmp_path, *options, status=0, **variables):
    """Returns what `exec` has printed itself."""
    (tmp_path / "backup.sh").write_text(f"echo done; exit {status}")
    places = {
        "AGGREGATOR_SOCKET": str(tmp_path / "ingest.sock"),
        "AGGREGATOR_SPOOL": str(tmp_path / "spool"),
    }
    command = [
        sys.executable,
        "-m",
        "aggregator",
        "exec",
        *options,
        "--",
        "sh",
        str(tmp_path / "backup.sh"),
    ]
    environment = forked.ENVIRONMENT | {"PATH": os.environ["PATH"], **places, **variables}
    done = await trio.to_thread.run_sync(partial(forked.run, command, env=environment, cwd=tmp_path))
    assert (done.returncode, done.stdout) == (status, "done\n"), done.stderr
    return [line for line in done.stderr.splitlines() if line.startswith("aggregator exec:")]


@pytest.mark.parametrize(
    ("sent", "machine"),
    [
        ("", "web1"),
        (os.uname().nodename, "web1"),
        ("3f2a9c41be07", "web1"),
        ("other-host", "other-host"),
    ],
)
def test_runs_on_the_host_and_in_its_containers_have_the_name_of_the_node(sent, machine):
    assert accept_check_in(SentCheckIn("backup", machine=sent), "db", "web1", 0, NOW).machine == machine


@pytest.mark.long
async def test_each_run_checks_in_and_only_a_failed_one_is_an_error(tmp_path):
    async with ingesting(tmp_path) as node:
        found = collect(node)
        assert not await run_job(tmp_path)
        assert not await run_job(tmp_path, "--every", "1", "day", AGGREGATOR_ENVIRONMENT="test")
        assert not node.counts()
        options = (
            "--schedule=0 3 * * *",
            "--grace=5m",
            "--name=db",
            "--service=shop",
            "--environment=live",
        )
        assert not await run_job(tmp_path, *options, status=3, TZ="Asia/Tokyo")
        await node.until(lambda: sum(node.counts().values()) == 1)
    assert [(*each.job, each.result, each.every, each.schedule, each.grace) for each in found] == [
        ("backup.sh", "backup.sh", "test", "ok", "1 day", "", ""),
        ("shop", "db", "live", "failed", "", "0 3 * * *", "5m"),
    ]
    assert (found[1].zone, found[1].at, node.refused()) == ("Asia/Tokyo", NOW, {})


@pytest.mark.parametrize(
    ("options", "words"),
    [
        (["--every", "often"], "write a duration"),
        (["--every="], "--every is empty"),
        (["--schedule"], "--schedule is empty"),
        (["--schedule", "0", "3", "a.txt", "b.txt"], "write five fields"),
        (["--schedule", "1," * 5_000], "use at most 128"),
        (["--every", "1d", "--schedule", "@daily"], "not both"),
        (["--grace", "5m"], "needs --every"),
    ],
)
@pytest.mark.long
async def test_bad_schedule_gets_one_line_and_the_run_still_counts(tmp_path, options, words):
    async with ingesting(tmp_path) as node:
        found = collect(node)
        (line,) = await run_job(tmp_path, *options)
        assert words in line
        assert (node.counts(), node.refused()) == ({}, {})
    assert [each.result for each in found] == ["ok"]


@pytest.mark.long
async def test_spool_keeps_only_the_last_run_of_a_job_with_its_time_and_without_secrets(tmp_path):
    for _ in range(2):
        assert not await run_job(tmp_path, "--every=1m", "--name=dump postgres://ann:hunter2@db/shop")
    (file,) = (tmp_path / "spool").iterdir()
    text = file.read_text()
    assert "hunter2" not in text
    ended = json.loads(text)["check_in"]["time"]
    aside = file.rename(tmp_path / "aside")
    async with ingesting(tmp_path, FakeClock(ended + 3_600), ingest__spool_interval=0.05) as node:
        found = collect(node)
        aside.rename(file)
        await node.until(lambda: bool(found) and not os.listdir(tmp_path / "spool"))
    assert [(each.at, each.every) for each in found] == [(int(ended), "1m")]


@pytest.mark.parametrize(
    ("hosts", "variables", "files"),
    [
        (["web1", "web2", "web1"], {}, 2),
        (["3f2a9c41be07", "0b1c2d3e4f56"], {}, 1),
        (["backup-1-x7k2p", "backup-2-m4q9z"], {"KUBERNETES_SERVICE_HOST": "127.0.0.1"}, 1),
    ],
)
def test_shared_spool_keeps_a_run_of_each_host_but_not_of_each_container(
    tmp_path, monkeypatch, hosts, variables, files
):
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    places = {"AGGREGATOR_SOCKET": tmp_path / "absent.sock", "AGGREGATOR_SPOOL": tmp_path / "spool"}
    for name, value in (places | variables).items():
        monkeypatch.setenv(name, str(value))
    for host in hosts:
        uname = os.uname_result(("Linux", host, "", "", ""))
        monkeypatch.setattr(os, "uname", lambda uname=uname: uname)
        assert not check_in(["backup.sh"], "db", {"every": "1d"}, 0, 1.0)
    assert len(os.listdir(tmp_path / "spool")) == files


@pytest.mark.long
async def test_run_goes_to_the_spool_if_the_node_cannot_store_it(tmp_path):
    async def fail(_):
        raise StoreError(next(iter(Trouble)), tmp_path, "no room")

    async with ingesting(tmp_path) as node:
        node.ingest.batcher.on_check_ins(fail)
        assert not await run_job(tmp_path, "--every=1m")
    assert len(os.listdir(tmp_path / "spool")) == 1


@pytest.mark.long
async def test_run_that_cannot_be_saved_gets_one_line(tmp_path):
    (tmp_path / "spool").touch()
    (line,) = await run_job(tmp_path, "--every=1m")
    assert "set AGGREGATOR_SPOOL" in line


async def test_socket_redacts_names_and_refuses_malformed_check_ins(tmp_path):
    async with ingesting(tmp_path) as node:
        found, talker = collect(node), await node.talk()
        for bad in (7, {}, {"name": " "}, {"name": "x" * 300}, {"name": "a", "time": float("nan")}):
            await talker.send({"check_in": bad})
            assert (await talker.answer())["refused"][0]["reason"].startswith("check-in ")
        await talker.send({"check_in": {"name": "a\x1b password=hunter2", "seconds": float("inf")}})
        assert await talker.answer() == {"checked_in": True}
    assert [("hunter2" in each.name, each.name.isprintable()) for each in found] == [(False, True)]


# Sentry


async def post(http, key, item, kind="check_in"):
    body = "\n".join(map(json.dumps, ({}, {"type": kind}, item)))
    return (await http.post(f"/shop/api/1/envelope/?sentry_key={key}", content=body)).status_code


def run(status, number=1, **more):
    return {"monitor_slug": "nightly", "status": status, "check_in_id": f"{number:032x}", **more}


async def test_monitor_config_becomes_a_schedule(tmp_path):
    crontab = {"schedule": {"type": "crontab", "value": "0 3 * * *"}, "timezone": "Asia/Tokyo"}
    interval = {"schedule": {"type": "interval", "value": 2, "unit": "month"}, "max_runtime": 30}
    async with sdk_port(tmp_path) as (node, http, key):
        found = collect(node)
        for config in (crontab, interval, {"schedule": {"value": "soon"}}):
            assert (
                await post(http, key, run("in_progress", monitor_config=config | {"checkin_margin": 5}))
                == 200
            )
        assert await post(http, key, run("ok", duration=61.2, environment="live")) == 200
        assert await post(http, key, run("fine")) == 400
        assert not node.counts()
    assert [(each.result, each.every or each.schedule, each.zone, each.grace) for each in found] == [
        ("started", "0 3 * * *", "Asia/Tokyo", "5m+run"),
        ("started", "2 month", "", "35m"),
        ("started", "soon", "", "5m+run"),
        ("ok", "", "", ""),
    ]
    assert (found[-1].job, found[-1].seconds) == (("shop", "nightly", "live"), 61)


@pytest.mark.long
@pytest.mark.parametrize("contexts", [{}, TRACE])
async def test_failed_check_in_is_an_error_and_a_resent_one_counts_once(tmp_path, monkeypatch, contexts):
    monkeypatch.setattr(sentry_check_ins, "WAIT", 0.01)
    async with sdk_port(tmp_path) as (node, http, key):
        for number in (1, 1, 2):
            await post(http, key, run("error", number, contexts=contexts))
        await node.until(lambda: node.counted("acknowledged") >= 2)
    assert node.counted("acknowledged") == 2


async def test_exception_stands_for_one_failed_run_of_its_trace(tmp_path, monkeypatch):
    monkeypatch.setattr(sentry_check_ins, "WAIT", 3_600)
    async with sdk_port(tmp_path) as (node, http, key):
        send = partial(post, http, key)
        await send(run("error", 1, contexts=TRACE))
        await send(RAISED, "event")
        await send(RAISED, "event")
        await send(run("error", 2, contexts=TRACE))
        await send(RAISED, "event")  # before the next run
        await send(run("in_progress", 3, contexts=TRACE))
        await send(run("error", 3, contexts=TRACE))
        await node.ingest.failed_runs.flush()
        await node.ingest.batcher.drain()
        assert node.counts() == {"OSError: no tape": 3, FAILED: 1}


@pytest.mark.long
async def test_node_that_stops_counts_the_runs_that_wait_for_an_exception(tmp_path, monkeypatch):
    monkeypatch.setattr(sentry_check_ins, "WAIT", 3_600)
    async with sdk_port(tmp_path) as (node, http, key):
        await post(http, key, run("error", contexts=TRACE))
        assert not node.counted("acknowledged")
    assert node.counted("acknowledged") == 1


@pytest.mark.long
async def test_longest_run_counts_without_a_margin(tmp_path):
    config = {"schedule": {"type": "crontab", "value": "0 * * * *"}, "max_runtime": 50}
    async with sdk_port(tmp_path) as (node, http, key):
        found = collect(node)
        await post(http, key, run("in_progress", monitor_config=config))
    assert found[0].grace == "60m"


@pytest.mark.long
async def test_timer_is_stored_as_cron_and_only_a_new_job_hears_how_it_was_read(tmp_path):
    async with ingesting(tmp_path) as node:
        found = collect(node)
        assert not await run_job(tmp_path, "--schedule", "*-*-* 03:00:00 Asia/Tokyo")
        for schedule, word in (("weekly", "Sunday"), ("0 0 3 * * *", "second")):
            assert word in (await run_job(tmp_path, "--schedule", schedule))[0]
            assert not await run_job(tmp_path, "--schedule", schedule)
    assert (found[0].schedule, found[0].zone, found[1].schedule) == ("0 3 * * *", "Asia/Tokyo", "weekly")

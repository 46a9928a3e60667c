"""A crash that both an SDK and `exec` report counts once, and every other crash counts, too."""

import os
import sys
import time

import pytest
import trio

from aggregator.base.limits import SEVERITIES
from aggregator.base.steps import finish
from node import http_server
from node.identity import UNKNOWN_USER
from node.store import StoreError, Trouble
from tests.fleet.harness import ROOT, environment_in
from tests.integration.ingest.crash_reports import TRACE, crash_event, crash_record
from tests.integration.kit import NOW
from tests.integration.sdk_port import sdk_port

END = NOW - 100.25
EVENT, RECORD = crash_event(END - 1), crash_record(END)
WRAPPED = f"""{TRACE}
The above exception was the direct cause of the following exception:

Traceback (most recent call last):
  File "/srv/server.py", line 11, in <module>
RuntimeError: no total
"""
NODE_WITH_CAUSE = """PayError: declined
    at pay (/srv/server.py:4:1)
    ... 2 lines matching cause stack trace ...
    at start (/srv/server.py:20:1) {
  [cause]: TypeError: no card
      at pay (/srv/server.py:3:1)
      at main (/srv/server.py:9:1)
      at start (/srv/server.py:20:1)
}
"""
BILLING = {"tags": {"service": "billing"}}
CASES = {
    "one crash": (1, EVENT, RECORD),
    "slow exit": (1, crash_event(END - 50), RECORD),
    "captured and raised again": (1, crash_event(END - 1, [4], has_ended=False), RECORD),
    "captured and wrapped": (1, crash_event(END - 1, has_ended=False), crash_record(END, trace=WRAPPED)),
    "subclass with a cause": (
        1,
        crash_event(END - 1, type="Error"),
        crash_record(END, trace=NODE_WITH_CAUSE),
    ),
    "whole seconds": (1, crash_event(int(END)), crash_record(END, seconds=0.5)),
    "no stack trace": (1, EVENT | BILLING, crash_record(END, trace="", service="billing")),
    "no stack trace in another service": (
        2,
        EVENT | BILLING,
        crash_record(END, trace="", service="mill"),
    ),
    "no stack trace after a captured error": (
        2,
        crash_event(END - 1, has_ended=False),
        crash_record(END, trace=""),
    ),
    "killed": (2, EVENT, crash_record(END, status=-9, trace="")),
    "event before the run": (2, crash_event(END - 60.5), RECORD),
    "event after the run": (2, crash_event(END + 0.5), RECORD),
    "captured long before the crash": (2, crash_event(END - 11, has_ended=False), RECORD),
    "other line": (2, crash_event(END - 1, (8, 4)), RECORD),
    "other type": (2, crash_event(END - 1, type="OSError"), RECORD),
    "not from exec": (2, EVENT, RECORD | {"context": {}}),
    "two workers": (2, EVENT, EVENT, RECORD, crash_record(END)),
    "one of two workers has no SDK": (2, EVENT, RECORD, crash_record(END)),
    "one of two workers has no exec": (2, EVENT, EVENT, RECORD),
    "records out of order": (2, crash_event(END - 5), EVENT, RECORD, crash_record(END - 4)),
}


async def send_all(port, *reports):
    node, http, key = port
    for each in reports:
        if "exception" in each:
            await http.post(f"/api/1/store/?sentry_key={key}", json=each)
        else:
            talker = await node.talk()
            await talker.send(each)
            await talker.answer()
    return node.counts()


@pytest.mark.parametrize("order", [1, -1])
async def test_each_crash_counts_once_in_either_order(tmp_path, order):
    found = {}
    async with sdk_port(tmp_path) as port:
        for name, (_, *reports) in CASES.items():
            port[0].ingest.batcher.crashes.forget(0)
            before = sum(port[0].counts().values())
            found[name] = sum((await send_all(port, *reports[::order])).values()) - before
    assert found == {name: case[0] for name, case in CASES.items()}


async def test_error_has_the_name_from_the_sdk_and_the_higher_severity(tmp_path):
    async with sdk_port(tmp_path) as port:
        counts = await send_all(port, EVENT, RECORD | {"severity": "critical"})
        ledger = port[0].counting.ledger
        assert counts == {"KeyError: 'net' in shop.total": 1}
        assert finish(ledger.total(list(ledger.signatures()))).severity == SEVERITIES.index("critical")


@pytest.mark.parametrize(
    ("user", "service", "count"),
    [(os.getuid() + 1, "billing", 2), (UNKNOWN_USER, "billing", 1), (UNKNOWN_USER, "mill", 2)],
)
async def test_event_of_another_account_hides_no_crash(tmp_path, monkeypatch, user, service, count):
    monkeypatch.setattr(http_server, "user_of_tcp", lambda _: user)
    async with sdk_port(tmp_path) as port:
        counts = await send_all(port, EVENT | BILLING, RECORD | {"service": service})
        assert sum(counts.values()) == count


async def test_event_without_account_and_service_needs_the_same_lines(tmp_path, monkeypatch):
    monkeypatch.setattr(http_server, "user_of_tcp", lambda _: UNKNOWN_USER)
    async with sdk_port(tmp_path) as port:
        await send_all(port, EVENT)
        for trace in ("", TRACE):
            counts = await send_all(port, crash_record(END, trace=trace, service="mill"))
            assert sum(counts.values()) == 2


@pytest.mark.parametrize(
    ("before", "refused", "after"),
    [([], EVENT, RECORD), ([], RECORD, RECORD), ([EVENT], RECORD, RECORD)],
)
async def test_crash_counts_once_after_a_failed_commit(tmp_path, before, refused, after):
    async with sdk_port(tmp_path) as port:
        await send_all(port, *before)
        port[0].gate.trouble = StoreError(Trouble.FULL, tmp_path)
        await send_all(port, refused)
        port[0].gate.trouble = None
        assert sum((await send_all(port, after)).values()) == 1


@pytest.mark.long
async def test_real_sdk_under_exec_counts_once(tmp_path):
    program = "import sentry_sdk\nsentry_sdk.init(shutdown_timeout=60)\nsorted([1], key=lambda each: each.net)\n"
    (tmp_path / "server.py").write_text(program)
    async with sdk_port(tmp_path) as (node, http, key):
        node.clock.time = time.time() + 600
        variables = {
            "AGGREGATOR_SOCKET": str(node.places.ingest),
            "SENTRY_DSN": f"http://{key}@127.0.0.1:{http.base_url.port}/1",
        }
        command = [
            sys.executable,
            "-m",
            "aggregator",
            "exec",
            "--",
            sys.executable,
            tmp_path / "server.py",
        ]
        await trio.run_process(command, env=environment_in(tmp_path) | variables, cwd=ROOT, check=False)
        await node.until(lambda: node.counted("acknowledged") == 2)
        assert list(node.counts().values()) == [1]

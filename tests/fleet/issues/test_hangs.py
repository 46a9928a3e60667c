"""Real programs hang beside a real node. Each hang gets one issue, joins no outage, and gets a fix only on request."""

import os
import re
import signal
import subprocess
import sys
from contextlib import contextmanager

import httpx
import pytest

from tests.docs.commands import ROOT, blocks
from tests.fleet.filing_node import BY_HAND, EAGER
from tests.fleet.shop import eventually
from tests.integration.programs import environment
from tests.web.stage import web_process

pytestmark = pytest.mark.long

GUIDE = ROOT / "docs/guide/machines.md"
LOADER = """\
import threading

cache_lock = threading.Lock()


def download():
    threading.Event().wait()


def next_batch():
    with cache_lock:
        return []


cache_lock.acquire()
threading.Thread(target=download, name="prefetch").start()
loader = iter(next_batch, None)
"""
CELERY = """
import os, socket, celery, aggregator
aggregator.install("billing")
app = celery.Celery("billing", broker="memory://")

@app.task(name="charge")
@aggregator.expect_progress(1)
def charge():
    near, far = socket.socketpair()
    near.recv(1)

charge.delay()
app.worker_main(["worker", "--pool=prefork", "--concurrency=1"])
"""
SIX_CALLERS = """
import queue, threading, aggregator
aggregator.install("shop")
def take():
    with aggregator.expect_progress(0.5):
        queue.Queue().get()
""" + "".join(f"def {name}(): take()\nthreading.Thread(target={name}).start()\n" for name in "abcdef")


@contextmanager
def running(folder, node, name, code):
    (folder / name).write_text(code)
    variables = environment(folder, AGGREGATOR_SOCKET=str(node.socket))
    with subprocess.Popen(
        [sys.executable, name], cwd=folder, env=variables, start_new_session=True
    ) as process:
        try:
            yield
            assert process.poll() is None, "the program is never interrupted"
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def test_the_example_of_the_guide_gets_its_issue_and_a_fix_only_on_request(shop, start, tmp_path):
    def read_reason():
        return "".join(row["why"] for row in node.cli("pulls", "list"))

    shop.hub.steer("/commits", {"repository": shop.name, "files": {"loader.py": LOADER}})
    node = start({"pulls.repositories": [shop.name]}, program=EAGER)
    (tmp_path / "loader.py").write_text(LOADER)
    example = blocks("python", GUIDE)[0].replace('"5m"', '"1s"')
    with running(
        tmp_path, node, "train.py", f"import aggregator\nfrom loader import loader\n\n{example}"
    ):
        (issue,) = eventually(shop.open_issues, "the issue", shown=node.story)
    title, *quoted = re.findall(
        r"(?m)^> ([^…\n]+)$", GUIDE.read_text().replace("/srv/trainer", str(tmp_path))
    )
    assert title == f"**{issue['title']}**"
    assert [line for line in quoted if line not in issue["body"]] == []
    assert "The program made no progress for 1s, and was left running.\n" in issue["body"]
    assert "prefetch:\n  loader.py" in issue["body"]
    node.wait_state("Hang", "filed")
    shown = node.run_cli("show", "1").stdout
    assert "no progress\n\nOther threads" in shown
    with web_process(node) as site, httpx.Client(follow_redirects=True) as browser:
        address = browser.get(site["address"]).url.join(f"/errors/{node.error('Hang')['signature']}")
        page = browser.get(address).text
    assert "<h3>Other threads and tasks</h3><pre>prefetch:" in page
    assert "other_stacks" not in issue["body"] + shown + page

    assert "the cause of a hang" in eventually(read_reason, "the reason", shown=node.story)
    shop.act("comment", 1, body="/fix", login="writer", permission="push")
    eventually(lambda: "names no coding agent" in read_reason(), "an attempt", shown=read_reason)


def test_a_hang_in_a_celery_worker_names_its_task(shop, start, tmp_path):
    node = start({})
    with running(tmp_path, node, "tasks.py", CELERY):
        (issue,) = eventually(shop.open_issues, "the issue", shown=node.story)
    assert issue["title"] == "Hang: no progress in tasks.charge"
    assert "task: charge (" in issue["body"]


def test_hangs_in_one_library_function_form_no_outage(start, tmp_path):
    node = start(BY_HAND)
    with running(tmp_path, node, "shop.py", SIX_CALLERS):
        eventually(lambda: len(node.errors()) == 6, "six hangs", shown=node.story)
    node.bundles()
    assert [row["outage"] for row in node.errors()] == [""] * 6

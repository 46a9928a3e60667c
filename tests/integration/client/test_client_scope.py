"""`with aggregator.scope(…)` gives any job its own log lines and tags."""

import textwrap

import pytest

from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import run

START = """
import asyncio, json, logging, pickle, aggregator
from concurrent.futures import ThreadPoolExecutor
from aggregator import report, scope
log = logging.warning
aggregator.install()
log("start")
"""


@pytest.fixture
def play(tmp_path):
    def play(code):
        with FakeNode(tmp_path / "ingest.sock") as node:
            done = run(tmp_path, START + textwrap.dedent(code))
        assert done.returncode == 0, done.stderr
        return {
            each["message"]: (
                [line.rpartition(": ")[2] for line in each.get("logs", ())],
                each["context"].get("tags"),
            )
            for each in node.records
        }

    return play


def test_error_keeps_its_scope_if_it_is_logged_further_out(play):
    found = play("""
        for order in (16, 17):
            try:
                with scope(shop="north", password="hunter2"), scope(order=order):
                    log(order)
                    assert order == 16, "torn"
            except AssertionError as error:
                logging.exception("failed")
                assert b"north" not in pickle.dumps(error) + json.dumps(vars(error)).encode()
        report("outside")
    """)
    assert "hunter2" not in found["torn"][1].pop("password")
    assert found == {
        "torn": (["17", "failed"], {"shop": "north", "order": "17"}),
        "outside": (["start"], None),
    }


@pytest.mark.long
def test_concurrent_scopes_stay_apart_and_cover_their_tasks_and_pools(play):
    found = play("""
        @scope(job="any")
        async def work(name):
            async with scope(job=name):
                log(name)
                await asyncio.create_task(asyncio.to_thread(log, name * 2))
                ThreadPoolExecutor().submit(report, name).result()
        async def main():
            await asyncio.gather(work("a"), work("b"))
        asyncio.run(main())
    """)
    assert found == {"a": (["a", "aa"], {"job": "a"}), "b": (["b", "bb"], {"job": "b"})}


@pytest.mark.long
def test_innermost_of_a_scope_and_a_known_job_has_the_lines(play):
    found = play("""
        __name__ = "huey.api"
        def _execute(name):
            log(name)
            with scope(step=name):
                log("step")
                report(f"step {name}")
            report(name)
        with scope():
            _execute("a")
            _execute("b")
    """)
    assert (found["b"], found["step b"]) == ((["b"], None), (["step"], {"step": "b"}))

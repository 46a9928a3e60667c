"""Real programs hang within `expect_progress`, and each hang is one error that names its place."""

import signal
import subprocess
import textwrap
from datetime import timedelta

import msgspec
import pytest

from aggregator.base.steps import finish
from aggregator.client.hang import read_limit
from aggregator.pulls.fixers.engine import describe
from aggregator.records.record import ErrorRecord
from aggregator.records.traceback_text import trace
from aggregator.signature import sign
from aggregator.signature.cause import find_cause
from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import run, start
from tests.integration.programs import SECONDS

# `outlast` waits until a new block with the given limit is reported. By then, an earlier block would have been, too.
HEAD = """
import asyncio, logging, os, queue, socket, sys, threading, time, aggregator
from aggregator import expect_progress
aggregator.install("trainer"{options})

def wait_for_hangs(count):
    while aggregator.statistics()["captured"] < count:
        time.sleep(0.02)

def spawn(target, *args, name=None):
    threading.Thread(target=target, args=args, name=name, daemon=True).start()

def outlast(limit):
    with expect_progress(limit):
        wait_for_hangs(aggregator.statistics()["captured"] + 1)
"""
OUTLASTED = "no progress in program.wait_for_hangs"


@pytest.fixture
def node(tmp_path):
    with FakeNode(tmp_path / "ingest.sock") as node:
        yield node


@pytest.fixture
def play(tmp_path, node):
    def play(code, options="", **variables):
        done = run(tmp_path, HEAD.format(options=options) + textwrap.dedent(code), **variables)
        assert done.returncode == 0, done.stderr
        return [msgspec.convert(each, ErrorRecord) for each in node.records]

    return play


def list_titles(records):
    return sorted(sign(each).title.removeprefix("Hang: ") for each in records for _ in range(each.count))


@pytest.mark.parametrize(
    "given", ["5m", " 5 Minutes\r\n", '"5m"', "300", 300, 300.0, timedelta(minutes=5)]
)
def test_a_limit_is_a_duration_seconds_or_a_timedelta(given):
    assert read_limit(given) == 300


@pytest.mark.parametrize("given", ["soon", "", "0s", 0, -1, float("nan"), None, True, [], 10**400])
def test_other_limits_are_invalid(given):
    assert read_limit(given) is None


def test_a_deadlock_is_a_critical_error_that_shows_who_holds_the_lock(play):
    (hang,) = play("""
        lock, is_held = threading.Lock(), threading.Event()
        def refill():
            with lock:
                is_held.set()
                queue.Queue().get()
        def next_batch():
            with lock:
                pass
        def train():
            with expect_progress("500ms"):
                next_batch()
        spawn(refill, name="prefetch")
        is_held.wait()
        spawn(train, name="training")
        wait_for_hangs(1)
        assert len(threading.enumerate()) == 3
    """)
    assert (sign(hang).title, hang.severity) == ("Hang: no progress in program.next_batch", "critical")
    assert (hang.context["thread"], hang.context["limit"]) == ("training", "0.5s")
    assert "in refill\n  queue.py" in trace(hang).partition("\nprefetch:\n")[2]
    assert "in refill" in describe(hang, ("pytest",)), "the coding agent sees the other threads"
    assert finish(find_cause(hang)).hash == "", "a hang joins no outage"


@pytest.mark.long
def test_threads_are_named_after_their_function_and_its_library_call_but_not_their_limit(play):
    hangs = play("""
        import json
        ends, barrier = socket.socketpair(), threading.Barrier(9)
        def read_reply():
            ends[0].recv(1)
        def parse():
            json.loads("[1]")
        def spin():
            while True:
                parse()
                json.dumps({})
        def step(rank):
            if rank == 0:
                queue.Queue().get()
            barrier.wait()
        def work(limit, job, *args):
            with expect_progress(limit):
                job(*args)
        spawn(work, 0.5, read_reply)
        for rank in range(4):
            spawn(work, 0.5 + rank / 10, step, rank)
        spawn(work, 0.5, spin)
        spawn(work, 0.9, spin)
        wait_for_hangs(7)
    """)
    assert list_titles(hangs) == [
        *["Barrier.wait makes no progress in program.step"] * 3,
        "Queue.get makes no progress in program.step",
        "no progress in program.read_reply",
        *["no progress in program.spin"] * 2,
    ]
    assert len({sign(each).name for each in hangs}) == 4


@pytest.mark.long
def test_the_decorator_of_a_library_function_does_not_name_the_hang(play, tmp_path):
    (tmp_path / "site-packages").mkdir()
    (tmp_path / "site-packages/collective.py").write_text(
        "import time\ndef logged(call):\n def wrapper(): call()\n return wrapper\n"
        "@logged\ndef barrier(): time.sleep(999)\n"
    )
    hangs = play("""
        sys.path.append(os.path.dirname(__file__) + "/site-packages")
        import collective
        @expect_progress(0.5)
        def step():
            collective.barrier()
        spawn(step)
        wait_for_hangs(1)
    """)
    assert list_titles(hangs) == ["collective.barrier makes no progress in program.step"]


WAYS_TO_AWAIT = {
    "asyncio": [
        "await fetch()",
        "async for _ in stream(): pass",
        "await asyncio.create_task(fetch())",
        "await asyncio.wait_for(fetch(), 999)",
        "await asyncio.gather(fetch(), asyncio.sleep(0), *(fetch() for _ in range(200)))",
        "await asyncio.wait([asyncio.create_task(fetch())])",
        "async with asyncio.TaskGroup() as group: group.create_task(fetch())",
        "async with anyio.create_task_group() as group: group.start_soon(fetch)",
    ],
    "trio": [
        "await fetch()",
        "async for _ in stream(): pass",
        "async with trio.open_nursery() as nursery: nursery.start_soon(fetch)",
        "async with anyio.create_task_group() as group: group.start_soon(fetch)",
    ],
}
TASKS = """
import anyio, {0}
library = {0}
async def fetch():
    await library.Event().wait()
async def stream():
    yield await fetch()
async def together(*jobs):
    async with anyio.create_task_group() as group:
        for job in jobs:
            group.start_soon(job)
def run(*jobs):
    anyio.run(together, *jobs, backend="{0}")
run()
"""


@pytest.mark.long
@pytest.mark.parametrize("library", WAYS_TO_AWAIT)
def test_the_awaits_of_a_task_are_followed_into_other_tasks(play, library):
    ways = WAYS_TO_AWAIT[library]
    jobs = "".join(f"@jobs.append\n@expect_progress(1)\nasync def job():\n    {way}\n" for way in ways)
    ending = f"spawn(run, *jobs)\nspawn(expect_progress(1)(run), fetch)\nwait_for_hangs({len(ways) + 1})"
    hangs = play(f"{TASKS.format(library)}jobs = []\n{jobs}{ending}")
    assert list_titles(hangs) == ["Event.wait makes no progress in program.fetch"] * (len(ways) + 1)


@pytest.mark.long
@pytest.mark.parametrize("library", WAYS_TO_AWAIT)
def test_a_busy_task_a_blocked_event_loop_and_a_mixed_group_are_told_apart(play, library):
    code = """
        async def poll():
            async with expect_progress(1):
                while True:
                    await library.sleep(0)
        async def block_the_loop():
            await library.sleep(0.01)
            time.sleep(999)
        async def consume():
            await library.sleep(999)
        spawn(run, poll)
        spawn(run, expect_progress(1)(fetch), block_the_loop)
        spawn(expect_progress(1)(run), fetch, consume)
        wait_for_hangs(3)
    """
    hangs = {sign(each).where: each for each in play(TASKS.format(library) + textwrap.dedent(code))}
    assert sorted(hangs) == ["program.block_the_loop", "program.poll", "program.together"]
    assert hangs["program.poll"].message == "no progress"
    assert all(f"in {name}\n" in trace(hangs["program.together"]) for name in ("fetch", "consume"))


@pytest.mark.long
def test_a_hang_is_reported_with_the_frames_that_can_be_read(play):
    """`Request` has the form of aiohttp's requests. The other two classes hide their coroutine."""
    hangs = play("""
        from collections.abc import Coroutine
        class Request(Coroutine):
            __slots__ = ("inner",)
            throw = __await__ = None
            def __init__(self, inner): self.inner = inner
            def send(self, value): return self.inner.send(value)
        class Opaque(Request):
            def __init__(self, inner): self.send = inner.send
        class Broken(Opaque):
            cr_frame = property(lambda self: 1 / 0)
        async def fetch():
            await asyncio.Event().wait()
        @expect_progress(0.5)
        async def crawl(kind):
            await asyncio.gather(kind(fetch()), kind(fetch()))
        async def main():
            owners = [kind(expect_progress(0.5)(fetch)()) for kind in (Request, Opaque, Broken)]
            await asyncio.gather(*owners, crawl(Request), crawl(Opaque), crawl(Broken))
        def serve():
            asyncio.run(main())
        spawn(serve)
        wait_for_hangs(6)
    """)
    assert list_titles(hangs) == [
        *["Event.wait makes no progress in program.fetch"] * 2,
        *["asyncio.run makes no progress in program.serve"] * 2,
        *["no progress in program.crawl"] * 2,
    ]


@pytest.mark.long
def test_a_block_around_run_forever_lists_the_tasks_of_its_own_loop(play):
    (hang,) = play("""
        async def render():
            await asyncio.sleep(999)
        async def elsewhere():
            await asyncio.sleep(999)
        def serve():
            loop = asyncio.new_event_loop()
            tasks = [loop.create_task(render()) for _ in range(3)]
            with expect_progress(0.5):
                loop.run_forever()
        spawn(asyncio.run, elsewhere())
        spawn(serve)
        wait_for_hangs(1)
    """)
    assert list_titles([hang]) == ["BaseEventLoop.run_forever makes no progress in program.serve"]
    assert "in render\n" in trace(hang).partition("\ntask and 2 more:\n")[2]
    assert "in elsewhere" not in trace(hang)


@pytest.mark.long
def test_ending_a_watched_task_takes_no_more_steps_among_many_tasks(play):
    play("""
        from aggregator.client.watchdog import WATCHDOG
        @expect_progress("1h")
        async def fetch(depth):
            await (fetch(depth - 1) if depth else asyncio.sleep(0))
        async def count_steps(count):
            tasks, steps = asyncio.gather(*(fetch(1) for _ in range(count))), []
            def note(frame, event, _):
                steps.append(event)
                return note
            sys.settrace(note)
            await tasks
            sys.settrace(None)
            return len(steps) / count
        assert asyncio.run(count_steps(300)) < 1.2 * asyncio.run(count_steps(10))
        assert not WATCHDOG._blocks
    """)


@pytest.mark.long
def test_a_stall_is_reported_once_and_progress_starts_the_limit_anew(play):
    hangs = play("""
        def stall(count):
            wait_for_hangs(count)
            time.sleep(1.5)
        with expect_progress(0.5) as progress:
            for step in range(30):
                time.sleep(0.05)
                progress(step, loss=0.1)
            assert aggregator.statistics()["captured"] == 0
            stall(1)
            assert aggregator.statistics()["captured"] == 1
            progress()
            wait_for_hangs(2)
    """)
    assert list_titles(hangs) == [OUTLASTED] * 2


@pytest.mark.long
def test_an_inner_block_pauses_only_the_outer_blocks_of_its_own_thread_or_task(play):
    hangs = play("""
        @expect_progress("1h")
        async def checkpoint():
            await asyncio.sleep(999)
        @expect_progress(0.5)
        async def train():
            await asyncio.create_task(checkpoint())
        spawn(expect_progress(0.5)(asyncio.run), train())
        with expect_progress(0.6):
            outlast(1.5)
            wait_for_hangs(2)
    """)
    assert [each.context["limit"] for each in hangs] == ["1.5s", "0.6s"]


@pytest.mark.long
def test_blocks_that_have_ended_or_lost_their_thread_are_silent(play):
    hangs = play("""
        def batches():
            with expect_progress(0.5):
                yield
        def fail():
            try:
                with expect_progress(0.5):
                    raise KeyError
            except KeyError:
                time.sleep(999)
        abandoned = batches()
        spawn(next, abandoned)
        spawn(fail)
        outlast(1.5)
    """)
    assert list_titles(hangs) == [OUTLASTED]


@pytest.mark.long
def test_a_forked_child_forgets_the_blocks_of_its_parent_and_watches_its_own(play):
    hangs = play("""
        with expect_progress(0.5):
            if os.fork() == 0:
                spawn(outlast, 1.5)
                wait_for_hangs(1)
                os._exit(0)
        os.wait()
    """)
    assert [each.context["limit"] for each in hangs] == ["1.5s"]


@pytest.mark.long
@pytest.mark.parametrize("pause", ["os.kill(os.getpid(), signal.SIGSTOP)", "breakpoint()"])
def test_a_suspended_process_and_a_debugger_are_no_hang(tmp_path, node, pause):
    code = f"""
        import pdb, signal
        with expect_progress(2):
            print("ready", flush=True)
            {pause}
            time.sleep(0.7)
        outlast(0.1)
    """
    with start(tmp_path, HEAD.format(options="") + textwrap.dedent(code)) as process:
        assert process.stdout.readline() == "ready\n"
        with pytest.raises(subprocess.TimeoutExpired):
            process.wait(3.5)
        process.send_signal(signal.SIGCONT)
        process.communicate("continue\n", timeout=SECONDS)
    assert [each["context"]["limit"] for each in node.records] == ["0.1s"]


@pytest.mark.long
def test_a_hang_has_the_log_and_the_tags_of_its_own_job(play):
    hangs = play("""
        def inside():
            with expect_progress(0.5), aggregator.scope(job="inside"):
                logging.warning("inside")
                time.sleep(999)
        def outside():
            with aggregator.scope(job="outside"), expect_progress(0.5):
                logging.warning("outside")
                time.sleep(999)
        logging.warning("start")
        spawn(inside)
        spawn(outside)
        wait_for_hangs(2)
    """)
    found = {each.context["tags"]["job"]: [line.split()[-1] for line in each.logs] for each in hangs}
    assert found == {"inside": ["inside"], "outside": ["outside"]}


@pytest.mark.long
def test_a_report_neither_shows_nor_keeps_the_objects_of_the_program(play):
    code = """
        import gc, weakref
        gc.disable()
        class Tensor:
            def __repr__(self):
                time.sleep(999)
        def step():
            tensor = Tensor()
            wait_for_hangs(1)
            return weakref.ref(tensor)
        with expect_progress(0.1):
            find_tensor = step()
            while find_tensor():
                time.sleep(0.02)
    """
    assert list_titles(play(code, ", with_variables=True")) == [OUTLASTED]


@pytest.mark.long
def test_no_frame_leaves_a_program_that_has_turned_stack_traces_off(play):
    (hang,) = play("spawn(queue.Queue().get); outlast(0.1)", ", stack_trace=False")
    assert (sign(hang).title, ".py" in trace(hang)) == ("Hang: no progress", False)


@pytest.mark.long
@pytest.mark.parametrize(("limit", "disabled", "warnings"), [("soon", "", 1), ("1s", "1", 0)])
def test_an_invalid_limit_or_a_disabled_library_starts_no_thread(tmp_path, limit, disabled, warnings):
    code = f"""
        import os, aggregator
        aggregator.install()
        for _ in range(3):
            with aggregator.expect_progress({limit!r}) as progress:
                progress()
                assert len(os.listdir("/proc/self/task")) == 1
    """
    done = run(tmp_path, code, AGGREGATOR_DISABLED=disabled)
    assert (done.returncode, len(done.stderr.splitlines())) == (0, warnings)
    assert done.stderr.count("program.py:5 is ignored: expected a duration") == warnings


@pytest.mark.long
def test_a_decorator_without_a_limit_warns_and_still_runs_its_function(tmp_path):
    done = run(
        tmp_path,
        HEAD.format(options="") + "@expect_progress\ndef double(n): return 2 * n\nprint(double(4))",
    )
    assert (done.stdout, "is ignored: expected a duration" in done.stderr) == ("8\n", True)

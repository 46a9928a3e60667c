"""Real workers of Celery and RQ lose the processes of their tasks, or get tasks that they do not know."""

import re
from collections import Counter

import pytest

from tests.integration.client.reports import report
from tests.unit.output.named import sign_fields

WORKER = """
import os, pathlib, time, celery
os.chdir(pathlib.Path(__file__).parent)
os.mkdir("queue")
app = celery.Celery("mill", broker="filesystem://")
app.conf.broker_transport_options = {"data_folder_in": "queue", "data_folder_out": "queue", "polling_interval": 0.05}
app.conf.update(worker_lost_wait=0.0001, worker_prefetch_multiplier=10)

@app.task
def grind(sack):
    os.kill(os.getpid(), 9)

@app.task(acks_late=True, reject_on_worker_lost=True)
def sift(sack):
    if not os.path.exists("tried"):
        open("tried", "w").close()
        os.kill(os.getpid(), 9)

@app.task(time_limit=0.2)
def soak(sack):
    time.sleep(600)

failed = set()

@celery.signals.task_failure.connect
def stop_after_all(task_id, **_):
    failed.add(task_id)
    if len(failed) == 3:
        os.kill(os.getpid(), 15)

if os.environ["QUIET"]:
    celery.signals.setup_logging.connect(lambda **_: logging.disable(), weak=False)
for name in ("mill.bake", "mill.bake", "mill.knead"):
    app.send_task(name, ["Marta Quill"])
    time.sleep(0.002)
for task in (sift, grind, grind, soak):
    task.delay(sack=70413)
    time.sleep(0.002)  # The broker sorts its files by their millisecond.
app.worker_main(["worker", "-c1", "--without-mingle", "--without-gossip"])
"""


@pytest.mark.long
@pytest.mark.parametrize("quiet", ["", "yes"])
def test_each_killed_or_unknown_celery_task_is_one_error_that_names_the_task(tmp_path, quiet):
    counts = Counter()
    for record in report(tmp_path, WORKER, QUIET=quiet):
        counts[sign_fields(**record).title] += record["count"]
        assert "Quill" not in str(record)
        assert record["type"] == "NotRegistered" or record["log_fields"] == {"kwargs.sack": "70413"}
    assert counts == {
        "NotRegistered: the worker does not know the task mill.bake": 2,
        "NotRegistered: the worker does not know the task mill.knead": 1,
        "WorkerLostError: mill.grind ended with signal 9 (SIGKILL)": 2,
        "WorkerLostError: mill.sift ended with signal 9 (SIGKILL)": 1,
        "TimeLimitExceeded: mill.soak was killed at its time limit": 1,
    }


@pytest.mark.long
def test_death_of_a_process_without_a_task_is_still_an_error(tmp_path):
    code = """
        import celery.worker.request
        log.error("Process %r pid:%r exited with %r", "ForkPoolWorker-1", 81, "signal 9 (SIGKILL)")
    """
    assert len(report(tmp_path, code)) == 1


@pytest.mark.long
def test_each_killed_rq_job_is_one_error_that_names_its_function(tmp_path):
    (tmp_path / "mill.py").write_text(
        "import os\ndef grind(number): os.kill(os.getpid(), number)\nsift = grind"
    )
    code = """
        import fakeredis, rq
        queue = rq.Queue(connection=fakeredis.FakeStrictRedis())
        queue.enqueue("mill.grind", 9)
        queue.enqueue("mill.grind", 9, description="Grind for Marta Quill")
        queue.enqueue("mill.sift", 9)
        queue.enqueue("mill.sift", 0)
        queue.enqueue("os._exit", 3)
        rq.Worker([queue], connection=queue.connection).work(burst=True)
    """
    counts = Counter()
    for record in report(tmp_path, code):
        counts[sign_fields(**record).title] += record["count"]
    assert counts == {
        "WorkerLostError: mill.grind ended with signal 9 (SIGKILL)": 2,
        "WorkerLostError: mill.sift ended with signal 9 (SIGKILL)": 1,
        "WorkerLostError: os._exit ended with exit code 3": 1,
    }


@pytest.mark.long
def test_each_rq_job_that_reaches_its_time_limit_is_one_error(tmp_path):
    """The jobs set off their own timers, so that the test need not wait."""
    (tmp_path / "mill.py").write_text(
        "import asyncio, signal\n"
        "def weigh(): signal.raise_signal(signal.SIGALRM)\n"
        "def grind(is_early): signal.raise_signal(signal.SIGALRM) if is_early else weigh()\n"
        "async def sift(is_waiting):\n"
        "    is_waiting or weigh()\n"
        "    signal.setitimer(signal.ITIMER_REAL, 0.3)\n"
        "    await asyncio.sleep(1000)\n"
        "async def pack(): await sift(True)\n"
    )
    code = """
        import fakeredis, rq
        queue = rq.Queue(connection=fakeredis.FakeStrictRedis())
        for each in (True, False):
            queue.enqueue("mill.grind", each)
            queue.enqueue("mill.sift", each)
        queue.enqueue("mill.pack")
        rq.Worker([queue], connection=queue.connection).work(burst=True)
    """
    counts = Counter()
    for record in report(tmp_path, code):
        signed = sign_fields(**record)
        counts[signed.name, re.search(r"mill\.\w+", signed.title)[0]] += record["count"]
    assert sorted((job, count) for (_, job), count in counts.items()) == [
        ("mill.grind", 2),
        ("mill.pack", 1),
        ("mill.sift", 2),
    ]


@pytest.mark.long
def test_celery_tasks_that_share_a_function_have_their_own_time_limits(tmp_path):
    code = """
        import celery
        app = celery.Celery("mill")
        def work():
            try: raise celery.exceptions.SoftTimeLimitExceeded()
            except Exception: log.exception("the work has failed")
        class Base(app.Task):
            def run(self): raise celery.exceptions.SoftTimeLimitExceeded()
        @app.task(name="mill.grind")
        def grind(): work()
        @app.task(name="mill.sift")
        def sift(): work()
        @app.task(name="mill.nightly")
        def weigh(): raise celery.exceptions.SoftTimeLimitExceeded()
        inherited = [app.register_task(type(name, (Base,), {"name": f"mill.{name}"})()) for name in ("pack", "ship")]
        for task in (grind, sift, weigh, *inherited):
            task.apply()
    """
    records = report(tmp_path, code)
    assert len({sign_fields(**each).name for each in records}) == len(records) == 5
    tasks = [re.search(r"mill\.(\w+) reached", sign_fields(**each).title) for each in records]
    assert [each[1] for each in tasks] == ["grind", "sift", "nightly", "pack", "ship"]
    # The stack trace names this task, so an upgrade can link its error.
    assert not records[2].get("fingerprint")

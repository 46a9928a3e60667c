"""When vLLM's engine dies, the cause counts once. The logs imitate three generations of the engine."""

import pytest

from aggregator.output.failure import read_failure
from aggregator.output.raised import CAUSE
from tests.unit.output.named import count_titles, sign_crash

CORE, SERVER = "(EngineCore pid=81) ", "(APIServer pid=1) "
BUG = "RuntimeError: CUDA error: misaligned address\nSearch for it in the manual.\nFor debugging set a variable\n"
DEAD = "vllm.v1.engine.exceptions.EngineDeadError: EngineCore encountered an issue."
RELAYED = "RuntimeError: Worker failed with error 'CUDA error', please check the stack trace above"
OLD_DEAD = "vllm.engine.async_llm_engine.AsyncEngineDeadError: Background loop has errored already."


def trace(last, *functions):
    frames = [
        f'  File "/srv/venv/lib/python3.12/site-packages/vllm/run.py", line 4, in {each}'
        for each in functions
    ]
    return ["Traceback (most recent call last):", *frames, *last.split("\n")]


def logged(process, place, message, lines=()):
    return [f"{process}ERROR 03-03 10:00:00 {place}] {line}" for line in (message, *lines)]


REQUESTS = [
    *logged(SERVER, "[async_llm.py:5", "AsyncLLM output_handler failed.", trace(DEAD, "output_handler")),
    *[SERVER + 'INFO:     10.0.0.7:80 - "POST /v1/completions HTTP/1.1" 500'] * 50,
    *logged(SERVER, "[serving.py:9", "Error in stream generator.", trace(DEAD, "stream", "get")) * 2,
]


def engine_fails(last):
    stack = trace(last, "run_engine_core", "forward")
    return [
        *logged(CORE, "[dump_input.py:7", "Dumping input data", ["SchedulerOutput(tokens=13)"]),
        *logged(CORE, "[core.py:9", "EngineCore encountered a fatal error.", stack),
        *REQUESTS,
        *(CORE + line for line in ("Process EngineCore:", *stack)),
    ]


def worker_fails(process):
    return logged(
        process,
        "[multiproc_executor.py:5",
        "WorkerProc hit an exception.",
        trace(BUG, "worker_busy_loop", "forward"),
    )


LOOP = trace(BUG, "run_engine_loop", "forward")
ASGI = "ERROR:    Exception in ASGI application"
LOGS = {
    "one GPU": engine_fails(BUG),
    "no prefixes": [line.removeprefix(CORE).removeprefix(SERVER) for line in engine_fails(BUG)],
    "two GPUs": [
        *worker_fails("(Worker_TP0 pid=90) "),
        *worker_fails("(VllmWorker rank=1 pid=91) "),
        *engine_fails(RELAYED),
    ],
    "message queue": [
        "CRITICAL 03-03 10:00:00 launcher.py:99] MQLLMEngine is already dead, terminating server process",
        *logged("", "engine.py:135", "RuntimeError('CUDA error')", LOOP),
        *[
            ASGI,
            *trace(
                "vllm.engine.multiprocessing.MQEngineDeadError: Engine loop is not running.", "stream"
            ),
        ]
        * 2,
    ],
    "background loop": [
        *logged("", "async_llm_engine.py:52", "Engine background task failed", LOOP),
        *[ASGI, *trace(BUG, "stream", "run_engine_loop", "forward")] * 2,
        *[ASGI, *LOOP, "", CAUSE, "", *trace(OLD_DEAD, "generate")] * 2,
    ],
}


@pytest.mark.parametrize("kind", LOGS)
def test_cause_of_a_dead_engine_counts_once(kind):
    ((title, count),) = count_titles(LOGS[kind] * 2).items()
    assert title.startswith("RuntimeError: CUDA error: misaligned address")
    assert count == 2
    earlier = logged(SERVER, "[chat.py:2", "Bad prompt", trace("ValueError: too long", "check"))
    assert sign_crash(earlier + LOGS[kind]).title.startswith("RuntimeError: CUDA error: misaligned")
    assert len(count_titles(LOGS[kind] + earlier)) == 2


def test_requests_to_a_dead_engine_are_one_error():
    assert count_titles(REQUESTS) == {"EngineDeadError: vLLM's engine has died": 3}


def test_killed_worker_explains_a_dead_engine():
    died = logged(CORE, "[multiproc_executor.py:1", "Worker proc VllmWorker-1 died unexpectedly")
    (title,) = count_titles(died + engine_fails("RuntimeError: cancelled"))
    assert "Worker proc" in title
    failure = read_failure(died + engine_fails("RuntimeError: cancelled"))
    assert (failure.reason, failure.trace) == ("Worker proc VllmWorker-1 died unexpectedly", None)

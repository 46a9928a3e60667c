"""The failure of a Ray task is named after the worker's code. The outputs imitate Ray."""

import pytest

from aggregator.client.capture import read_message
from aggregator.output.raised import CAUSE, CONTEXT
from tests.unit.output.named import sign_crash, sign_fields, sign_log

HEADER = "\x1b[36mray::grind()\x1b[39m (pid=812, ip=10.0.0.7)"
ACTOR = "ray::Mill.__init__() (pid=9, ip=10.0.0.8, actor_id=0f3a, repr=<mill.Mill object at 0x7f00>)"
TYPE = "RayTaskError(KeyError)"


def frame(function, file="/srv/mill.py"):
    return [f'  File "{file}", line 4, in {function}', "    sack['rye']", "    ^^^^^^^^^^^"]


BUG = [*frame("grind"), *frame("weigh"), "KeyError: 'rye'"]
LIBRARY = frame("call", "/srv/venv/lib/python3.11/site-packages/torch/nn/module.py")
ONE_BUG = {
    "task": [HEADER, *BUG],
    "old version": ["ray_worker (pid=7, host=ash)", *BUG],
    "actor": [
        f"The actor died because of an error raised in its creation task, {ACTOR}",
        "      ^^^",
        *BUG,
    ],
    "nested": [ACTOR, *frame("wait"), f"ray.exceptions.{TYPE}: {HEADER}", *BUG],
    "argument": [
        ACTOR,
        "  At least one of the input arguments for this task could not be computed:",
        f"ray.exceptions.RayTaskError: {HEADER}",
        *BUG,
    ],
    "deep": [HEADER, *frame("grind"), *LIBRARY * 90, *frame("weigh"), "KeyError: 'rye'"],
}
CHAINS = {
    "context": [HEADER, *frame("load"), "OSError: wet", "", CONTEXT, "", HEADER, *BUG],
    "Ray Data": [HEADER, *BUG, "", CAUSE, "", HEADER, *LIBRARY, "ray.exceptions.UserCodeException"],
}


def crash(message):
    return [
        "Traceback (most recent call last):",
        *frame("main"),
        f"ray.exceptions.{TYPE}: {message[0]}",
        *message[1:],
    ]


@pytest.mark.parametrize("kind", ONE_BUG | CHAINS)
def test_failed_ray_task_has_one_name_at_each_entrance(kind):
    message = (ONE_BUG | CHAINS)[kind]
    exception = {
        "type": TYPE,
        "module": "ray.exceptions",
        "frames": [{"function": "poll", "file": "/a.py"}],
    }
    caught = sign_fields(
        type=TYPE, message=read_message(Exception("\n".join(message))), exceptions=[exception]
    )
    assert caught.title == "KeyError: 'rye' in mill.weigh"
    assert sign_crash([*crash(message), "(grind pid=7) sack done"]) == caught
    assert sign_log([*crash(message), "next sack"] * 2) == [caught] * 2
    if kind in ONE_BUG:
        assert caught == sign_crash(crash(ONE_BUG["task"]))
    if kind != "argument":
        unhandled = f"2026-03-03 10:00:00,120\tERROR worker.py:409 -- Unhandled error: {message[0]}"
        assert sign_log([unhandled, *message[1:]]) == [caught]


def test_two_bugs_of_one_ray_task_stay_apart():
    other = [HEADER, *frame("grind"), *frame("sift"), "KeyError: 'rye'"]
    assert sign_crash(crash(other)).name != sign_crash(crash(ONE_BUG["task"])).name


def test_driver_may_wrap_the_failure_of_a_ray_task():
    wrapper = ["", CAUSE, "", "Traceback (most recent call last):", *frame("main"), "OSError: no flour"]
    assert sign_crash(crash(CHAINS["context"]) + wrapper).title == "OSError: no flour in mill.weigh"

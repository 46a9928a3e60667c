"""A running log makes one error of a kill by Slurm, and one error of each container's crash loop."""

import json

import pytest

from aggregator.output.stream import LogReader
from tests.unit import slurm_logs as slurm
from tests.unit.output.named import count_titles

MEMORY = "Slurm job ran out of memory: it was killed by Slurm"
TIME_LIMIT = "Slurm job reached its time limit: it was killed by Slurm"


@pytest.mark.parametrize(
    ("logs", "title"),
    [
        (slurm.MEMORY, MEMORY),
        (slurm.TIME_LIMITS, TIME_LIMIT),
        (slurm.CRASHES, "Slurm job crashed: Bus error"),
        (slurm.NODE_FAILURES, "Slurm job lost a node: it was killed by Slurm"),
    ],
)
def test_all_lines_of_a_slurm_kill_count_once(logs, title):
    for log in logs:
        assert count_titles(log) == {title: 1}, log
    assert count_titles([line for log in logs for line in log]) == {title: len(logs)}


def test_cancelled_slurm_job_is_no_error():
    for log in slurm.CANCELLATIONS:
        assert count_titles(log) == {}, log


def test_lines_of_a_kill_may_arrive_one_by_one():
    reader, found = LogReader(), []
    for line in slurm.MEMORY[0]:
        found += reader.feed([line]) + reader.flush(reader.count)
    assert len(found) == 1


def test_requeued_job_counts_at_each_time_limit():
    assert count_titles(slurm.TIME_LIMITS[0] * 3) == {TIME_LIMIT: 3}


def test_slurm_kill_hides_no_other_error():
    log = [
        *slurm.CRASHES[0],
        slurm.cancelled("JOB 7", slurm.LIMIT),
        *slurm.trace("OSError: no checkpoint"),
    ]
    assert [*count_titles(log)] == [
        "Slurm job crashed: Bus error",
        TIME_LIMIT,
        "OSError: no checkpoint in fit.fit",
    ]
    killed = [slurm.tasks("Killed"), slurm.cancelled("STEP 8.0")]
    assert count_titles(killed + slurm.MEMORY[1]) == {"Slurm job crashed: Killed": 1, MEMORY: 1}


def test_the_exit_of_a_task_names_no_node_and_does_not_repeat_its_stack_trace():
    exits = [
        f"srun: error: {each}: Exited with exit code 1" for each in ("ash: task 0", "elm-3: tasks 1-3")
    ]
    assert count_titles(exits) == {"Slurm job failed: Exited with exit code 1": 2}
    assert count_titles(slurm.trace("OSError: no checkpoint") + exits) == {
        "OSError: no checkpoint in fit.fit": 1
    }


def test_slurm_may_fail_to_announce_the_exit_of_a_requeued_task():
    complaint = "slurmstepd: error: Failed to send MESSAGE_TASK_EXIT: Connection refused"
    assert count_titles([slurm.cancelled("STEP 3.0", "DUE TO JOB REQUEUE"), complaint]) == {}


def back_off(container, delay="10s"):
    return (
        f'failed to "StartContainer" for "{container}" with CrashLoopBackOff: '
        f'"back-off {delay} restarting failed container={container} pod=mill-{delay}_farm(0f3a)"'
    )


def test_each_container_has_its_own_crash_loop():
    klog, message = "E0303 10:00:00.120000     812 pod_workers.go:190] ", "Error syncing pod, skipping"
    both = f"[{back_off('sieve-1')}, {back_off('sieve-2')}]"
    log = [
        f'{klog}Error syncing pod 0f3a ("mill-a_farm(0f3a)"), skipping: {back_off("sieve-1", "1m20s")}',
        f'Mar  3 10:00:00 ash kubelet[812]: {klog}"{message}" err={json.dumps(both)} pod="farm/mill-b"',
        json.dumps({"ts": 1772532000.1, "msg": message, "err": back_off("sieve-1", "5m0s")}),
    ]
    assert count_titles(log) == {
        "container sieve-1 keeps crashing: CrashLoopBackOff": 3,
        "container sieve-2 keeps crashing: CrashLoopBackOff": 1,
    }

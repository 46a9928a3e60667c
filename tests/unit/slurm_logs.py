"""Imitated outputs of Slurm jobs, in the wordings of several versions."""

STEPD, RECENT = "slurmstepd: error: ", "[2026-03-03T10:00:00.120] error: "
ABORTED = "srun: Job step aborted: Waiting up to 32 seconds for job step to finish."


def cancelled(what, reason="", speaker=STEPD):
    return f"{speaker}*** {what} ON ash-3 CANCELLED AT 2026-03-03T10:00:00 {reason}".rstrip() + " ***"


def tasks(ending, which="ash-3: task 0"):
    return f"srun: error: {which}: {ending}"


def detected(step, speaker=STEPD):
    return f"{speaker}Detected 2 oom_kill events in StepId={step}. Some of the step tasks have been OOM Killed."


def trace(last):
    return [
        "Traceback (most recent call last):",
        '  File "/srv/fit.py", line 4, in fit',
        "    go()",
        last,
    ]


SIGNALLED = trace(
    "torch.distributed.elastic.multiprocessing.api.SignalException: Process 7 got signal: 15"
)
LIMIT = "DUE TO TIME LIMIT"
MEMORY = [
    [
        detected("11.0"),
        tasks("Out Of Memory"),
        cancelled("STEP 11.0"),
        detected("11.0"),
        tasks("Out Of Memory", "elm: tasks 1,4-6"),
        tasks("Terminated", "oak: task 2"),
        detected("11.batch"),
    ],
    [
        detected("12.0", RECENT),
        tasks("Out Of Memory"),
        cancelled("STEP 12.0", "DUE TO TASK FAILURE", RECENT),
    ],
    [
        tasks("Out Of Memory"),
        "slurmstepd-ash-3: error: Detected 1 oom-kill event(s) in step 13.0 cgroup.",
    ],
    [
        STEPD
        + "Detected 1 oom-kill event(s) in StepId=13.1 cgroup. Some of your processes may have been killed."
    ],
    [
        "slurmstepd: Job 14 exceeded memory limit (2100 > 2048), being killed",
        "slurmstepd: Exceeded job memory limit",
        cancelled("JOB 14", speaker="slurmstepd: "),
    ],
    [
        STEPD + "Step 15.0 exceeded memory limit (2100 > 2048), being killed",
        ABORTED,
        cancelled("STEP 15.0"),
        tasks("Killed"),
    ],
    [
        *trace("RuntimeError: DataLoader worker (pid 7) is killed by signal: Killed."),
        "0: " + detected("16.0"),
    ],
    [tasks("Killed"), detected("17.0"), "Job failed, cleaning up"],
]
TIME_LIMITS = [
    [ABORTED, cancelled("STEP 21.0", LIMIT), cancelled("JOB 21", LIMIT), tasks("Terminated")],
    [
        cancelled("JOB 22", LIMIT, RECENT),
        cancelled("STEP 22.0", LIMIT, RECENT),
        *SIGNALLED,
        tasks("Exited with exit code 1"),
    ],
    ["slurmd[ash-3]: *** JOB 23 CANCELLED AT 2013-03-03T10:00:00 DUE TO TIME LIMIT ***"],
    [
        "reading the next shard..." + cancelled("STEP 24.2", LIMIT),
        tasks("Killed"),
        "srun: error: Timed out waiting for job step to complete",
    ],
]
CANCELLATIONS = [
    [ABORTED, cancelled("STEP 31.0"), cancelled("JOB 31"), tasks("Terminated")],
    [cancelled("STEP 32.0", "DUE TO PREEMPTION"), *SIGNALLED, tasks("Exited with exit code 1")],
    [cancelled("JOB 33", "DUE to SIGNAL Terminated", RECENT)],
    [cancelled("JOB 34", "DUE TO JOB REQUEUE")],
    [ABORTED, cancelled("STEP 35.0"), tasks("Killed")],
    [tasks("Terminated"), cancelled("STEP 36.0")],
]
CRASHES = [
    [tasks("Bus error"), cancelled("STEP 41.0"), tasks("Killed", "elm: tasks 1-3")],
    [cancelled("STEP 42.0"), tasks("Bus error (core dumped)", "oak: tasks 0,2")],
]
NODE_FAILURES = [
    [
        "srun: error: Node failure on elm",
        cancelled("JOB 51", "DUE TO NODE FAILURE, SEE SLURMCTLD LOG FOR DETAILS"),
    ]
]

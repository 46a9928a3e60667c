"""`exec` tells why Slurm has ended its command. Scripts imitate Slurm's lines and signals."""

import os
import subprocess
import sys
import time

import pytest

from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import run_command, start_command
from tests.integration.programs import PATIENT, ROOT, environment
from tests.unit import slurm_logs as slurm
from tests.unit.output.named import sign_fields

MEMORY = "fit.sh ran out of memory: it was killed (SIGKILL)"
TIME_LIMIT = "fit.sh reached its time limit: it was killed by Slurm"
BUG, BUG_TITLE = slurm.trace("OSError: no checkpoint"), "OSError: no checkpoint in fit.fit"


def run_job(folder, lines, ending="exit 1", launcher="sh", **variables):
    (folder / "log").write_text("\n".join(["epoch 3 loss 0.41", *lines, ""]))
    (folder / "fit.sh").write_text(f"cat log >&2\n{ending}\n")
    command = [sys.executable, "-m", "aggregator", "exec", "--", launcher, "fit.sh"]
    with FakeNode(folder / "ingest.sock") as node:
        done = run_command(
            command, env=environment(folder, PYTHONPATH=f"{PATIENT}:{ROOT}", **variables), cwd=folder
        )
    assert "could not report" not in done.stderr
    return node.records


def titles(records):
    return [sign_fields(**each).title for each in records]


def handle_sigterm(status):
    return f"trap 'exit {status}' TERM; kill $PPID; while :; do sleep 0.01; done"


def test_memory_kill_on_another_node_is_critical_but_foreign(tmp_path):
    (record,) = run_job(tmp_path, slurm.MEMORY[0])
    assert titles([record]) == [MEMORY]
    assert (record["severity"], record["foreign"]) == ("critical", True)


@pytest.mark.long
@pytest.mark.parametrize(
    ("logs", "expected"),
    [
        (slurm.MEMORY, [MEMORY]),
        (slurm.TIME_LIMITS, [TIME_LIMIT]),
        (slurm.CRASHES, ["fit.sh crashed: Bus error"]),
        (slurm.NODE_FAILURES, ["fit.sh lost a node: it was killed by Slurm"]),
        (slurm.CANCELLATIONS, []),
    ],
)
def test_lines_of_slurm_give_the_reason(tmp_path, logs, expected):
    for log in logs:
        assert titles(run_job(tmp_path, log)) == expected, log
    # A script that SIGTERM ends is an error only if Slurm has killed it.
    for ending in ("exit 143", "exit 137", *(() if logs is slurm.CRASHES else ("kill $$",))):
        assert titles(run_job(tmp_path, logs[0], ending)) == expected, ending
    assert not run_job(tmp_path, logs[0], "exit 0")


@pytest.mark.long
@pytest.mark.parametrize(
    ("seconds_left", "lines", "ending", "expected"),
    [
        (0, [], "kill $$", [TIME_LIMIT]),
        (58, [], "kill $$", []),  # The job has requeued itself.
        (0, [slurm.cancelled("STEP 7.0", "DUE TO JOB REQUEUE")], "kill $$", []),
        (-200, slurm.SIGNALLED, handle_sigterm(1), [TIME_LIMIT]),
        (0, [], handle_sigterm(0), []),
        (0, [], "kill -HUP $$", []),
        (0, [slurm.cancelled("JOB 7")], "kill $$", []),
        (0, BUG, "exit 1", [BUG_TITLE]),
        (3600, [], "kill $$", []),
        (3600, [], "exit 143", []),
        (3600, slurm.SIGNALLED, handle_sigterm(1), []),
        (3600, BUG, handle_sigterm(1), [BUG_TITLE]),
        (None, [], "kill $$", []),
    ],
)
def test_sigterm_is_a_time_limit_only_near_the_end_time(tmp_path, seconds_left, lines, ending, expected):
    end = "soon" if seconds_left is None else str(int(time.time()) + seconds_left)
    assert titles(run_job(tmp_path, lines, ending, SLURM_JOB_ID="7", SLURM_JOB_END_TIME=end)) == expected


IMPATIENT = """
import os, sys, time
from aggregator.reporters.exec import command
command.LOAD_AFTER_SECONDS, command.OVERSTAY_SECONDS, command.WATCH_SECONDS = 0, 0.1, 0.01
def judge(self, terminated_at, real=command._Command._report_overstay):
    real(self, terminated_at)
    os.environ["SLURM_JOB_END_TIME"] = str(int(terminated_at) + 3)
    print("judged", flush=True)
command._Command._report_overstay = judge
sys.exit(command.run(["sh", "fit.sh"]))
"""


@pytest.mark.long
@pytest.mark.parametrize("status", [0, 1])
def test_command_that_outlasts_its_time_limit_is_reported_once_while_it_runs(tmp_path, status):
    """The first SIGTERM is a warning, as from `--signal=TERM@90`, and the second one is the limit."""
    (tmp_path / "fit.sh").write_text(f"trap '' TERM; echo ready; read line; exit {status}")
    variables = {"SLURM_JOB_ID": "7", "SLURM_JOB_END_TIME": str(int(time.time()) + 3600)}
    with (
        FakeNode(tmp_path / "ingest.sock") as node,
        start_command(
            [sys.executable, "-c", IMPATIENT],
            env=environment(tmp_path, PYTHONPATH=f"{PATIENT}:{ROOT}", **variables),
            cwd=tmp_path,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        ) as job,
    ):
        assert job.stdout.readline() == b"ready\n"
        job.terminate()
        assert (job.stdout.readline(), node.records) == (b"judged\n", [])
        time.sleep(1)  # The end time is now at most two seconds away.
        job.terminate()
        assert titles(node.wait_records(1)) == [TIME_LIMIT]
        job.communicate(b"\n")
    assert (job.returncode, len(node.records)) == (status, 1)


@pytest.mark.long
def test_lines_of_slurm_do_not_hide_the_failure_of_the_job_itself(tmp_path):
    stopped = [slurm.tasks("Exited with exit code 1"), slurm.cancelled("STEP 7.0")]
    assert titles(run_job(tmp_path, BUG + stopped, "exit 143", SLURM_JOB_ID="7")) == [BUG_TITLE]
    assert titles(run_job(tmp_path, slurm.MEMORY[1] + BUG + stopped)) == [BUG_TITLE]
    assert titles(run_job(tmp_path, BUG, "exit 143", SLURM_JOB_ID="7")) == [BUG_TITLE]
    assert run_job(tmp_path, [stopped[1], "the accuracy is too low"])
    assert run_job(tmp_path, [stopped[1]], "kill -ALRM $$")
    reason = "cannot open the data set"
    for log in ([reason, *stopped], [reason, stopped[1]], [*slurm.MEMORY[1], reason]):
        assert titles(run_job(tmp_path, log)) == [f"fit.sh failed: {reason}"], log


@pytest.mark.long
def test_a_kill_names_the_script_behind_srun(tmp_path):
    (tmp_path / "srun").symlink_to("/bin/sh")
    assert titles(run_job(tmp_path, slurm.MEMORY[0], launcher="./srun")) == [MEMORY]


@pytest.mark.long
def test_follow_makes_one_critical_error_of_the_kills_of_each_service(tmp_path):
    with FakeNode(tmp_path / "ingest.sock") as node:
        for service, log in zip(("train", "train", "evaluate"), slurm.MEMORY, strict=False):
            command = [sys.executable, "-m", "aggregator", "follow", "--service", service]
            run_command(command, given="\n".join(log), env=environment(tmp_path)).check_returncode()
    first, second, third = (sign_fields(**each).name for each in node.records)
    assert first == second != third
    assert {each["severity"] for each in node.records} == {"critical"}


BATCH = {
    "SLURM_JOB_ID": "7",
    "SLURM_PROCID": "0",
    "SLURMD_NODENAME": "cn1",
    "SLURM_JOB_NODELIST": "cn[1-2]",
}
EXITS = [f"srun: error: cn{n}: task {n}: Exited with exit code 1" for n in (1, 2)]


@pytest.mark.long
@pytest.mark.parametrize(
    ("lines", "variables", "host", "rank"),
    [
        ([*BUG, EXITS[1]], {}, "cn2", "2"),
        ([*BUG, EXITS[0]], {}, "here", "1"),
        ([*BUG, *EXITS], {}, None, None),
        ([*(f"2: {line}" for line in BUG), *EXITS], {}, "cn2", "2"),
        ([EXITS[1], *BUG], {}, None, None),
        ([*BUG, EXITS[1]], {"AGGREGATOR_HOST": "pseudonym"}, None, "2"),
        (BUG, {"SLURM_PROCID": "5"}, "here", "5"),
    ],
)
def test_a_record_names_the_task_that_failed_or_none(tmp_path, lines, variables, host, rank):
    (record,) = run_job(tmp_path, lines, **BATCH | variables)
    facts, name = record["machine_facts"], os.uname().nodename if host == "here" else host
    assert (record["context"].get("host"), record["ran_on"]["host"]) == (name, name or "")
    assert (facts["slurm_job"], facts.get("rank")) == ("7", rank)
    assert ("load" in facts) == ("boot" in record["ran_on"]) == (host == "here")

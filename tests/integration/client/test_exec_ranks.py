"""In `exec -- srun exec -- …`, the outer `exec` reports only what no rank has reported."""

import sys

import pytest

from aggregator.reporters.exec.ranks import find_settled
from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import run_command, shell_python
from tests.integration.programs import PATIENT, ROOT, environment
from tests.unit import slurm_logs as slurm
from tests.unit.output.named import sign_fields

BUG_TITLE = "OSError: no checkpoint in fit.fit"
CRASH = "cat trace >&2; exit 1"
LIMIT = "trap 'exit 1' TERM; kill $PPID; while :; do sleep 0.01; done"
# Each rank has a mark that the outer `exec` cannot see, as on another host. Slurm then prints the file `end`.
# The script replaces its first argument, `python`, so that each rank is a fork.
SRUN = """#!/bin/sh
shift
for rank in 0 1; do
    SLURM_PROCID=$rank AGGREGATOR_REPORTED=$PWD/mark {python} "$@" ||
        echo "srun: error: cn$rank: task $rank: Exited with exit code $?" >&2
done
cat end >&2
exit 1
"""
EXEC = sys.executable, "-m", "aggregator", "exec", "--"


def run_ranks(folder, script, end=(), outer=(), **variables):
    """Return the titles of the errors."""
    (folder / "trace").write_text("\n".join([*slurm.trace("OSError: no checkpoint"), ""]))
    (folder / "end").write_text("\n".join([*end, ""]))
    (folder / "fit.sh").write_text(script)
    (folder / "srun").write_text(SRUN.format(python=shell_python()))
    (folder / "srun").chmod(0o700)
    with FakeNode(folder / "ingest.sock") as node:
        done = run_command(
            [*EXEC, *outer, "./srun", *EXEC, "sh", "fit.sh"],
            env=environment(folder, PYTHONPATH=f"{PATIENT}:{ROOT}", SLURM_JOB_ID="7", **variables),
            cwd=folder,
        )
    assert "could not report" not in done.stderr
    return [sign_fields(**each).title for each in node.records]


def test_crash_counts_once_for_each_rank(tmp_path):
    assert run_ranks(tmp_path, CRASH) == [BUG_TITLE] * 2


@pytest.mark.long
def test_time_limit_counts_once_for_each_rank_and_a_stop_not_at_all(tmp_path):
    limit = "fit.sh reached its time limit: it was killed by Slurm"
    assert run_ranks(tmp_path, LIMIT, slurm.TIME_LIMITS[0], SLURM_JOB_END_TIME="1") == [limit] * 2
    assert run_ranks(tmp_path, LIMIT) == []
    # The ranks cannot know the limit of a step.
    assert run_ranks(tmp_path, LIMIT, slurm.TIME_LIMITS[0]) == [limit]


@pytest.mark.long
def test_outer_exec_reports_a_lost_node_and_a_kill_of_the_step(tmp_path):
    lost = "fit.sh lost a node: it was killed by Slurm"
    assert run_ranks(tmp_path, CRASH, slurm.NODE_FAILURES[0]) == [BUG_TITLE, BUG_TITLE, lost]
    assert run_ranks(tmp_path, LIMIT, slurm.MEMORY[0]) == [
        "fit.sh ran out of memory: it was killed (SIGKILL)"
    ]
    assert len(run_ranks(tmp_path, "kill -KILL $$", slurm.MEMORY[0])) == 2


@pytest.mark.long
def test_outer_exec_reports_for_a_rank_that_has_not_and_for_its_own_script(tmp_path):
    silent = [
        *slurm.trace("OSError: no checkpoint"),
        "srun: error: cn2: task 2: Exited with exit code 1",
    ]
    assert run_ranks(tmp_path, "exit 0", silent) == [BUG_TITLE]
    assert run_ranks(tmp_path, CRASH, silent) == [BUG_TITLE] * 3
    (tmp_path / "job.sh").write_text('"$@"; echo "cannot upload the model" >&2; exit 3')
    assert run_ranks(tmp_path, CRASH, outer=("sh", "job.sh"))[2:] == [
        "job.sh failed: cannot upload the model"
    ]


@pytest.mark.long
def test_later_step_is_reported_and_an_early_crash_is_not_repeated(tmp_path):
    step = [*slurm.trace("ValueError: no score"), "srun: error: cn0: task 0: Exited with exit code 1"]
    (tmp_path / "job.sh").write_text('"$@"')
    assert run_ranks(tmp_path, CRASH, step, outer=("sh", "job.sh"))[2:] == [
        "ValueError: no score in fit.fit"
    ]
    refused = ["srun: error: Unable to create step for job 7: Memory required by task is not available"]
    assert "Unable to create step" in run_ranks(tmp_path, CRASH, refused, outer=("sh", "job.sh"))[2]
    assert run_ranks(tmp_path, CRASH, [f"epoch {n}" for n in range(6_000)]) == [BUG_TITLE] * 2


@pytest.mark.parametrize(
    ("command", "has_run", "is_left_to_ranks"),
    [
        ("srun -o rank-%t.log ./aggregator exec -- fit", True, True),
        ("srun --error=log ./aggregator exec -- fit", True, True),
        ("srun -o absent/rank-%t.log ./aggregator exec -- fit", False, False),
        ("srun -o rank-%t.log /absent/aggregator exec -- fit", True, False),
        ("srun --exclusive ./aggregator exec -- fit --output model", True, False),
        ("srun -o rank-%t.log fit", True, False),
    ],
)
def test_ranks_with_their_own_log_files_are_trusted_to_report(
    tmp_path, monkeypatch, command, has_run, is_left_to_ranks
):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "aggregator").touch(0o700)
    lines = [slurm.tasks("Exited with exit code 1")] if has_run else []
    assert find_settled(command.split(), lines).has_all_exits == is_left_to_ranks

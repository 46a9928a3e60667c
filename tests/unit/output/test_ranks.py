"""The mixed tracebacks of several ranks give the same error as the traceback of one rank."""

import random

import pytest

from aggregator.output.raised import CAUSE, CONTEXT
from aggregator.output.ranks import separate_ranks
from aggregator.output.slurm import find_failed_task
from aggregator.reporters.job import read_outputs
from tests.unit.output.named import sign_crash

HEADER = "Traceback (most recent call last):"
END = "srun: error: cn1: tasks 0-3: Exited with exit code 1"


def trace(functions, *message):
    lines = [HEADER]
    for name in functions.split():
        lines += [
            f'  File "/srv/work.py", line {len(name)}, in {name}',
            f"    x = after_{name}()",
            "        ^^^^^",
        ]
    return [*lines, *message]


PLAIN = trace("main fit load", "KeyError: 'shard'")
OTHER = trace("main save", "OSError: no checkpoint")
CAUSED = [*trace("read parse", "ValueError: bad row RANK"), "", CAUSE, "", *OTHER]
TRACES = {
    "plain": PLAIN,
    "cause": CAUSED,
    "three": [*trace("find", "KeyError: RANK"), "", CONTEXT, "", *CAUSED],
    "lines": trace(
        "main fit",
        "RuntimeError: CUDA error on GPU RANK",
        "CUDA kernel errors come late.",
        "Compile with DSA.",
    ),
    "loader": [
        *trace("main next", "KeyError: Caught KeyError in DataLoader worker process 0."),
        f"Original {HEADER}",
        *trace("work fetch", "KeyError: 7")[1:],
    ],
    "pool": [
        "multiprocessing.pool.RemoteTraceback: ",
        '"""',
        *trace("work", "KeyError: 7"),
        '"""',
        "",
        CAUSE,
        "",
        *PLAIN,
    ],
    "shutdown": [
        *PLAIN,
        "Exception ignored in: <function close at 0x7fRANK>",
        *trace("close", "TypeError: closed"),
    ],
    "no source": [line for line in PLAIN if not line.startswith("    ")],
    "segfault": [
        "Fatal Python error: Segmentation fault",
        "",
        "Current thread 0x7fRANK (most recent call first):",
        '  File "/srv/work.py", line 3 in load',
        '  File "/srv/work.py", line 9 in fit',
    ],
    "group": [
        f"  + Exception Group {HEADER}",
        *(f"  | {line}" for line in trace("main fit", "ExceptionGroup: tasks (1 sub-exception)")[1:]),
        "  +-+---------------- 1 ----------------",
        *(f"    | {line}" for line in trace("load", "KeyError: RANK")),
        "    +------------------------------------",
    ],
    "recursion": trace("main walk walk walk load", "KeyError: 'shard'"),
    "decorator": trace("main timed fit timed load", "KeyError: 'shard'"),
}


def mix(traces, seed, longest_run=1, label=""):
    chance, mixed = random.Random(seed), []
    ranks = [
        [label.format(rank) + line.replace("RANK", str(rank)) for line in lines]
        for rank, lines in enumerate(traces)
    ]
    while ranks := [each for each in ranks if each]:
        lines, run = chance.choice(ranks), chance.randint(1, longest_run)
        mixed += lines[:run]
        del lines[:run]
    return [*mixed, END]


def name_alone(lines):
    return sign_crash(mix([lines], 0)[:-1]).name


@pytest.mark.parametrize("kind", TRACES)
def test_ranks_that_fail_together_give_the_error_of_one_rank(kind):
    lines = [line.replace("RANK", "0") for line in TRACES[kind]]
    outputs = {
        "one after the other": [*lines * 3, END],
        "headers first, as in Slurm 24.11": [*lines[:1] * 3, END, *lines[1:] * 3, END],
        "in lockstep": [*(line for line in lines for _ in range(3)), END],
        "labelled": mix([TRACES[kind]] * 3, 0, label="{:2}: "),
    }
    names = {order: sign_crash(output).name for order, output in outputs.items()}
    assert names == dict.fromkeys(outputs, name_alone(lines))


@pytest.mark.long
@pytest.mark.parametrize("kind", sorted(TRACES.keys() - {"recursion", "decorator"}))
def test_any_order_of_lines_gives_the_same_error(kind):
    """The other kinds repeat a line within one traceback, which makes some orders ambiguous."""
    names = {sign_crash(mix([TRACES[kind]] * 4, seed)).name for seed in range(5)}
    assert names == {name_alone(TRACES[kind])}


def test_the_line_about_a_cancelled_step_is_no_part_of_the_message():
    cancelled = "slurmstepd-cn1: error: *** STEP 47.0 ON cn1 CANCELLED AT 2027-01-02T05:35:26 ***"
    assert sign_crash([*OTHER, cancelled, END]).name == name_alone(OTHER)


def test_two_different_failures_are_not_joined():
    assert sign_crash([HEADER, HEADER, *PLAIN[1:], *OTHER[1:], END]).name == name_alone(OTHER)


def test_a_rank_that_was_killed_while_it_printed_is_left_out():
    for length in range(1, len(CAUSED)):
        assert sign_crash([*CAUSED, *CAUSED[:length], END]).name == sign_crash(CAUSED).name, length


def test_an_exception_that_was_logged_earlier_does_not_replace_the_crash():
    logged = ["WARNING: retrying", *PLAIN[:-1], "OSError: busy"] * 5
    assert sign_crash([*logged, *mix([PLAIN] * 2, 0)]).name == name_alone(PLAIN)


def test_tracebacks_are_also_separated_if_both_outputs_are_one_file():
    raised = read_outputs([], mix([PLAIN] * 3, 0), is_mixed=True).trace.raised
    assert ([each.function for each in raised.frames], raised.message) == (
        ["main", "fit", "load"],
        "'shard'",
    )


def test_other_outputs_stay_as_they_are():
    for lines in ([*CAUSED, *PLAIN, END], mix([PLAIN] * 3, 0)[:-1], [HEADER, HEADER, END]):
        assert separate_ranks(lines) == lines


@pytest.mark.parametrize(
    ("ends", "source", "expected"),
    [
        (["cn2: task 3: Exited with exit code 1", "cn1: tasks 0-2: Terminated"], "", ("cn2", "3")),
        (["cn1: tasks 0-2: Killed", "cn2: task 3: Out Of Memory"], "", ("cn2", "3")),
        (["cn2: tasks 2,5: Aborted"], "", ("cn2", "")),
        (["cn1: task 0: Aborted", "cn2: tasks 1,4-6: Aborted"], "", ("", "")),
        (["cn1: task 0: Aborted", "cn2: tasks 1,4-6: Aborted"], "5:", ("cn2", "5")),
        (["cn1: task 0: Aborted", "cn2: task 1: Aborted"], "1: [rank9]:", ("cn2", "9")),
        (["cn1: task 0: Aborted", "cn2: task 1: Aborted"], "[rank1]", ("", "1")),
        (["cn2: task 1: Aborted", "ChildFailedError"], "", ("cn2", "")),
        ([], "", ("", "")),
    ],
)
def test_a_host_and_a_rank_are_named_only_without_doubt(ends, source, expected):
    assert find_failed_task([f"srun: error: {each}" for each in ends], source) == expected

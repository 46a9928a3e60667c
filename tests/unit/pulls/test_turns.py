"""Both turns of an engine share one set of limits, and the better result counts."""

import pytest
from msgspec.structs import replace

from aggregator.pulls.agent.turns import choose_turn, needs_second_turn
from aggregator.pulls.fix import Change, Checked, Checkout, Comparison, Proof
from node.sandbox.start import Limits, SandboxError
from node.sandbox.turns import take_turns
from tests.unit.pull_desk import FIX

GOOD = Checked(True, True, (Change("a.py", b"1\n"),), "", proof=Proof("", ""), cents=3)
BROKEN = replace(GOOD, passed_after=False, proof=None)
WEAK = replace(GOOD, doubts=("its test checks no result",), proof=Proof("", "", is_weak=True))
REWRITING = replace(GOOD, comparison=Comparison(rewritten=("test_old",)))
REVISED = (Change("a.py", b"2\n"),)


def test_only_a_change_with_a_fault_gets_a_second_turn():
    assert all(needs_second_turn(FIX, each) for each in (BROKEN, WEAK))
    unchanged = replace(BROKEN, changes=()), replace(BROKEN, changes=FIX.changes)
    assert not any(needs_second_turn(FIX, each) for each in (GOOD, REWRITING, *unchanged))


@pytest.mark.parametrize(
    ("first", "second", "takes_second"),
    [
        (BROKEN, WEAK, True),
        (BROKEN, BROKEN, True),
        (WEAK, GOOD, True),
        (WEAK, WEAK, False),
        (WEAK, REWRITING, False),
        (WEAK, BROKEN, False),
    ],
)
def test_better_change_is_kept_with_the_cost_of_both_turns(first, second, takes_second):
    chosen = choose_turn(
        replace(first, explanation="Cause: a typo\nModel: m, 2 steps, $0.03"),
        replace(second, changes=REVISED, cents=8, explanation="Model: m, 5 steps, $0.08"),
    )
    assert (chosen.changes == REVISED, chosen.cents) == (takes_second, 8)
    assert chosen.explanation == f"Cause: a typo\nModel: m, {5 if takes_second else 2} steps, $0.08"


@pytest.mark.parametrize(
    ("seconds", "usage", "allowed", "cents"),
    [(600, "{}", [1800, 1200], None), (1700, "{}", [1800], 3), (600, "", [1800], 3)],
)
async def test_second_turn_gets_only_what_is_left_and_its_failure_makes_the_cost_unknown(
    mock_clock, seconds, usage, allowed, cents
):
    given = []

    async def run_turn(fix, _environment, limits):
        given.append(limits.seconds)
        mock_clock.jump(seconds)
        if fix.is_second_turn:
            raise SandboxError("the check took too long")
        return replace(WEAK, usage=usage)

    result = await take_turns(FIX, {"AGENT_MODEL_NAME": "m"}, Limits(), run_turn, lambda: Checkout({}))
    assert (given, result) == (allowed, replace(WEAK, cents=cents))


def test_reason_for_a_withdrawal_reaches_the_reader():
    second = replace(BROKEN, changes=(), explanation="The caller is wrong")
    assert choose_turn(BROKEN, second) == second
    kept = choose_turn(WEAK, second)
    assert kept.changes == WEAK.changes
    assert kept.doubts[-1] == 'the coding agent later withdrew it: "The caller is wrong"'


def test_revised_change_does_not_inherit_the_description_of_the_first():
    first = replace(BROKEN, explanation="Title: Truncate\nCause: a float\nChange: int()")
    assert choose_turn(first, replace(GOOD, changes=REVISED)).explanation == "Cause: a float"

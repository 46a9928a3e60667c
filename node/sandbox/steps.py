"""The order in which a fix is made and checked in one sandbox."""

import re
from functools import partial

import trio
from msgspec.structs import replace

from aggregator.base.commands import Command
from aggregator.ci.logs.own_commands import OWN
from aggregator.ci.workflows import is_workflow
from aggregator.pulls.checks.comparison import (
    CheckRun,
    compare_failures,
    compare_runs,
    find_reported,
    is_proven,
    why_cannot_run,
)
from aggregator.pulls.checks.judge import why_doubt
from aggregator.pulls.checks.proof import Runs, has_run, weigh_old_tests
from aggregator.pulls.checks.unproven import misses_ci_failure, passes_check, weigh_change
from aggregator.pulls.files.scratch import find_scratch
from aggregator.pulls.fix import Change, Checked, Checkout, Comparison, Fix, is_about_packages
from aggregator.pulls.fixers.engine import complete_task
from node.sandbox.connection import Connection
from node.sandbox.start import SandboxError

# Shares of the sandbox's time: the most for one run on the unchanged files, the least for the engine, and a reserve.
BASELINE, ENGINE_SHARE, RESERVE = 1 / 5, 1 / 4, 1 / 30
LATER_RUNS = 2.4  # two, which may be slower than the first one
_FAILURES = 10  # The task of a second turn quotes at most this many tests.
_CODE = re.compile(r"\.(?:py|[cm]?[jt]sx?)$")


async def check_fixer(sandbox: Connection, fix: Fix, extra: tuple[Command, ...]) -> Checked:
    """Do what the docstring of `Fix` says. Without a check, the answer has the output of `edit`."""
    is_own = fix.fixer.startswith(OWN)
    await sandbox.open_copy("edit")
    edited, _ = await sandbox.edit(fix, as_project=is_own)
    changes = edited.changes
    if not is_own and (
        removed := [each for each in changes if each.removed and each not in fix.changes]
    ):
        raise SandboxError(
            f"the fix removes {removed[0].path}, but this fixer may only add and change files"
        )
    if not edited.passed_after or not fix.check:
        return Checked(True, False, changes, edited.output)
    await sandbox.open_copy("before", select_tests(fix, changes))
    before = await sandbox.run(fix.check, as_project=is_own)
    if before.succeeded:
        return Checked(False, False, (), before.output)
    await sandbox.open_copy("after", changes)
    after = await sandbox.run(fix.check, as_project=is_own)
    output = after.output
    if after.succeeded and extra:
        after = await sandbox.run_tests(extra)
        output += after.output
    checked = Checked(True, after.succeeded, changes, output, before.output, edited.explanation)
    if after.succeeded and fix.load:
        checked = replace(checked, load_failure=await sandbox.load(fix.load))
    if not after.succeeded or not after.red:
        return checked
    if not after.select("passed", "failed"):
        return replace(checked, passed_after=False)
    await sandbox.open_copy("baseline")
    await sandbox.run(fix.check, as_project=is_own)  # `extra` may use what it installs
    comparison = compare_failures(await sandbox.run_tests(extra), after)
    return replace(checked, passed_after=not comparison.broken, comparison=comparison)


def select_tests(fix: Fix, changes: tuple[Change, ...]) -> tuple[Change, ...]:
    """A workflow is not a test, even if its name is `test.yml`."""
    others = (each for each in changes if not is_workflow(each.path))
    return tuple(each for each in others if fix.tests and re.search(fix.tests, each.path))


async def check_engine(
    sandbox: Connection, fix: Fix, extra: tuple[Command, ...], checkout: Checkout
) -> Checked:
    """Find a check that runs, and let the engine work where it ran. Without `edit`, it only finds the check."""
    nothing = Checked(True, False, (), "", check=fix.check)
    if sandbox.lacks_python and not sandbox.other_python:
        return replace(nothing, cannot_run=explain_missing_python(fix))
    check, baseline, why = await choose_check(sandbox, fix, extra, checkout)
    if why and sandbox.other_python:
        why = f"with Python {sandbox.other_python} in place of the missing {fix.pythons[0]}, {why}"
    count = len(baseline.select("passed", "failed", "error"))
    if why or not fix.edit:
        return replace(
            nothing, cannot_run=why, check=check, tests_run=count, output_before=baseline.output
        )
    notes = () if check == fix.check else (fix.fallback_note,)
    needs_ci = await trio.to_thread.run_sync(misses_ci_failure, baseline, fix.reported)
    fix = replace(
        fix, task=complete_task(fix, check, list(baseline.red), needs_ci), check=(*check, *extra)
    )
    if check[0] in fix.other_checks:  # those before it cannot run
        fix = replace(fix, other_checks=fix.other_checks[fix.other_checks.index(check[0]) + 1 :])
    reserve = LATER_RUNS * baseline.seconds + RESERVE * sandbox.seconds
    edited, rewritten = await sandbox.edit(fix, as_project=True, seconds=sandbox.seconds_left - reserve)
    last_line = (
        edited.output.strip().rpartition("\n")[2] or "it ended with an error, and printed nothing"
    )
    edited = replace(
        edited,
        check=check,
        tests_run=count,
        notes=notes,
        gave_up="" if edited.passed_after else last_line,
    )
    kept = {each.path for each in fix.changes}
    scratch = await trio.to_thread.run_sync(
        find_scratch, edited.changes, checkout.files, kept, rewritten
    )
    check_without = partial(check_change, sandbox, fix, checkout, baseline, edited)
    checked = await check_without(scratch.certain | scratch.likely)
    if (
        checked.changes
        and not checked.passed_after
        and scratch.likely
        and sandbox.seconds_left > reserve
    ):
        missed = {path for path in scratch.likely if path.rpartition("/")[2] in checked.output}
        second = await check_without(scratch.certain | (scratch.likely - (missed or scratch.likely)))
        return second if second.passed_after else checked
    return checked


def explain_missing_python(fix: Fix) -> str:
    return (
        f"this machine lacks Python {fix.pythons[0]}, which the project needs: install that version with its "
        "module venv, or add an environment that has it to pulls.read_only"
    )


async def choose_check(
    sandbox: Connection, fix: Fix, extra: tuple[Command, ...], checkout: Checkout
) -> tuple[tuple[Command, ...], CheckRun, str]:
    """The first check that can run, whose copy stays open. If none can: the very first one, with its reason."""
    failed = list[tuple[tuple[Command, ...], CheckRun, str]]()
    for check in (fix.check, *((each,) for each in fix.other_checks)):
        await sandbox.open_copy("edit")
        spare = (sandbox.seconds_left - ENGINE_SHARE * sandbox.seconds) / (1 + LATER_RUNS)
        run = await sandbox.run_tests((*check, *extra), min(BASELINE * sandbox.seconds, spare))
        why = await trio.to_thread.run_sync(why_cannot_run, run, fix.reported, checkout.files)
        if not why:
            return check, run, ""
        failed.append((check, run, why))
        if run.timed_out and fix.is_second_turn:
            break  # A shorter check might lack the very test that the first turn broke.
    return failed[0]


async def check_change(
    sandbox: Connection,
    fix: Fix,
    checkout: Checkout,
    baseline: CheckRun,
    edited: Checked,
    scratch: frozenset[str],
) -> Checked:
    """Check exactly the files that would be proposed."""
    changes = tuple(each for each in edited.changes if each.path not in scratch)
    checked = replace(edited, changes=changes, left_out=tuple(sorted({*scratch, *edited.left_out})))
    if not changes:
        return replace(checked, passed_after=False)
    first, after = await compare_change(sandbox, fix, checkout, baseline, checked)
    tests = select_tests(fix, changes)
    if first.failed_before or not tests:
        return first
    ran = await trio.to_thread.run_sync(has_run, tests, after, checkout.files)
    if ran:
        return first
    if other := await try_other_checks(sandbox, fix, checkout, checked):
        # The other check may lack a test that the change has taken from the first one.
        doubt = why_doubt(first)
        return replace(other, doubts=(doubt,)) if doubt and not why_doubt(other) else other
    if ran is None and await may_read(sandbox, fix, tests, baseline):
        return first
    return replace(first, never_run=tuple(each.path for each in tests if not each.removed))


async def try_other_checks(
    sandbox: Connection, fix: Fix, checkout: Checkout, checked: Checked
) -> Checked | None:
    """The result of the first further check that runs the changed tests."""
    tests = select_tests(fix, checked.changes)
    for command in fix.other_checks:
        other = replace(fix, check=(command, *fix.check[len(checked.check) :]))
        await sandbox.open_copy("baseline")
        baseline = await sandbox.run_tests(other.check, usable_seconds(sandbox) / (1 + LATER_RUNS))
        if await trio.to_thread.run_sync(why_cannot_run, baseline, fix.reported, checkout.files):
            continue
        result, after = await compare_change(sandbox, other, checkout, baseline, checked)
        if result.failed_before or await trio.to_thread.run_sync(has_run, tests, after, checkout.files):
            count = len(baseline.select("passed", "failed", "error"))
            return replace(result, check=(command,), tests_run=count)
    return None


async def may_read(sandbox: Connection, fix: Fix, tests: tuple[Change, ...], baseline: CheckRun) -> bool:
    """False if the check does not even notice a syntax error in these files."""
    await sandbox.open_copy("spoiled", [replace(each, content=b")(\n") for each in tests])
    run = await sandbox.run_tests(fix.check, usable_seconds(sandbox))
    return not run.succeeded or run.red.keys() != baseline.red.keys()


def usable_seconds(sandbox: Connection) -> float:
    return sandbox.seconds_left - RESERVE * sandbox.seconds / 2


async def compare_change(
    sandbox: Connection, fix: Fix, checkout: Checkout, baseline: CheckRun, checked: Checked
) -> tuple[Checked, CheckRun]:
    """Run one check without and with the change. Also returns the run with it."""
    before = baseline
    if tests := select_tests(fix, checked.changes):
        await sandbox.open_copy("check", tests)
        # The bug may be an endless loop.
        before = await sandbox.run_tests(fix.check, sandbox.seconds_left / 2)
    keeps_packages = bool(tests) and not before.timed_out and _changes_only_code(checked.changes)
    await sandbox.open_copy("after", checked.changes, keeps_packages)
    after = await sandbox.run_tests(fix.check, usable_seconds(sandbox))
    runs = Runs(baseline, before, after)
    comparison = await trio.to_thread.run_sync(compare_runs, *runs, fix.reported)
    succeeded = await trio.to_thread.run_sync(passes_check, checked, runs, fix, checkout.files)
    passed = succeeded and not (comparison and comparison.broken)
    checked = replace(
        checked,
        failed_before=not passed or is_proven(*runs, comparison),
        passed_after=passed,
        output=after.output,
        output_before=(before if before.red or not before.succeeded else baseline).output,
        comparison=comparison,
        failures=_list_failures(runs, fix, comparison),
    )
    if passed:
        checked = await check_old_tests(sandbox, fix, checkout, runs, checked)
        checked = await trio.to_thread.run_sync(weigh_change, checked, runs, fix, checkout.files)
    return checked, after


def _list_failures(runs: Runs, fix: Fix, comparison: Comparison | None) -> tuple[tuple[str, str], ...]:
    """List the tests that the change breaks, and the reported tests that it has not repaired."""
    if comparison is None:
        return runs.after.printed_failures[:_FAILURES]
    unrepaired = find_reported(runs.baseline, fix.reported).intersection(comparison.still_red)
    names, messages = [*comparison.broken, *sorted(unrepaired)], runs.after.red
    return tuple((name, messages[name]) for name in names[:_FAILURES])


def _changes_only_code(changes: tuple[Change, ...]) -> bool:
    """Any other file may say what the check installs, such as a list of requirements or a Makefile."""
    return all(_CODE.search(each.path) and not is_about_packages(each.path) for each in changes)


async def check_old_tests(
    sandbox: Connection, fix: Fix, checkout: Checkout, runs: Runs, checked: Checked
) -> Checked:
    """A test may have become stricter, or may now expect something else. Only its old form can tell."""
    tests = select_tests(fix, checked.changes)
    if not any(each.path in checkout.files for each in tests):
        return checked
    mixed = None
    if sandbox.seconds_left > 2 * runs.after.seconds + RESERVE * sandbox.seconds:
        others = [each for each in checked.changes if each not in tests]
        await sandbox.open_copy("old-tests", others, _changes_only_code(checked.changes))
        mixed = await sandbox.run_tests(fix.check, usable_seconds(sandbox))
    return await trio.to_thread.run_sync(weigh_old_tests, checked, tests, runs, mixed, checkout.files)

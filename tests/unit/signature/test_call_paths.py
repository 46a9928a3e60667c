"""The rule that says whether two stack traces may be one error before and after a refactoring."""

from statistics import mean

import pytest
from msgspec.structs import replace

from aggregator.grouping.renames import call_paths
from aggregator.grouping.renames.call_paths import CallPathIndex
from tests.refactorings import is_match, make_failure, read_path, score_recorded

MAIN, HANDLE, SHARE = (
    "app.main: step(order)",
    "app.handle: share(order)",
    "app.share: return 490 / parcels",
)
BEFORE = MAIN, HANDLE, SHARE


def matches(old, new):
    return is_match(read_path(old), read_path(new)) and is_match(read_path(new), read_path(old))


@pytest.mark.parametrize(
    "after",
    [
        (MAIN, "orders.handle: pricing.share(order)", "pricing.share: return 490 / parcels"),
        (MAIN, "app.process: share(order)", SHARE),
        (MAIN, HANDLE, "app.split_postage:     return 490 / parcels"),
        (MAIN, "app.timed: return function(order)", HANDLE, SHARE),
        (MAIN, SHARE),
    ],
    ids=["moved", "renamed caller", "renamed and indented", "added decorator", "inlined caller"],
)
def test_refactored_stack_matches(after):
    assert matches(make_failure(*BEFORE), make_failure(*after))


@pytest.mark.parametrize(
    "other",
    [
        make_failure(MAIN, HANDLE, "pricing.share: return 590 / parcels"),
        make_failure("cron.nightly: check(order)", HANDLE, SHARE),
        make_failure(MAIN, "app.refund: total = share(returned)", SHARE),
        make_failure(SHARE),
        make_failure(*BEFORE, kind="OverflowError"),
        make_failure(*BEFORE, message="no parcels"),
        make_failure(*BEFORE, service="billing"),
        make_failure(*BEFORE, context={"request": {"route": "/refund"}}),
        make_failure(*BEFORE, context={"task": {"name": "refund"}}),
    ],
    ids=["line", "entry", "caller", "single call", "type", "message", "service", "route", "task"],
)
def test_other_error_does_not_match(other):
    assert read_path(other) is not None
    assert not is_match(read_path(make_failure(*BEFORE)), read_path(other))


def test_without_source_lines_only_equal_names_match():
    before = make_failure("app.main", "app.handle", "app.share")
    assert matches(before, make_failure("app.main", "orders.handle", "pricing.share"))
    assert not matches(before, make_failure("app.main", "app.process", "app.share"))


def test_exception_class_and_task_may_move_with_their_code():
    def fail_in(module, task):
        calls = f"{module}.charge: pay(order)", f"{module}.pay: raise Declined"
        return make_failure(*calls, kind=f"{module}.Declined", context={"task": {"name": task}})

    assert matches(fail_in("tasks", "tasks.charge"), fail_in("billing", "billing.charge"))
    assert not matches(fail_in("tasks", "weekly.charge"), fail_in("billing", "monthly.charge"))


def test_error_that_its_own_frames_do_not_name_has_no_path():
    library, bundle = make_failure(*BEFORE), make_failure(*BEFORE)
    for frame in library["exceptions"][0]["frames"]:
        frame["in_app"] = False
    for frame in bundle["exceptions"][0]["frames"]:
        frame.update(
            file="https://shop.example/assets/index-4be1c07a.js", function="e", line=1, column=9000
        )
    records = [
        library,
        bundle,
        make_failure(*BEFORE, fingerprint=["postage"]),
        make_failure(*BEFORE, kind="ModuleNotFoundError", message="No module named 'yaml'"),
        make_failure(*(f"app.step_{each}: go()" for each in range(call_paths.DEEPEST + 1))),
        {"message": "no postage"},
    ]
    assert [read_path(each) for each in records] == [None] * len(records)


def test_index_keeps_the_newest_path_of_each_error_and_is_bounded(monkeypatch):
    monkeypatch.setattr(call_paths, "PATHS", 2)
    index, first = CallPathIndex(), read_path(make_failure(*BEFORE))
    edited = read_path(make_failure(MAIN, HANDLE, "app.share: return 590 / parcels"))
    assert [index.add(first, 1), index.add(edited, 3), index.add(first, 2), index.add(edited, 4)] == [
        True,
        True,
        False,
        False,
    ]
    assert (index.find(first.key), index.find(edited.key)) == ([], [edited])
    others = [replace(edited, signature=name) for name in ("s1-a", "s1-b")]
    for each in others:
        index.add(each, 5)
    assert index.find(edited.key) == others
    index.keep({"s1-b"})
    assert index.find(edited.key) == others[1:]


@pytest.mark.long
def test_rule_finds_most_renamed_errors_of_real_projects_and_merges_few_new_callers():
    matched = score_recorded()
    assert mean(matched["renamed_year"]) >= 0.8
    assert mean(matched["new_caller"]) <= 0.03

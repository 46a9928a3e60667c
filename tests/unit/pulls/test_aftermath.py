"""The tables behind outcomes and reverts."""

import pytest

from aggregator.base.times import WEEK
from aggregator.ci.logs.record import FailedJob, JobFailure
from aggregator.ci.states.tracker import Examined, Found
from aggregator.github.calls import Compute
from aggregator.pulls.fix import Change, NoFix
from aggregator.pulls.following.merges import GitCommit, ListPullCommits, ReadBlob, TreeFile, find_parent
from aggregator.pulls.following.outcome import QUIET, RETURNED, judge_runs
from aggregator.pulls.reverts.breakage import find_causes
from aggregator.pulls.reverts.undo import (
    BINARY,
    CHANGED,
    EXECUTABLE,
    FILE,
    MOST_FILES,
    SPECIAL,
    read_undo,
    sort_files,
)
from aggregator.state.ci import CiError, Occurrence, Position
from node.tasks.perform import drive

OLD, NEW, LATER = (TreeFile(FILE, each) for each in ("old", "new", "later"))
JOB, MERGED_AT = "123456789", 100


@pytest.mark.long
@pytest.mark.parametrize(
    ("before", "merged", "now", "expected"),
    [
        ({"a": OLD}, {"a": NEW}, {"a": NEW}, {"a": ""}),
        ({"a": OLD}, {"b": OLD}, {"b": OLD}, {"a": "", "b": ""}),
        ({"a": OLD}, {"a": OLD}, {"a": LATER}, {}),
        ({"a": OLD}, {"a": NEW}, {"a": OLD}, {}),
        ({"a": OLD}, {"a": NEW}, {}, {"a": CHANGED}),
        ({"a": OLD}, {"a": NEW}, {"a": NEW._replace(mode=EXECUTABLE)}, {"a": CHANGED}),
        ({}, {"a": NEW}, {"a": LATER}, {"a": CHANGED}),
        ({"a": OLD}, {}, {"a/b": LATER}, {"a": CHANGED}),
        ({"a/b": OLD}, {}, {"a": LATER}, {"a/b": CHANGED}),
        ({"a": TreeFile("120000", "link")}, {"a": NEW}, {"a": NEW}, {"a": SPECIAL}),
    ],
)
def test_only_files_that_are_as_the_merge_left_them_are_reverted(before, merged, now, expected):
    assert sort_files(before, merged, now) == expected


async def undo(**trees):
    async def answer(call):
        if isinstance(call, Compute):
            return call.work()
        return call.sha.encode("latin-1") if isinstance(call, ReadBlob) else trees[call.commit]

    return await drive(read_undo("acme/shop", "before", "merged", "merged"), answer)


async def test_binary_file_can_be_removed_but_not_restored():
    binary = TreeFile(FILE, "\xff")
    made = await undo(before={"a": binary}, merged={"b": binary})
    assert (made.checked.changes, made.kept) == ((Change("b", b"", removed=True),), {"a": BINARY})


@pytest.mark.parametrize(("files", "why"), [(0, "no longer has"), (MOST_FILES + 1, "more than")])
async def test_empty_or_large_merge_is_refused(files, why):
    with pytest.raises(NoFix, match=why):
        await undo(before={}, merged={str(each): NEW for each in range(files)})


@pytest.mark.parametrize(
    "history",  # the parents by commit; the pull request has a, b and c, and their copies are A, B and C
    [
        {"m": "pc"},
        {"s": "p"},
        {"C": "B", "B": "A", "A": "p"},
        {"C": "A", "A": "p"},
        {"c": "b", "b": "a", "a": "p"},
        {"c": "b", "b": "ap", "a": "o"},
    ],
)
async def test_parent_is_found_after_each_kind_of_merge(history):
    def commit(sha):
        return GitCommit(sha, tuple(history.get(sha, "o")), (sha.lower(),))

    async def answer(call):
        return tuple(map(commit, "abc")) if isinstance(call, ListPullCommits) else commit(call.sha)

    assert await drive(find_parent("acme/shop", 2, next(iter(history))), answer) == "p"


@pytest.mark.parametrize(
    ("error", "outcome"),
    [
        ({"phase": "fixed"}, QUIET),
        ({"phase": "flaky", "last": 200}, ""),
        ({"phase": "broken", "red": {JOB: Position(5, 1, 101)}}, RETURNED),
        ({"phase": "broken", "red": {JOB: Position(5, 1, 99)}}, ""),
        ({"phase": "broken", "red": {JOB: Position(5, 2, 101)}}, ""),
        ({"phase": "broken", "red": {f"other{JOB}": Position(5, 1, 101)}}, ""),
        ({"phase": "broken", "occurrences": (Occurrence(Position(5, 2, 101), "abc", ()),)}, RETURNED),
    ],
)
def test_ci_error_returns_only_in_a_run_that_has_the_fix(error, outcome):
    assert (
        judge_runs(CiError("acme/shop", "ci", **error), MERGED_AT, "abcdef", MERGED_AT + WEEK) == outcome
    )


@pytest.mark.parametrize(
    ("job", "error", "counts"),
    [
        ({}, {}, True),
        ({"kind": "no-log"}, {}, False),
        ({"fix": False}, {}, False),
        ({}, {"flaky_by": "rerun"}, False),
    ],
)
def test_known_flake_or_unreadable_failure_is_no_evidence(job, error, counts):
    failure = JobFailure(1, FailedJob(workflow="ci.yml", job="test", **job), "it failed")
    examined = Examined(None, [failure], [Found("key", "group", None)])
    assert bool(find_causes("test", examined, {"group": CiError("acme/shop", "ci", **error)})) == counts

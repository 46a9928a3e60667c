"""Which error owns each failed test of an attempt.

A test stays with the error that has it already. A flaky test has its own error. The other tests of a job have begun to
fail together, and share one.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from itertools import chain
from typing import NamedTuple

from msgspec.structs import replace

from aggregator.base import limits
from aggregator.ci.logs.advice import ADVICE
from aggregator.ci.logs.analyze import KEY_LINES, FailedTest
from aggregator.ci.logs.record import (
    TESTS,
    JobFailure,
    bare_test,
    cause_of_test,
    find_causes,
    fingerprint_of,
    mask_reason,
    name_failure,
)
from aggregator.ci.runs import Run, short_hash
from aggregator.ci.states import flaky
from aggregator.ci.states.passes import stem_of
from aggregator.output.headings import NO_TEST
from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from aggregator.state.ci import TEST_CHARS, CiError

FEW = 3  # if more tests fail together, that says nothing about one of them


class Share(NamedTuple):
    """The part of a failed job that belongs to one error."""

    group: str
    failure: JobFailure  # with only the tests of this error
    record: ErrorRecord
    tests: flaky.Tests


class _Test(NamedTuple):
    key: str
    cause: str  # names an error after this test
    reason: str  # masked
    failed: FailedTest


class Owners:
    """`errors`: by group. `counts_returns`: a test's third separate failure is flaky."""

    def __init__(self, run: Run, errors: Mapping[str, CiError], *, counts_returns: bool = True) -> None:
        self._run, self._counts_returns = run, counts_returns
        self._errors = {
            group: each for group, each in sorted(errors.items()) if each.workflow == run.workflow
        }
        self._having = defaultdict[str, list[str]](list)  # by key of a test: groups
        for group, error in self._errors.items():
            for key in error.test_keys:
                self._having[key].append(group)
        self._adopted: dict[str, str] = {}  # by former cause: the present one
        self._group_of = cache(self._sign)

    def share(self, failures: Sequence[JobFailure]) -> list[Share]:
        tests = [_read_tests(each) for each in failures]
        owners: dict[str, str] = {}  # by key of a test: the cause that names its error
        for failure, own in zip(failures, tests, strict=True):
            for test, cause in self._claim(failure, own):
                owners.setdefault(test.key, cause)
        fresh = [[test for test in own if test.key not in owners] for own in tests]
        self._name_fresh([pair for pair in zip(failures, fresh, strict=True) if pair[1]], owners)
        names = defaultdict[str, dict[str, str]](dict)  # by cause, then by key: its tests in all jobs
        for test in chain.from_iterable(tests):
            names[owners[test.key]].setdefault(test.key, test.failed.name)
        return [
            self._share(
                failure, cause, [each for each in own if owners[each.key] == cause], names[cause]
            )
            for failure, own in zip(failures, tests, strict=True)
            for cause in sorted({owners[test.key] for test in own}) or [self._name_job(failure)]
        ]

    def _claim(self, failure: JobFailure, tests: Sequence[_Test]) -> Iterator[tuple[_Test, str]]:
        """Tests that are no news, each with the cause of its error. The first claim to a test holds."""
        if not tests:
            return
        job = self._run.key_of(failure.job.job, self._run.task)
        causes = dict.fromkeys(
            [*(each.cause for each in tests), *(each.reason for each in tests if each.reason)]
        )
        names = {group: each.cause for group, each in self._errors.items() if each.cause}
        names |= {self._group_of(cause): cause for cause in (*causes, mask_reason(failure))}
        known = {cause: self._errors[group] for group, cause in names.items() if group in self._errors}
        broken = {cause: error for cause, error in known.items() if error.phase == "broken"}
        earlier = [
            (test, names[group]) for test in tests for group in self._having[test.key] if group in names
        ]
        # A job that is read again goes to the errors that it had.
        taken = [cause for cause, error in known.items() if _has_taken(error, self._run, job)]
        yield from ((test, cause) for test, cause in earlier if cause in taken)
        yield from ((test, cause) for cause in taken for test in tests)
        yield from ((test, test.cause) for test in tests if test.cause in broken)
        yield from ((test, cause) for test, cause in earlier if cause in broken)
        for cause in sorted(causes, key=lambda each: -self._find(each).count):
            # Tests that failed with a flaky one the last time, too, are flaky with it.
            keys = self._find(cause).test_keys
            own = [each for each in tests if each.cause == cause or each.key in keys]
            if self._is_flaky(cause, own):
                yield from ((test, cause) for test in own)
        yield from (each for each in earlier if flaky.is_past(self._find(each[1]), self._run, [job]))
        yield from ((test, test.reason) for test in tests if test.reason in broken)
        for cause, error in broken.items():
            # It has too many tests to know them all, or an earlier release stored none.
            if (error.has_more_tests and any(stem_of(key) == stem_of(job) for key in error.red)) or not (
                error.tests or error.starts
            ):
                yield from ((test, cause) for test in tests)

    def _is_flaky(self, cause: str, tests: Sequence[_Test]) -> bool:
        return self._find(cause).was_flaky or len(self._find_starts(cause, tests)) + 1 >= flaky.SEPARATE

    def _find_starts(self, cause: str, tests: Sequence[_Test]) -> tuple[int, ...]:
        """When the earlier separate failures of these tests began."""
        error = self._find(cause)
        starts = set(error.starts if error.test_keys.intersection(each.key for each in tests) else ())
        for test in (each for each in tests if each.cause == cause):
            shared = (self._errors[group] for group in self._having[test.key])
            starts.update(
                each.starts[-1] for each in shared if each.starts and len(each.test_keys) <= FEW
            )
        recent = (each for each in starts if 0 <= self._run.ended - each <= flaky.MONTH)
        return tuple(sorted(recent)) if self._counts_returns else ()

    def _name_fresh(self, jobs: list[tuple[JobFailure, list[_Test]]], owners: dict[str, str]) -> None:
        """Jobs that have a new test in common share their error."""
        jobs.sort(key=lambda job: -len(job[1]))
        choices = find_causes([_narrow(*job) for job in jobs])
        for (_, tests), causes in zip(jobs, choices, strict=True):
            common = next((owners[each.key] for each in tests if each.key in owners), "")
            cause = common or self._choose(causes, tests)
            for test in tests:
                owners.setdefault(test.key, cause)

    def _choose(self, causes: Sequence[str], tests: Sequence[_Test]) -> str:
        """The same failure returns to its issue. Another one avoids used names, whose issues may be declined."""
        keys, reasons = {each.key for each in tests}, {each.reason for each in tests} - {""}

        def rank(cause: str) -> int:
            error = self._find(cause)
            if reasons == {cause}:
                return 0
            if not error.count:
                return 1
            is_alike = 2 * len(keys & error.test_keys) > len(keys)
            return 0 if is_alike or not error.tests else 2

        return min(causes, key=rank)

    def _name_job(self, failure: JobFailure) -> str:
        """An earlier release may have named the error after another key line, which many reasons share.

        Such an error stays with the first reason that it meets.
        """
        ((own,),) = find_causes([failure])
        others = [
            mask_reason(failure._replace(job=replace(failure.job, key_lines=(line,))))
            for line in failure.job.key_lines[1:]
        ]
        others += [cause_of_test(NO_TEST) for line in failure.job.key_lines if NO_TEST in line]
        for former in () if self._find(own).count else others:
            error = self._find(former)
            is_free = self._group_of(former) in self._errors and not (error.starts or error.reasons)
            if _hash_reason(own) in error.reasons or (
                is_free and self._adopted.setdefault(former, own) == own
            ):
                return former
        return own

    def _share(
        self, failure: JobFailure, cause: str, tests: Sequence[_Test], names: Mapping[str, str]
    ) -> Share:
        """The issue shows one record, so each one also names the error's tests in other jobs."""
        part = _narrow(failure, tests)
        keys = frozenset(each.key for each in tests)
        others = [name[: limits.NAME_CHARS] for key, name in names.items() if tests and key not in keys]
        whole = replace(part.job, tests=(*part.job.tests, *others)[:TESTS])
        record = name_failure(part._replace(job=whole), cause)
        reasons = [each.reason for each in tests] or find_causes([failure])[0]
        seen = flaky.Tests(
            cause=cause,
            keys=keys,
            reasons=frozenset(_hash_reason(each) for each in reasons if each),
            has_more=failure.has_more_tests,
            starts=self._find_starts(cause, tests),
        )
        return Share(self._group_of(cause), part, record, seen)

    def _find(self, cause: str) -> CiError:
        return self._errors.get(self._group_of(cause)) or CiError(
            self._run.repository, self._run.workflow
        )

    def _sign(self, cause: str) -> str:
        parts = fingerprint_of(self._run.repository, self._run.path, cause)
        return sign(ErrorRecord(message="", fingerprint=parts)).group


def _hash_reason(reason: str) -> str:
    return short_hash(reason, 4)


def _has_taken(error: CiError, run: Run, job: str) -> bool:
    failed = [each.position for each in error.occurrences if job in each.jobs]
    return any(at and at[:2] == run.position[:2] for at in (*failed, error.red.get(job)))


def _read_tests(failure: JobFailure) -> list[_Test]:
    """The reason of a whole job may be that of any test, unless only one has failed."""
    listed = failure.failed_tests or [FailedTest(name) for name in failure.job.tests]
    tests: list[_Test] = []
    for each in listed:
        reason = each.reason or (failure.reason if len(listed) == 1 and not failure.failed_tests else "")
        alone = failure._replace(job=replace(failure.job, tests=(each.name,)), reason=reason)
        name = bare_test(each.name)
        tests.append(_Test(short_hash(name, TEST_CHARS), cause_of_test(name), mask_reason(alone), each))
    return tests


def _narrow(failure: JobFailure, tests: Sequence[_Test]) -> JobFailure:
    """The failure, as if only these tests had failed."""
    failed = tuple(each.failed for each in tests)
    names = tuple(each.name[: limits.NAME_CHARS] for each in failed[:TESTS])
    if set(names) == set(failure.job.tests) and len(failed) >= len(failure.failed_tests):
        return failure
    lines = tuple((each.line or each.name)[: limits.LOG_LINE_CHARS] for each in failed[:KEY_LINES])
    job = replace(failure.job, tests=names, key_lines=lines, stack_traces=failed[0].stack_traces)
    if names[:1] != failure.job.tests[:1]:  # the category came from the first test
        job = replace(job, category="test_failure", advice=ADVICE["test_failure"])
    excerpt = failed[0].excerpt or failure.excerpt
    return failure._replace(
        job=job, message=lines[0], excerpt=excerpt, reason=failed[0].reason, failed_tests=failed
    )

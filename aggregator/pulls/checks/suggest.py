"""The check and the Python for a project whose operator has set none.

The sandbox starts no `services:`, so a job that has them never becomes a check. Its repository gets no guessed check
either, because the tests that need a database would fail with and without a change, and could not notice a harmful one.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from aggregator.base.text import brief, code_span
from aggregator.ci.logs.facts import read_facts
from aggregator.pulls.checks.guess import find_folder, guess_checks
from aggregator.pulls.checks.workflows import Candidate, Wanted, find_job_with_services, rank_runs
from aggregator.pulls.fix import find_files
from aggregator.pulls.fixers.python.manifest import Unreadable
from aggregator.pulls.fixers.python.project import find_allowed_minors, find_project_pythons
from aggregator.records.record import ErrorRecord

CHECKS = 3  # each one may take minutes to fail
SCRIPT_CHARS = 8_000


class Suggestion(NamedTuple):
    scripts: tuple[str, ...]  # for the shell, the best first; none if the files do not tell
    pythons: tuple[str, ...]  # the best first; none if the project names none


def suggest(files: Mapping[str, str], record: ErrorRecord | None = None, python: str = "") -> Suggestion:
    """The lines of the workflow, then guesses. `python`: a version that the machine has. Call it in a thread."""
    path = _find_failing_file(files, record)
    wanted = Wanted(path, read_facts(record) if record else None, python)
    runs = rank_runs(files, wanted)
    safe = [each for each in runs if not each.has_services]
    if find_job_with_services(files):
        safe, guesses = [each for each in safe if not each.is_doubtful], ()
    else:
        guesses = guess_checks(files, path)
    scripts = [*(each.run.write_script() for each in safe[:1]), *guesses]
    usable = [each for each in dict.fromkeys(scripts) if len(each) <= SCRIPT_CHARS and "\0" not in each]
    return Suggestion(tuple(usable[:CHECKS]), _choose_pythons(files, runs, wanted))


def _find_failing_file(files: Mapping[str, str], record: ErrorRecord | None) -> str:
    frames = record.exceptions[0].frames if record and record.exceptions else []
    return next(filter(None, find_files((each.file for each in reversed(frames)), files)), "")


def describe_fallback(script: str, files: Mapping[str, str], record: ErrorRecord | None) -> str:
    """The note for a draft if a guess replaces this suggested script. It is empty if the script is a guess itself."""
    if script in guess_checks(files, _find_failing_file(files, record)):
        return ""
    return (
        "The check from the project's workflow cannot run in the sandbox, so a guessed check took its place. "
        "It may run other tests than CI does."
    )


def suggest_check(files: Mapping[str, str]) -> str:
    """A script for the shell; empty if the files do not tell."""
    return next(iter(suggest(files).scripts), "")


def why_unsafe(files: Mapping[str, str], repository: str) -> str:
    """Why the node guesses no check; empty if it may. Call it in a thread."""
    if not (found := find_job_with_services(files)):
        return ""
    path, key = (code_span(brief(each)) for each in found)
    return (
        f"the job {key} in {path} needs services, which the sandbox does not start. "
        "Give the coding agent a check that needs no service: "
        f"`aggregator config set pulls.checks.{repository or 'OWNER/REPOSITORY'} 'COMMAND'`"
    )


def find_other_pythons(
    files: Mapping[str, str], record: ErrorRecord | None, preferred: Sequence[str]
) -> tuple[str, ...]:
    """The versions that may replace the `preferred` ones on a machine that lacks them. Call it in a thread.

    If a Dockerfile pins 3.13, CI tests 3.10 and the metadata allows 3.10 to 3.13, they are 3.10, 3.12 and 3.11.
    """
    if not preferred:
        return ()
    path = _find_failing_file(files, record)
    tested = [version for each in rank_runs(files, Wanted(path)) for version in each.run.pythons]
    try:
        allowed = [f"3.{minor}" for minor in find_allowed_minors(find_folder(files, path), files)]
    except Unreadable:
        allowed = []

    def distance(version: str) -> int:
        return abs(int(version[2:]) - int(preferred[0][2:]))

    found = dict.fromkeys([*sorted(tested, key=distance), *sorted(allowed, key=distance)])
    return tuple(version for version in found if version not in preferred)


def _choose_pythons(files: Mapping[str, str], runs: list[Candidate], wanted: Wanted) -> tuple[str, ...]:
    """Those that the project allows, and first those that its job tests."""
    if not any(name.endswith(".py") for name in files):
        return ()
    try:
        allowed, _ = find_project_pythons(find_folder(files, wanted.path), files)
    except Unreadable:
        allowed = ()
    failed = runs[0].run.pythons if runs and runs[0].has_failed else []
    runs = [each for each in runs if not each.has_services] or runs
    tested = [version for each in runs if each.job == runs[0].job for version in each.run.pythons]
    tested = [version for version in tested if version in allowed or not allowed]
    return tuple(
        dict.fromkeys([*failed, *tested, *sorted(allowed, key=lambda each: each != wanted.python)])
    )

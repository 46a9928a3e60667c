"""The check and the Python for a project whose operator has set none."""

from collections.abc import Mapping
from typing import NamedTuple

from aggregator.ci.facts import read_facts
from aggregator.pulls.checks.guess import find_folder, guess_checks
from aggregator.pulls.checks.workflows import Candidate, Wanted, rank_runs
from aggregator.pulls.fix import find_files
from aggregator.pulls.fixers.python_manifest import Unreadable
from aggregator.pulls.fixers.python_project import find_project_pythons
from aggregator.records.record import ErrorRecord

CHECKS = 3  # each one may take minutes to fail
SCRIPT_CHARS = 8_000


class Suggestion(NamedTuple):
    scripts: tuple[str, ...]  # for the shell, the best first; none if the files do not tell
    pythons: tuple[str, ...]  # the best first; none if the project names none


def suggest(files: Mapping[str, str], record: ErrorRecord | None = None, python: str = "") -> Suggestion:
    """The lines of the workflow, then guesses. `python`: a version that the machine has. Call it in a thread."""
    frames = record.exceptions[0].frames if record and record.exceptions else []
    path = next(filter(None, find_files((each.file for each in reversed(frames)), files)), "")
    wanted = Wanted(path, read_facts(record) if record else None, python)
    runs = rank_runs(files, wanted)
    scripts = [*(each.run.write_script() for each in runs[:1]), *guess_checks(files, path)]
    usable = [each for each in dict.fromkeys(scripts) if len(each) <= SCRIPT_CHARS and "\0" not in each]
    return Suggestion(tuple(usable[:CHECKS]), _choose_pythons(files, runs, wanted))


def suggest_check(files: Mapping[str, str]) -> str:
    """A script for the shell; empty if the files do not tell."""
    return next(iter(suggest(files).scripts), "")


def _choose_pythons(files: Mapping[str, str], runs: list[Candidate], wanted: Wanted) -> tuple[str, ...]:
    """Those that the project allows, and first those that its job tests."""
    if not any(name.endswith(".py") for name in files):
        return ()
    try:
        allowed, _ = find_project_pythons(find_folder(files, wanted.path), files)
    except Unreadable:
        allowed = ()
    failed = runs[0].run.pythons if runs and runs[0].has_failed else []
    tested = [version for each in runs if each.job == runs[0].job for version in each.run.pythons]
    tested = [version for version in tested if version in allowed or not allowed]
    return tuple(
        dict.fromkeys([*failed, *tested, *sorted(allowed, key=lambda each: each != wanted.python)])
    )

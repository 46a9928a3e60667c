"""Applies this machine's file of patterns to the errors of programs."""

import sys
from collections.abc import Callable

import structlog

from aggregator.base.text import escape_controls, prose
from aggregator.ci.logs.facts import read_facts
from aggregator.ci.logs.patterns import Matcher, Pattern
from aggregator.pulls.causes.own import describe_category, match_category
from aggregator.records.record import ErrorRecord
from node.ci.patterns import SIMPLIFY, describe_disabled, find_patterns_file, load_matchers
from node.config.load import ConfigError, Loaded

log = structlog.get_logger("pulls")


def log_problem(problem: str) -> None:
    log.warning("cannot use ci.patterns", reason=problem)


def print_problem(problem: str) -> None:
    print(f"warning: {escape_controls(problem)}", file=sys.stderr)


class OwnCategories:
    """Its methods read the file, so a node calls them in a thread. `warn` gets each problem once."""

    def __init__(
        self, settings: Callable[[], Loaded], warn: Callable[[str], None] = print_problem
    ) -> None:
        self._settings, self._warn = settings, warn
        self._matchers: list[Matcher] = []
        self._warned: set[str] = set()

    def read(self) -> list[Matcher]:
        """The last valid tables stay in force, so that a typo does not lift `fix = false`."""
        try:
            self._matchers = load_matchers(find_patterns_file(self._settings()), self._matchers)
        except ConfigError as error:
            self._warn_once(str(error))
        return self._matchers

    def find(self, record: ErrorRecord) -> Pattern | None:
        self.read()
        return self.match(record)

    def match(self, error: ErrorRecord | str) -> Pattern | None:
        """Like `find`, for many errors after one `read`."""
        found = match_category(error, self._matchers)
        for problem in describe_disabled(self._matchers):
            self._warn_once(f"{problem}; {SIMPLIFY}")
        return found

    def name_category(self, error: ErrorRecord | str) -> str:
        """Like `match`, and also for a failed CI job. Empty if the category is not the team's."""
        if isinstance(error, ErrorRecord) and (job := read_facts(error)):
            is_own = any(each.pattern.category == job.category for each in self._matchers)
            return job.category if is_own else ""
        found = self.match(error)
        return found.category if found else ""

    def describe(self, record: ErrorRecord) -> str:
        """A paragraph for the issue, or nothing."""
        found = self.find(record)
        return prose(describe_category(found)) if found else ""

    def _warn_once(self, problem: str) -> None:
        if problem not in self._warned:
            self._warned.add(problem)
            self._warn(problem)

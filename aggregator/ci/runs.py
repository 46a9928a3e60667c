"""Runs and jobs of GitHub Actions as values, and which runs are watched. Times are Unix seconds on GitHub's clock."""

import re
from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase
from hashlib import blake2b
from typing import NamedTuple

import msgspec

from aggregator.github.calls import OWN_BRANCHES
from aggregator.state.ci import Position

RED = frozenset({"failure", "timed_out", "startup_failure"})  # conclusions
# Our own writes can start runs with such events. An issue about their failure would start them again, without end.
IGNORED_EVENTS = (
    "issues",
    "issue_comment",
    "label",
    "discussion",
    "discussion_comment",
    "pull_request_review",
    "pull_request_review_comment",
)
# Only these edit an issue when a failure repeats. Others, such as `workflow_run`, may follow from that edit.
EDITING_EVENTS = ("push", "schedule")
MANUAL_EVENTS = ("workflow_dispatch", "repository_dispatch")
TAGS = "t"  # begins the `branch_key` of tags
COMMIT_CHARS = 12
JOB_CHARS, STEM_CHARS = 9, 3  # of a job's key, after the part that names the branch

_HASH = re.compile(
    r"(?i)[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|(?:(?<![0-9a-z])|(?<=-g))[0-9a-f]{7,64}(?![0-9a-z])"
)
_NUMBER = re.compile(r"\d+")
# These two read a text whose numbers are all 0.
_LONG_VERSION = re.compile(r"0(?:\.0){2,9}")
_MONTH = (
    r"(?:jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?"
    r"|sep(?:t|tember)?|oct(?:ober)?|(?:nov|dec)(?:ember)?)"
)
_DATE = re.compile(
    r"(?i)\b(?:(?:mon|tues?|wed(?:nes)?|thu(?:rs)?|fri|sat(?:ur)?|sun)(?:day)?,? )?"
    rf"(?:{_MONTH}[ .-]{{1,2}})?0(?:st|nd|rd|th| ?[ap]m)?(?:[ -]{_MONTH})?\b"
)


class Run(msgspec.Struct, frozen=True, kw_only=True):
    """One attempt of a run."""

    repository: str  # lower case
    id: int
    number: int
    attempt: int = 1
    path: str
    name: str = ""
    event: str = "push"
    branch: str
    on_default: bool = True  # whether that is the default branch
    from_fork: bool = False
    commit: str
    conclusion: str  # empty: it has not finished
    created: int = 0
    started: int
    ended: int
    site: str = ""  # address of the repository's pages
    title: str = ""  # as the list of runs shows it
    is_tag: bool = False  # `branch` names a tag
    status: str = ""  # such as `in_progress`, `queued`, or `waiting` for an approval

    @property
    def workflow(self) -> str:
        """A short name for the workflow's file. Its display name may change with each run."""
        return workflow_key(self.path)

    @property
    def position(self) -> Position:
        return Position(self.number, self.attempt, self.started)

    @property
    def is_green(self) -> bool:
        return self.conclusion == "success"

    @property
    def is_red(self) -> bool:
        return self.conclusion in RED

    @property
    def tests_other_branch(self) -> bool:
        """A pull request from the default branch has its name and commit, but tests the merge into another one."""
        return self.on_default and self.event.startswith("pull_request")

    @property
    def why_ignored(self) -> str:
        """Why its failure is no error; empty: it is one. An ignored run that is green may still end an error."""
        # The actor does not tell: a merged update that breaks the default branch is an error.
        if self.path.startswith("dynamic/dependabot/") or self.branch.startswith("dependabot/"):
            return "it belongs to Dependabot"
        return f"the event `{self.event}` started it" if self.event in IGNORED_EVENTS else ""

    @property
    def is_ignored(self) -> bool:
        return bool(self.why_ignored)

    @property
    def branch_key(self) -> str:
        """A short name for its line of history: a branch, or all tags that differ only in numbers."""
        if self.is_tag:
            return TAGS + short_hash(mask_numbers(self.branch), 4)
        return "" if self.on_default else hash_branch(self.branch)

    @property
    def title_key(self) -> str:
        return short_hash(mask_numbers(self.title), 4)

    @property
    def task(self) -> str:
        """The `title_key` of a manual run with a title of its own. Empty: it does what the workflow always does."""
        has_title = self.title not in ("", self.name, self.path)
        return self.title_key if has_title and self.event in MANUAL_EVENTS else ""

    def key_of(self, job: str, task: str = "") -> str:
        """A short name for a job on this branch. Jobs of one matrix share its beginning."""
        stem = short_hash(re.split(r" \(| / ", job)[0], STEM_CHARS)
        return self.branch_key + stem + short_hash(job + task, JOB_CHARS - STEM_CHARS)

    def siblings(self, runs: Iterable[Run]) -> list[Run]:
        """The other runs of this workflow, line and task that are green or red, the oldest first."""
        line, task, title = self.branch_key, self.task, self.title_key
        found = (
            each
            for each in runs
            if (each.path, each.from_fork) == (self.path, False)
            and each.branch_key == line
            and (each.task == task or each.title_key == title)
            and not each.tests_other_branch
            and (self.is_ignored or not each.is_ignored)
            and each.id != self.id
            and (each.is_green or each.is_red)
        )
        return sorted(found, key=lambda each: each.number)


class Step(NamedTuple):
    name: str
    conclusion: str


class Job(msgspec.Struct, frozen=True):
    id: int
    name: str  # with the values of its matrix
    conclusion: str
    started: int = 0
    ended: int = 0
    step: str = ""  # the first one that failed or was cancelled
    step_started: int = 0
    has_run: bool = True  # a runner took it
    check: int = 0  # id of its check run
    steps: tuple[Step, ...] = ()
    is_running: bool = False
    runner: str = ""  # the name of its runner, if that is self-hosted

    @property
    def seconds(self) -> int:
        return max(0, self.ended - self.started) if self.started else 0


class Scope(NamedTuple):
    """The watched runs, as patterns of a shell. A workflow matches by its name, its file, or that file's stem."""

    branches: Sequence[str] = ()  # besides the default branch and the tags
    workflows: Sequence[str] = ()  # empty: all
    excluded: Sequence[str] = ()

    def why_not(self, run: Run) -> str:
        """Why a run neither begins nor ends an error; empty: it is watched."""
        if run.from_fork:
            return "it comes from a fork"
        if run.tests_other_branch:
            return "it checks a pull request into another branch"
        if run.branch.startswith(OWN_BRANCHES):
            return "it checks a fix of error-aggregator"
        is_listed = any(fnmatchcase(run.branch, each) for each in self.branches)
        if not (run.on_default or run.is_tag or is_listed):
            return "its branch is not the default branch, and ci.branches does not list it"
        return "" if self.includes(run.path, run.name) else "the settings exclude its workflow"

    def includes(self, path: str, name: str) -> bool:
        file = path.rpartition("/")[2]
        names = [each.lower() for each in (path, file, file.rpartition(".")[0], name)]

        def is_in(patterns: Sequence[str]) -> bool:
            lower = [each.lower() for each in patterns]
            return any(
                each == pattern or fnmatchcase(each, pattern) for pattern in lower for each in names
            )

        return (not self.workflows or is_in(self.workflows)) and not is_in(self.excluded)


def workflow_key(path: str) -> str:
    return short_hash(path, 16)


def hash_branch(name: str) -> str:
    """The `branch_key` of a branch other than the default one."""
    return short_hash(name, 5)


def mask_numbers(text: str) -> str:
    """A title or tag without its numbers, hashes and dates."""
    for expression in (_HASH, _NUMBER, _DATE):
        text = expression.sub("0", text)
    return _LONG_VERSION.sub("0.0", text)


def without_matrix(job: str) -> str:
    """`test` for `test (3.12, ubuntu)`."""
    return re.sub(r" \([^)]*\)?", "", job)


def short_hash(text: str, size: int) -> str:
    return blake2b(text.encode(errors="replace")).hexdigest()[:size]

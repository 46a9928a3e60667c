"""Finds the runs and jobs of a workflow that a pushed fix and its pull request may start.

Filters on paths and on types of activity are not read, so they never rule out a run.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from aggregator.ci.workflows import ParsedWorkflow, as_map, list_words
from aggregator.pulls.checks.expressions import Values, may_run

# GitHub takes the workflow and the code for these events from a trusted branch, and not from the change.
_TRUSTED_EVENTS = ("pull_request_target", "workflow_run")
_REVIEW_EVENTS = ("pull_request_review", "pull_request_review_comment")
_PATTERN_PART = re.compile(r"\*\*/?|\[[\w.-]+\]|\\\W|.")
_WILDCARDS = {"**/": "(?:.*/)?", "**": ".*", "*": "[^/]*", "?": "?", "+": "+"}
_MOST_WILDCARDS = 4  # A pattern with more wildcards could take very long to match.
_STATUS = re.compile(r"(?i)\b(?:always|success|failure|cancelled)\(\s*\)")
# A fix never comes from a bot that updates dependencies, and never publishes a release.
_NEVER_TRUE = re.compile(
    r"github\.(?:actor|event\.pull_request\.user\.login) *== *'(?:dependabot|renovate)\[bot\]'"
    r"|github\.event\.action *== *'(?:published|released)'"
)


class Push(NamedTuple):
    branch: str
    base: str  # The pull request goes into this branch. It is empty if it is unknown.
    only_trusted_events: bool = False  # The workflows come from a branch that does not get the change.


class Run(NamedTuple):
    values: Values  # A job's `if` is evaluated with these values.
    checks_out_change: bool


def list_runs(workflow: ParsedWorkflow, push: Push) -> Iterator[Run]:
    for event, filters in workflow.events.items():
        is_trusted = event in _TRUSTED_EVENTS
        values = _describe_event(event, as_map(filters), push)
        if values is None or (push.only_trusted_events and not is_trusted):
            continue
        # The default branch needs only a name that differs from the name of the fix's branch.
        common = {"github.event_name": event, "github.event.repository.default_branch": "default"}
        yield Run({**common, **values}, checks_out_change=not is_trusted)


def _describe_event(event: str, filters: Mapping[str, Any], push: Push) -> Values | None:
    """Returns what is certain about the event, or None if the fix does not cause it.

    GitHub ignores filters on `create` and on the events of reviews.
    """
    pull = {"github.head_ref": push.branch, "github.event.pull_request.merged": "false"}
    if event == "create" or (
        event == "push" and not _is_for_tags(filters) and _admits(filters, push.branch)
    ):
        ref = f"refs/heads/{push.branch}"
        return {
            "github.ref": ref,
            "github.event.ref": ref if event == "push" else push.branch,
            "github.ref_name": push.branch,
            "github.ref_type": "branch",
        }
    if event in _REVIEW_EVENTS or (event == "pull_request" and _admits(filters, push.base)):
        return pull | {
            "github.ref": "refs/pull/0/merge",
            "github.ref_name": "0/merge",
            "github.ref_type": "branch",
        }
    if event == "pull_request_target" and _admits(filters, push.base):
        return pull
    if event == "workflow_run" and _admits(filters, push.branch):
        return {"github.event.workflow_run.head_branch": push.branch}
    return None


def _is_for_tags(filters: Mapping[str, Any]) -> bool:
    kinds = {name.removesuffix("-ignore") for name in filters}
    return "tags" in kinds and "branches" not in kinds


def _admits(filters: Mapping[str, Any], branch: str) -> bool:
    """The last matching pattern decides, as on GitHub."""
    if not branch:
        return True
    is_allow_list = "branches" in filters
    is_admitted = not is_allow_list
    for pattern in list_words(filters.get("branches" if is_allow_list else "branches-ignore")):
        admits = is_allow_list != pattern.startswith("!")
        if _matches(pattern.removeprefix("!"), branch, if_unsure=admits):
            is_admitted = admits
    return is_admitted


def _matches(pattern: str, branch: str, if_unsure: bool) -> bool:
    """In GitHub's patterns, `?`, `+` and `[0-9]` mean what they mean in a regular expression."""
    parts: list[str] = _PATTERN_PART.findall(pattern)
    if sum(part in _WILDCARDS for part in parts) > _MOST_WILDCARDS:
        return if_unsure
    translated = (_WILDCARDS.get(part) or (part if len(part) > 1 else re.escape(part)) for part in parts)
    try:
        return bool(re.fullmatch("".join(translated), branch))
    except re.PatternError:
        return if_unsure


def list_started_jobs(workflow: ParsedWorkflow, values: Values) -> list[str]:
    """Returns the keys of the jobs that GitHub does not certainly skip."""
    jobs = workflow.jobs
    skipped = {key for key, job in jobs.items() if not _may_start(str(job.get("if", "true")), values)}
    # A job is skipped along with a job that it needs, unless its `if` calls a function such as `always()`.
    needs = {
        key: list_words(job.get("needs"))
        for key, job in jobs.items()
        if not _STATUS.search(str(job.get("if")))
    }
    while more := {key for key in needs.keys() - skipped if skipped.intersection(needs[key])}:
        skipped |= more
    return [key for key in jobs if key not in skipped]


def _may_start(condition: str, values: Values) -> bool:
    if "${{" in condition and condition != condition.strip():
        return True  # GitHub reads an expression with a trailing line break as a text, which is true.
    # The change decides whether earlier jobs fail, so `failure()` may be true.
    condition = _NEVER_TRUE.sub("false", _STATUS.sub("unknown", condition))
    return may_run({"if": condition}, values)

"""The list of all calls to GitHub, each with the function that carries it out."""

from collections.abc import Awaitable, Callable
from typing import Any

from aggregator.ci.calls import ListRuns
from aggregator.github.calls import (
    AddAssignees,
    AddComment,
    AddLabels,
    AdvanceClaim,
    Call,
    CreateClaim,
    CreateIssue,
    DuplicateOf,
    EditIssue,
    HighestNumber,
    ListComments,
    ListIssues,
    ListNewer,
    ReadClaim,
    ReadHead,
    ReadIssue,
    ReadReopening,
    ReadRights,
    ReadTimeline,
    RemoveLabel,
)
from aggregator.issues.code.calls import CompareCommits, ReadBlame, ReadObjects
from aggregator.issues.life.changes import ListChangedIssues
from aggregator.issues.same_bug.open_issues import ListOpenIssues
from aggregator.issues.text.source import ReadTree
from aggregator.issues.triage.comments import ListNewComments
from aggregator.pulls.calls import CreatePull
from node.ci import actions
from node.github import blame, claims, comments, issues, open_issues, source, timeline
from node.github.repository import Session, read_rights
from node.pulls.github import handlers as pull_handlers

HANDLERS: dict[type[Call[Any]], Callable[[Session, Any], Awaitable[Any]]] = {
    ReadClaim: claims.read_head,
    CreateClaim: claims.create_claim,
    AdvanceClaim: claims.advance_claim,
    ListIssues: issues.list_issues,
    ListChangedIssues: issues.list_changed_issues,
    HighestNumber: issues.read_highest_number,
    ListNewer: issues.list_newer,
    ListOpenIssues: open_issues.list_open_issues,
    ReadIssue: issues.read_issue,
    CreateIssue: issues.create_issue,
    EditIssue: issues.edit_issue,
    ListComments: issues.list_comments,
    AddComment: issues.add_comment,
    AddAssignees: issues.add_assignees,
    DuplicateOf: issues.read_duplicate_of,
    ListNewComments: comments.list_new_comments,
    ReadTree: source.read_tree,
    ReadObjects: blame.read_objects,
    ReadBlame: blame.read_blame,
    CompareCommits: blame.compare_commits,
    ReadRights: read_rights,
    ReadHead: source.read_head,
    ReadReopening: timeline.read_reopening,
    ReadTimeline: timeline.read_timeline,
    AddLabels: issues.add_labels,
    RemoveLabel: issues.remove_label,
    **actions.HANDLERS,
    **pull_handlers.HANDLERS,
}
# Filing an issue needs none of these.
POLLS = frozenset(
    {
        ListChangedIssues,
        ListNewComments,
        ReadTimeline,
        *actions.HANDLERS,
        *pull_handlers.POLLS,
    }
)
# These are the slowest, so they have a lane of their own.
SLOW_POLLS: list[type[Call[Any]]] = [
    ListRuns,
]
# Filing gives up on these if they are slow. They have their own lane, so that it can go on at once.
OPTIONAL = frozenset({ReadObjects, ReadBlame, CompareCommits})
# This list is optional, too. It has another lane, so that a slow page cannot cost an issue its blame and owners.
OPTIONAL_LISTS = frozenset({ListOpenIssues})
# A 403 or 404 for one of these lists concerns the whole repository, and not one issue.
WHOLE_REPOSITORY = (ListIssues, ListChangedIssues, ListRuns)
# Their claims leave no time for a second try.
CLAIMED = [
    CreateIssue,
    CreatePull,
]

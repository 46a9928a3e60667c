"""Answers of the control socket that only read."""

from node.api.errors.queries import ErrorQueries
from node.api.fleet.status import NoFleetError, StatusQueries, find_losses, summary_of
from node.api.issues.queries import IssueQueries
from node.api.jobs import JobQueries
from node.api.releases.queries import ReleaseQueries
from node.ci.api import CiQueries
from node.pulls.api import PullQueries

__all__ = ["NoFleetError", "Queries", "find_losses", "summary_of"]


class Queries(
    PullQueries,
    CiQueries,
    StatusQueries,
    ReleaseQueries,
    ErrorQueries,
    IssueQueries,
    JobQueries,
):
    """All queries. Each topic has its own file."""

"""The open issues of a repository, which the new issues of one run share."""

from dataclasses import dataclass

from aggregator.github.calls import Call, Issue

PAGES = 5  # Each page has 100 issues or pull requests.
BODY_CHARS = 20_000
SECONDS = 6.0  # One run may spend this long on reading the open issues and on searching them.


class ListOpenIssues(Call[tuple[Issue, ...]], frozen=True):
    """The newest open issues with any labels, without pull requests. It reads at most `PAGES` pages.

    Each body is cut after `BODY_CHARS` characters. Raises `NotSent` if the pages take longer than `seconds` together.
    """

    repository: str
    seconds: float


@dataclass
class OpenIssues:
    """Each run begins with a new instance, so it reads the list at most once, even if the request fails."""

    of_people: list[Issue] | None = None  # It is None until the first new issue needs the list.
    seconds_spent: float = 0.0

"""The requests about a repository's code. Each one gives up after a few seconds, and then raises `NotSent`."""

from collections.abc import Mapping
from typing import NamedTuple

from aggregator.github.calls import Call
from aggregator.state.provenance import LastChange


class GitObject(NamedTuple):
    id: str  # For a tag, this is the id of its commit.
    text: str | None = None  # None unless it is a text file that GitHub returns whole


class ReadObjects(Call[Mapping[str, GitObject]], frozen=True):
    """The objects that exist, by their expressions, such as `tags/v1.4` or `HEAD:README.md`. One request."""

    repository: str
    expressions: tuple[str, ...]


class ReadBlame(Call[tuple[LastChange, ...]], frozen=True):
    """The last change of each line that exists at this commit, not yet redacted. One request."""

    repository: str
    commit: str
    lines: tuple[tuple[str, int], ...]  # path and number


class CompareCommits(Call[frozenset[str]], frozen=True):
    """The commits that `head` has and `base` lacks. GitHub lists at most 250. One request."""

    repository: str
    base: str
    head: str

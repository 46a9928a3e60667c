"""The requests for further rounds on a pull request. The words of people stay on GitHub."""

from typing import Literal

import msgspec


class RoundRequest(msgspec.Struct, frozen=True, omit_defaults=True):
    """A `/fix`, or a review that requests changes. Each is a decision of its own, so none overwrites another."""

    group: str
    id: int  # of the comment or review
    number: int  # of the issue or pull request that has it
    author: str
    at: int  # Unix seconds
    pull: int = 0  # the pull request that was open then
    is_review: bool = False
    state: Literal["new", "taken", "answered"] = "new"  # taken: it waits for a new pull request
    series: int = 0  # unless it is new: the `PullRound.number` for which its words hold
    has_command: bool = False  # of a review: its text or one of its inline comments begins with `/fix`
    carried: tuple[int, ...] = ()  # the author's reviews of `pull` whose inline comments belong to it

    @property
    def says_fix(self) -> bool:
        return self.has_command or not self.is_review

    @property
    def name(self) -> str:
        return f"{'review' if self.is_review else 'comment'}-{self.id}"


class Round(msgspec.Struct, frozen=True, omit_defaults=True):
    """It is recorded before the agent starts, so that any filer can bring it to an end."""

    requests: tuple[str, ...]  # their names; none: red checks have started it
    attempt: int  # of the `PullRecord` at its start
    head: str  # of the branch at its start
    base: str  # the newest commit of the base branch then
    runs: str  # hash of the agent's runs before it
    replaces: bool = False  # it makes a new draft, because of a conflict
    closes: bool = False  # that draft has passed its check


class Conversation(msgspec.Struct, frozen=True, omit_defaults=True):
    number: int = 0  # of the pull request
    rounds: int = 0  # that have begun
    running: Round | None = None
    had_automatic: bool = False
    is_revised: bool = False  # a round has pushed, so commits of people may lie below ours
    has_failed: bool = False  # the last round pushed nothing, so `/fix` without words repeats it
    earlier: tuple[int, ...] = ()  # the last pull requests of the group before this one

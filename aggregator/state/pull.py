"""The value of a `pull` decision. Other nodes refuse further fields and states, so those need a new kind."""

from typing import Any, Literal

import msgspec


class PullRecord(msgspec.Struct, frozen=True, omit_defaults=True):
    """The pull request about one group, or why there is none.

    | state | meaning |
    |---|---|
    | none | there is none so far: `why`. The node looks again |
    | assigned | Copilot has the issue; `number` is its pull request, once it has one |
    | refused | there is none, and none will be proposed: `why` |
    | waiting | for an operator, or for the pull request `after`, which changes the same files |
    | draft, ready | it is open |
    | failed | it is open; its checks failed, and a person must decide |
    | merged, merged-changed | as we proposed it, or with commits of people |
    | rejected, ignored | closed by a person, or by us because nobody looked at it |
    """

    state: Literal[
        "none",
        "assigned",
        "refused",
        "waiting",
        "draft",
        "ready",
        "failed",
        "merged",
        "merged-changed",
        "rejected",
        "ignored",
    ]
    fixer: str = ""
    at: int = 0  # Unix seconds: when it was proposed
    number: int = 0
    attempt: int = 0  # commits that we have proposed
    head: str = ""  # the last one of them
    title: str = ""
    files: tuple[str, ...] = ()  # that it changes
    checks: Literal["", "green", "red"] = ""  # how they ended for the first time; empty: undecided
    why: str = ""
    after: int = 0
    reopened: bool = False  # by a person, so we do not close it for its age
    releases: tuple[tuple[int, str], ...] = ()  # that failed before the merge, each with its user id

    @property
    def is_open(self) -> bool:
        return self.state in ("draft", "ready", "failed") or (
            self.state == "assigned" and self.number > 0
        )


def read_pull(value: Any) -> PullRecord | None:
    """The value of a `pull` decision; None if there is none."""
    try:
        return msgspec.convert(value, PullRecord)
    except msgspec.ValidationError:
        return None

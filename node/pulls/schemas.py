"""The answer of `GET /v1/pulls`."""

import msgspec


class PullRow(msgspec.Struct, frozen=True):
    """The pull request about an error, or why there is none."""

    repository: str
    group: str
    title: str  # of the error
    state: str  # see `aggregator.state.PullRecord`
    number: int  # 0: there is none
    url: str
    fixer: str
    at: str
    attempt: int
    checks: str  # green, red, skipped (none has run), cancelled; empty: undecided
    files: tuple[str, ...]
    why: str
    needs_approval: bool = False
    failed_checks: tuple[str, ...] = ()
    skipped_checks: tuple[str, ...] = ()
    conflict: bool = False
    changes_requested_by: tuple[str, ...] = ()
    turned_back: bool = False  # a person has made it a draft again
    outcome: str = ""  # of a merged fix: quiet, returned, reverted; empty: not known

    @property
    def remarks(self) -> list[str]:
        """What people must know besides its state."""
        is_open = self.state in ("draft", "ready", "failed")
        applies = {
            f"checks {self.checks or 'pending'}": (is_open and self.checks != "green")
            or (self.state, self.checks) == ("assigned", "red"),
            "conflict": self.conflict,
            "changes requested": self.changes_requested_by,
            "held by a person": self.turned_back,
            "needs approval": is_open and self.needs_approval,
            "error returned": self.outcome == "returned",
            "reverted": self.outcome == "reverted",
        }
        return [text for text in applies if applies[text]]

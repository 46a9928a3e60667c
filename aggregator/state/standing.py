"""How an open pull request stands now."""

import msgspec


class Standing(msgspec.Struct, frozen=True, omit_defaults=True):
    number: int = 0
    head: str = ""  # the commit that the checks and the conflict are about
    attempt: int = 0  # of its `PullRecord` at that time
    pushed_at: int = 0  # Unix seconds when a further commit was noticed
    checks: str = ""  # green, red, skipped (none has run), cancelled; empty: undecided
    failed: tuple[str, ...] = ()  # names of checks
    skipped: tuple[str, ...] = ()
    conflict: bool = False
    reviewers: tuple[str, ...] = ()  # whose requests for changes stand
    was_ready: bool = False  # on GitHub, so only a person marks it as ready again
    turned_back: bool = False  # into a draft, by a person
    announced: int | None = None  # the last attempt that was reported as ready
    only_apps_failed: bool = False  # the checks are red, but no workflow is, so there is no log
    named_stuck: bool = False  # a comment has named the checks that wait
    is_reviewed: bool = False  # it has a review or an inline comment, which may say `/fix`

    @property
    def has_passed(self) -> bool:
        return self.checks in ("green", "skipped")

    @property
    def is_blocked(self) -> bool:
        return self.checks == "red" or self.conflict or bool(self.reviewers) or self.turned_back

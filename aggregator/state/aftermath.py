"""The outcome of a merged fix, and its revert."""

import msgspec

from aggregator.state.fixes import Moment


class RevertOrder(msgspec.Struct, frozen=True, omit_defaults=True):
    thread: int  # the issue or pull request that gets the answers
    at: Moment
    by: str = ""  # login; empty: the fleet
    evidence: str = ""  # Markdown about the job that the merge broke
    fix_requests: int = 0  # how often people had asked for a fix until then
    told: str = ""  # names the last answer


class Aftermath(msgspec.Struct, frozen=True, omit_defaults=True):
    """It outlasts the `PullRecord` of the fix, which the next pull request for that error replaces."""

    commit: str = ""  # that the merge left at the head of the branch
    parent: str = ""  # the head before the merge; empty until it is needed
    title: str = ""  # a hash of the fix's title
    releases: tuple[tuple[int, str], ...] = ()  # see `PullRecord`
    outcome: str = ""  # quiet, returned, or untold if there is nothing to say; empty: not known yet
    cleared: tuple[int, ...] = ()  # ids of red runs of the merge that justify no revert
    is_harmless: bool = False  # all runs of the merge have ended, and none justifies a revert
    revert: RevertOrder | None = None  # the latest one
    branch: str = ""  # The fix was merged into this branch. It is empty for the default branch.

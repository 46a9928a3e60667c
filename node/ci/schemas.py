"""The answer of `GET /v1/ci`."""

import msgspec


class WorkflowRow(msgspec.Struct, frozen=True, kw_only=True):
    """The health of a workflow over its last 120 runs on the default branch. Rates are from 0 to 1."""

    repository: str
    path: str
    name: str
    url: str  # of its latest run
    red_since: str | None  # RFC 3339; None: it is green
    runs: int
    success_rate: float
    flaky_rate: float
    usual_seconds: int | None
    seconds_to_green: int | None
    falling: bool  # the success rate of its last 20 runs is far below that of those before
    recent: list[str]  # its last 30 runs, the oldest first: green, red or flaky
    errors: list[str]  # names of those that are broken, or flaky too often
    # These are the failed jobs of each error, such as `lint` or `test (3.13) +2`.
    jobs: dict[str, str] = {}

    @property
    def shown_errors(self) -> list[str]:
        """The page and the command line name these errors, and count the others."""
        return self.errors[:5]


class CiHealth(msgspec.Struct, frozen=True):
    enabled: bool
    workflows: list[WorkflowRow]  # the red ones first
    troubles: dict[str, str]  # by repository: why its runs are not read, as far as this machine knows

"""Each run of a coding agent costs money. The filer records it for the fleet before it starts.

So neither a failure, nor a restart, nor another filer repeats it within a day. A run counts with all that it may cost,
because only the sandbox knows the real amount, and it may die before it tells. Only a clean end with a known price
corrects the amount.
"""

from aggregator.base.times import DAY
from aggregator.github.calls import Steps, save_decision
from aggregator.state import SharedState, kinds
from aggregator.state.fixes import AgentRun

RAN = "the coding agent has run, and its result waits for GitHub; another machine would wait for a day"
MOST_CENTS = 10**8  # of one run; the sandbox may report any number
KEPT = 20  # runs of one error, because other nodes refuse a large decision


def record_run(
    shared: SharedState, group: str, repository: str, dollars: float, now: float
) -> Steps[None]:
    runs = [
        *_recent(shared.read(kinds.AGENT, group, repository), now),
        AgentRun(int(now), round(dollars * 100)),
    ]
    if len(runs) > KEPT:
        runs[:2] = [AgentRun(runs[1].at, runs[0].cents + runs[1].cents)]
    return save_decision(kinds.AGENT, group, repository, value=runs)


def correct_run(
    shared: SharedState, group: str, repository: str, at: float, cents: int | None
) -> Steps[None]:
    """Record the real cost of the run that began `at`. None: the agent has not started, so there was no run."""
    runs = _recent(shared.read(kinds.AGENT, group, repository), at)
    if places := [place for place, run in enumerate(runs) if run.at == int(at)]:
        if cents is None:
            del runs[places[-1]]
        elif cents >= 0:
            runs[places[-1]] = AgentRun(int(at), min(cents, MOST_CENTS))
        yield from save_decision(kinds.AGENT, group, repository, value=runs)


def has_run_today(shared: SharedState, group: str, repository: str, now: float) -> bool:
    """A person who resets or approves the fix allows another run. So does the end of a pull request in its way."""
    record = shared.read(kinds.PULL, group, repository)
    if record is None or record.state == "waiting":
        return False
    return bool(_recent(shared.read(kinds.AGENT, group, repository), now))


def why_too_costly(shared: SharedState, attempt: float, day: float, now: float) -> str:
    """Why the fleet cannot afford an attempt now; empty: it can. The limits are in dollars."""
    spent = sum(run.cents for _, _, runs in shared.items(kinds.AGENT) for run in _recent(runs, now))
    if attempt and spent + round(attempt * 100) > round(day * 100):
        return (
            f"another attempt could exceed ${day:.2f} in 24 hours, with ${spent / 100:.2f} booked; "
            "wait, or raise pulls.cost_per_day"
        )
    return ""


def _recent(runs: list[AgentRun] | None, now: float) -> list[AgentRun]:
    return [run for run in runs or () if now - run.at < DAY]

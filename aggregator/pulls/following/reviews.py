"""Ask Copilot to review pull requests. Each review counts against a plan, so a pull request gets one."""

from aggregator.github.calls import Steps, ask, save_decision
from aggregator.github.failures import NotSent, Rejected
from aggregator.pulls.calls import Pulls, RequestReview
from aggregator.pulls.proposing import restraint
from aggregator.state import SharedState, kinds

AT_ONCE = 10
REMEMBERED = 200  # numbers; twice as many as the list shows


def request_reviews(shared: SharedState, repository: str, listed: Pulls, of_all: bool) -> Steps[None]:
    """`of_all`: also the pull requests of others, once they are no longer drafts."""
    records = restraint.records(shared, repository).values()
    wanted = {record.number for record in records if record.state in restraint.OPEN}
    wanted |= {pull.number for pull in listed.pulls if of_all and pull.open and not pull.draft}
    asked: list[int] = list(shared.read(kinds.REVIEWED, repository) or ())
    floor = min(asked) if len(asked) >= REMEMBERED else 0
    for number in sorted((each for each in wanted.difference(asked) if each > floor), reverse=True)[
        :AT_ONCE
    ]:
        before, asked = asked, sorted([*asked, number])[-REMEMBERED:]
        yield from save_decision(kinds.REVIEWED, repository, value=asked)
        try:
            yield from ask(RequestReview(repository, number))
        except NotSent, Rejected:
            yield from save_decision(kinds.REVIEWED, repository, value=before)
            raise

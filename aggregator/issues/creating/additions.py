"""Gives a new issue the assignees and labels that rules and environments add. For code owners, see `assignment`.

GitHub refuses a whole issue for one bad assignee or label, and the request that creates it is never repeated. So these
follow in requests of their own, which are safe to repeat. They come before the claim is *filed*: if the process dies
in between, the next filer sees that the issue is unfinished.
"""

from collections.abc import Callable
from functools import partial

from aggregator.base.text import exact_span
from aggregator.github.calls import AddAssignees, AddLabels, Issue, Steps, ask, save_decision
from aggregator.github.failures import Failure, Rejected
from aggregator.issues.life.closings import is_app
from aggregator.issues.listing import Work, comment_once
from aggregator.issues.task import Outcome
from aggregator.issues.text import heading
from aggregator.state import kinds
from aggregator.state.triage import Assigned, Labelled

TRIES = 5
PAUSE = 120.0  # seconds between them
_RECORDED_LABELS = 16  # The labels must fit into a decision.

Names = tuple[str, ...]


def find_lacking(work: Work, issue: Issue) -> tuple[Names, Names]:
    """Labels and logins."""
    bundle, settings = work.task.bundle, work.settings
    sent = heading.fixed_labels(bundle, settings)
    return (
        _without(heading.labels(bundle, settings), (*sent, *issue.labels)),
        _without(heading.assignees(bundle), issue.assignees),
    )


def begin_additions(work: Work, issue: Issue) -> Steps[None]:
    work.retry.unfinished, work.retry.tries_left = issue, TRIES
    # With a personal token, GitHub credits the fleet's labels to the token's owner.
    if not is_app(issue.author):
        labels = heading.labels(work.task.bundle, work.settings)[:_RECORDED_LABELS]
        value = Labelled(issue.number, labels)
        yield from save_decision(kinds.LABELS, work.task.group, issue.repository, value=value)
    yield from continue_additions(work)


def continue_additions(work: Work) -> Steps[None]:
    """Raises no failure. If GitHub is away, the issue stays unfinished for a later run."""
    retry = work.retry
    if retry.unfinished is None:
        return
    try:
        yield from _add_lacking(work, retry.unfinished)
        retry.tries_left = 0
    except Failure:
        retry.tries_left -= 1
    if not retry.tries_left:
        retry.unfinished = None


def again_if_unfinished(work: Work, done: Outcome) -> Outcome:
    return done._replace(again=min(done.again or PAUSE, PAUSE)) if work.retry.unfinished else done


def _add_lacking(work: Work, issue: Issue) -> Steps[None]:
    labels, logins = find_lacking(work, issue)
    problems: list[str] = []
    is_last = work.retry.tries_left == 1
    if refused := (yield from _add_each(partial(assign, work.task.group, issue), logins, is_last)):
        problems.append(
            f"GitHub did not assign {', '.join(map(exact_span, refused))}. "
            "Check the spelling, and that the account has access to this repository."
        )
    if refused := (yield from _add_each(partial(_label, issue), labels, is_last)):
        problems.append(f"GitHub did not label this issue with {', '.join(map(exact_span, refused))}.")
    if problems:
        text = " ".join([*problems, "`aggregator rules` lists the rules."])
        yield from comment_once(work.settings, issue, f"additions:{issue.number}", text, set())


def _add_each(add: Callable[[Names], Steps[Names]], names: Names, is_last: bool) -> Steps[Names]:
    """Returns those that GitHub refused or ignored. If it refuses them together, each gets its own request.

    `is_last`: no later run tries again, so any failure counts as a refusal.
    """
    try:
        return _without(names, (yield from add(names))) if names else ()
    except Failure as failure:
        if not is_last and not isinstance(failure, Rejected):
            raise
        if len(names) == 1 or failure.stops:
            return names
    refused: Names = ()
    for name in names:
        refused += yield from _add_each(add, (name,), is_last)
    return refused


def assign(group: str, issue: Issue, logins: Names) -> Steps[Names]:
    assigned = yield from ask(AddAssignees(issue.repository, issue.number, logins))
    if assigned:  # so that lists show them before the next run
        value = Assigned(issue.number, assigned)
        yield from save_decision(kinds.ASSIGNEES, group, issue.repository, value=value)
    return assigned


def _label(issue: Issue, labels: Names) -> Steps[Names]:
    yield from ask(AddLabels(issue.repository, issue.number, labels))
    return labels


def _without(names: Names, others: Names) -> Names:
    known = set(map(str.lower, others))
    return tuple(name for name in names if name.lower() not in known)

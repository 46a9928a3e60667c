"""Holds an agent's change back from exposed CI.

Workflows may change while a change is stored, so they are read from GitHub shortly before each push.
"""

from functools import partial

from msgspec.structs import replace

from aggregator.github.calls import Compute, ReadHead, Steps, ask
from aggregator.pulls.calls import ReadCiFiles, branch_of
from aggregator.pulls.checks.exposure import apply_changes, why_exposed
from aggregator.pulls.checks.triggers import Push
from aggregator.pulls.fixers.engine import ENGINE
from aggregator.pulls.proposing.bases import read_base
from aggregator.pulls.proposing.proposal import Proposal


def add_exposure(proposal: Proposal, is_trusted: bool) -> Steps[Proposal]:
    """Sets the proposal's `exposure`. `is_trusted` says whether `pulls.trusted_ci` lists the repository.

    A push runs the workflows of the commit that the change starts from, and a pull request runs the newest workflows
    of its base. Events such as `workflow_run` run the workflows of the default branch.
    """
    if is_trusted or proposal.fix.fixer != ENGINE:
        return proposal
    task, start = proposal.task, proposal.head
    default = yield from ask(ReadHead(task.repository))
    base = (
        default
        if start.branch == default.branch
        else (yield from read_base(task.repository, start.branch))
    )
    for sha in dict.fromkeys((start.sha, base.sha, default.sha)):
        files = yield from ask(ReadCiFiles(task.repository, sha))
        gets_change = sha in (start.sha, base.sha)
        if gets_change:
            files = apply_changes(files, proposal.checked.changes)
        push = Push(branch_of(task.group, task.round), base.branch, only_trusted_events=not gets_change)
        if why := (yield from ask(Compute(partial(why_exposed, files, push)))):
            return replace(proposal, exposure=why)
    return proposal

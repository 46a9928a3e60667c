"""The last steps of a check: remove its refs and close its issues. GitHub closes a draft when its branch goes.

These writes are safe to repeat. An earlier write whose answer was lost may take effect late, so they wait for it.

A ref stays in the repository if GitHub carries out an unanswered request more than 30 seconds late.
"""

from collections.abc import Awaitable, Callable
from functools import partial

import trio

from aggregator.base.reason import Reason
from aggregator.github.calls import EditIssue, ListNewer
from aggregator.github.failures import Failure
from node.ops.live.scratch import DUPLICATE, ISSUE, Mismatch, Scratch, Step
from node.ops.live.steps import CONTENTS, ISSUES

LONGEST_LIMIT = 60.0  # seconds of a rate limit that are waited out


def plan_cleanup(scratch: Scratch) -> list[Step]:
    claim, branch, older = scratch.claim_ref, scratch.branch_ref, f"refs/heads/{scratch.older_branch}"
    steps = {
        claim: Step("remove the claim", partial(remove_ref, claim), CONTENTS),
        scratch.tag_ref: Step("remove the tag", partial(remove_ref, scratch.tag_ref), CONTENTS),
        branch: Step("remove the branch", partial(remove_ref, branch), CONTENTS),
        older: Step("remove the older branch", partial(remove_ref, older), CONTENTS),
        ISSUE: Step("leave the issue closed", leave_closed, ISSUES),
        DUPLICATE: Step("leave the duplicate closed", partial(leave_closed, thing=DUPLICATE), ISSUES),
    }
    return [step for thing, step in steps.items() if thing in scratch.written]


async def remove_ref(ref: str, scratch: Scratch) -> str:
    existed = False
    for pause in scratch.pauses:
        await trio.sleep(pause)
        existed = await retry(scratch, partial(scratch.github.delete_ref, scratch.name, ref))
        if existed or ref not in scratch.unsure:
            break
    scratch.written.remove(ref)
    return "" if existed else "it was not there"


async def leave_closed(scratch: Scratch, thing: str = ISSUE) -> str:
    number = scratch.issue if thing == ISSUE else scratch.duplicate
    if thing in scratch.unsure:
        number = await find_lost_issue(scratch)
    if number:
        close = EditIssue(scratch.name, number, open=False)
        await retry(scratch, partial(scratch.github.perform, close))
    scratch.written.remove(thing)
    return "" if number else "it was not created"


async def find_lost_issue(scratch: Scratch) -> int:
    floor = scratch.issue or scratch.floor  # The duplicate has the same marker as the first issue.
    list_newer = partial(scratch.github.perform, ListNewer(scratch.name, floor))
    for pause in scratch.pauses:
        await trio.sleep(pause)
        for issue in await retry(scratch, list_newer):
            if (issue.body, issue.author) == (scratch.marker, scratch.login):
                return issue.number
    raise Mismatch("GitHub does not list it, so it was probably not created", remedy="")


async def retry[T](scratch: Scratch, request: Callable[[], Awaitable[T]]) -> T:
    for pause in scratch.pauses[1:]:
        try:
            return await request()
        except Failure as failure:
            may_pass = failure.reason in (Reason.GITHUB_AWAY, Reason.RATE_LIMITED)
            if not may_pass or failure.retry_after > LONGEST_LIMIT:
                raise
            await trio.sleep(pause + failure.retry_after)
    return await request()

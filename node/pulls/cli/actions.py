"""`aggregator pulls actions`: one verb for each job of `ci template --fix`.

They print no text of a run or a change, because a runner obeys commands in the output. The issue has the reasons.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from math import inf
from pathlib import Path
from typing import Any

import msgspec
import trio
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.base.steps import finish
from aggregator.base.text import UNREADABLE, brief, code_span, prose, truncate
from aggregator.ci.runs import Run
from aggregator.ci.template import ALLOW_PULLS
from aggregator.github.calls import Call
from aggregator.github.failures import Failure, Rejected
from aggregator.issues.listing import read_open
from aggregator.pulls.actions.draft import explain_attempt, open_draft, why_no_draft, with_diff
from aggregator.pulls.actions.plan import Plan, Start, claim_attempt, index_own_pulls
from aggregator.pulls.actions.result import (
    RESULT_BYTES,
    BadResult,
    Result,
    check_paths,
    decode_result,
    encode_result,
)
from aggregator.pulls.agent.refusals import read_refusal
from aggregator.pulls.calls import CreatePull, ListPulls
from aggregator.pulls.comments.approval import make_proposal
from aggregator.pulls.fix import hash_blob
from aggregator.pulls.proposing.proposal import Proposal
from aggregator.pulls.proposing.propose import DIAGNOSIS_BYTES, NO_FIXER
from aggregator.records.record import ErrorRecord
from aggregator.records.sample import redact_in_steps
from aggregator.redact import redact_public
from node.ci.cli.run import connect, perform, read_settings, report_run, with_run
from node.cli.command import DONE, PROBLEM, Answer, Cli, Problem, Usage
from node.config import SetupError
from node.config.live import issue_address
from node.github.access import GitHub
from node.pulls.cli.try_fix import check_or_hand_over, download, open_fixing
from node.pulls.tasks.fixing import Fixing
from node.sandbox import SandboxError
from node.sandbox.check import read_contents
from node.sandbox.connection import is_safe, is_too_large
from node.tasks.perform import draw_nonce, drive

NO_MODEL = f"{NO_FIXER}, and the repository variable `ERROR_AGGREGATOR_MODEL` names no coding agent"
ADD_KEY = "set the repository secret `ANTHROPIC_API_KEY` or `OPENAI_API_KEY`"
_BRANCH_ADVICE = (
    "The job `propose` needs `contents: write`. If a workflow file has changed since this attempt began, "
    "GitHub may also demand *Workflows: write*, which a job cannot get, so start a new attempt"
)


class _EarlierAttempt(msgspec.Struct, frozen=True):
    """The first job adds this field to the error's file, because the second job may not read issues."""

    refusal: str = ""


def claim(cli: Cli, run_id: int | str, error: Path, repository: str = "") -> Answer:
    """The first job. Without the output `plan`, the other two are skipped."""
    outputs = Path(require_variable(cli, "GITHUB_OUTPUT"))
    run_attempt = require_variable(cli, "GITHUB_RUN_ATTEMPT")
    is_manual = cli.environment.get("GITHUB_EVENT_NAME") == "workflow_dispatch"

    def hand_over(plan: Plan, sample: ErrorRecord, refusal: str) -> None:
        fields = msgspec.to_builtins(finish(redact_in_steps(sample, {})))
        error.write_bytes(msgspec.json.encode(fields | {"refusal": refusal}))
        with outputs.open("ab") as file:
            file.write(b"plan=%b\n" % msgspec.json.encode(plan))

    async def work(github: GitHub, run: Run) -> Answer:
        reported, samples = await report_run(cli, github, run)
        issues = {
            each.group: each.number
            for each in reported.value.issues
            if each.number and each.group in samples
        }
        if not issues:
            return reported
        start = Start(draw_nonce(), int(github.clock.now()), run_attempt, is_manual)
        settings = await read_settings(cli.loaded.config, github, run.repository)
        plan = await drive(claim_attempt(run, samples, issues, start, settings), github.perform)
        if isinstance(plan, str):
            return Answer(reported.value, f"{reported.text}\nNo fix, because {plan}.", reported.code)
        refusal = await drive(read_refusal(run.repository, [plan.issue], settings), github.perform)
        hand_over(plan, samples[plan.group], refusal)
        return Answer(reported.value, f"{reported.text}\nThe next job tries to fix #{plan.issue}.")

    return with_run(cli, repository, run_id, work, latest=True)


def make(cli: Cli, plan: str, error: Path, result: Path) -> Answer:
    """The second job. It writes nothing to GitHub."""
    planned = decode_option("--plan", plan, Plan)
    if require_variable(cli, "GITHUB_RUN_ATTEMPT") != planned.start.run_attempt:
        raise Problem(
            "this job cannot be re-run alone, because it may pay a model.\n"
            f"Start the workflow by hand, with the run ID {planned.run}"
        )
    record = decode_option("--error", error.read_bytes(), ErrorRecord)
    earlier = decode_option("--error", error.read_bytes(), _EarlierAttempt)
    made = run_job(cli, planned, partial(make_change, cli, planned, record, refusal=earlier.refusal))
    result.write_bytes(encode_result(made))
    fixer = made.fix.fixer if made.fix else ""
    text = f"The fixer `{fixer}` has run." if fixer else "There is no change."
    return Answer({"fixer": fixer}, f"{text} The next job reports on #{planned.issue}.")


async def make_change(
    cli: Cli, plan: Plan, record: ErrorRecord, fixing: Fixing, refusal: str = ""
) -> Result:
    try:
        files = await download(fixing, cli, plan.head)
        fix, why = await fixing.find(record, files)
        if fix:
            return Result(
                plan.start.nonce, *await check_or_hand_over(fixing, record, files, fix, refusal)
            )
    except SandboxError as error:
        why = str(error)
    except SetupError as error:  # about the model's key; its own remedy is for a node
        why = f"{str(error).partition(': ')[0]}: {ADD_KEY}"
    return Result(plan.start.nonce, why=NO_MODEL if why == NO_FIXER else why)


def propose(cli: Cli, plan: str, result: Path) -> Answer:
    """The third job. It runs no code of the project, and is safe to repeat."""
    planned = decode_option("--plan", plan, Plan)
    return run_job(cli, planned, partial(publish, cli, planned, result))


async def publish(cli: Cli, plan: Plan, result: Path, fixing: Fixing) -> Answer:
    config, github = cli.loaded.config, await connect(cli)
    sent = list[Call[Any]]()  # After a refusal, the last call shows what GitHub has refused.

    async def ask(call: Call[Any]) -> Any:
        sent.append(call)
        return await perform(github, {}, call)

    # A node that is late leaves the draft to its next run. Here there is none.
    settings = replace(await read_settings(config, github, plan.repository), create_deadline=inf)

    def answer(text: str, pull: int = 0, code: int = DONE) -> Answer:
        address = issue_address(config, plan.repository, plan.issue)
        return Answer({"issue": plan.issue, "pull": pull}, f"{address}: {text}", code)

    own = index_own_pulls(await github.perform(ListPulls(plan.repository)), settings.login)
    if pull := own.get(plan.branch):
        return answer(f"already has the pull request #{pull.number}", pull.number)
    issue = await drive(read_open(plan.repository, plan.issue), ask)
    if issue is None:
        return answer("no draft, because it was closed in the meantime")

    async def decline(why: str, code: int = DONE) -> Answer:
        await drive(explain_attempt(plan, issue, why, settings), ask)
        return answer("no draft; a comment says why", code=code)

    try:
        proposal = await read_proposal(cli, plan, result, fixing)
    except BadResult as fault:
        return await decline(f"the result of the job `fix` {fault}.", PROBLEM)
    if isinstance(proposal, str):
        return await decline(f"{proposal}.")
    if why := await drive(why_no_draft(proposal, own.values(), config.pulls.protected), ask):
        return await decline(why)
    try:
        number = await drive(open_draft(proposal, issue, settings), ask)
    except Rejected as refusal:
        why = await handle_refusal(github, plan, refusal, has_branch=isinstance(sent[-1], CreatePull))
        return await decline(with_diff(why, proposal), PROBLEM)
    return answer(f"opened the draft #{number}", number)


async def read_proposal(cli: Cli, plan: Plan, path: Path, fixing: Fixing) -> Proposal | str:
    """Or Markdown that says why there is none. The old files come from the plan's commit. Raises `BadResult`."""
    result = decode_result(read_bounded(path), plan.start.nonce)
    fix, checked = result.fix, result.checked
    if fix is None or checked is None:
        return prose(truncate(redact_public(result.why), DIAGNOSIS_BYTES))
    paths = {each.path for each in checked.changes}
    if is_too_large(checked):
        raise BadResult("is too large")
    if not all(map(is_safe, paths)):
        raise BadResult("changes a path that is not a file in the repository")
    files = await download(fixing, cli, plan.head)
    check_paths(checked.changes, files.checkout.files)
    old = read_contents(fixing.archive, paths)
    checked = replace(
        checked, originals={each: hash_blob(old[each]) if each in old else "" for each in paths}
    )
    return make_proposal(plan.task, fix, checked, plan.head, files.checkout, fixing.extra)


def read_bounded(path: Path) -> bytes:
    if path.is_symlink() or not path.is_file():
        raise BadResult("is missing; the log of that job says why")
    with path.open("rb") as file:
        return file.read(RESULT_BYTES + 1)


async def handle_refusal(github: GitHub, plan: Plan, refusal: Rejected, has_branch: bool = True) -> str:
    """Returns the reason with its remedy. A branch that has no pull request would block the next attempt."""
    if refusal.reason is Reason.BRANCH_TAKEN:
        return f"the branch `{plan.branch}` has other commits. Delete it before you try again"
    answer = code_span(brief(redact_public(refusal.text or str(refusal))))
    why = f"the {'draft' if has_branch else 'branch'} was refused: {answer}"
    if refusal.reason is not Reason.FORBIDDEN:
        return why
    if not has_branch:
        return f"{why}. {_BRANCH_ADVICE}"
    with suppress(Failure):
        await github.delete_ref(plan.repository, f"refs/heads/{plan.branch}")
    return f"{why}. Turn on {ALLOW_PULLS} in Settings > Actions > General, and re-run the job `propose`"


def run_job[T](cli: Cli, plan: Plan, work: Callable[[Fixing], Awaitable[T]]) -> T:
    try:
        with open_fixing(cli, plan.repository) as fixing:
            return trio.run(work, fixing)
    except (Failure, SandboxError) as failure:
        raise Problem(f"{plan.repository}: {failure}") from None


def require_variable(cli: Cli, name: str) -> str:
    if value := cli.environment.get(name):
        return value
    raise Usage(f"{name} is not set. Outside of GitHub Actions, use `aggregator pulls try --run RUN`")


def decode_option[T](option: str, data: str | bytes, kind: type[T]) -> T:
    try:
        return msgspec.json.decode(data, type=kind)
    except UNREADABLE:
        raise Usage(f"{option}: expected what `aggregator pulls actions claim` has written") from None

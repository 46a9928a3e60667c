"""Runs the steps and then the clean-up, and turns what each step raises into a result.

A signal cancels the steps, but not the clean-up. `GitHubClient` finishes a write that is under way, so the clean-up
never overtakes one.
"""

import signal
from collections.abc import AsyncIterator, Callable
from typing import Literal

import msgspec
import trio

from aggregator.base.reason import Reason
from aggregator.github.failures import Failure, advise_on_refusal, lacks_permission
from node.ci.doctor_live import CI_STEPS
from node.github.transcript import Exchange
from node.ops.live.cleanup import plan_cleanup
from node.ops.live.scratch import Action, Mismatch, Scratch, Skip, Step
from node.ops.live.steps import ISSUE_STEPS
from node.pulls.doctor_live import PULL_STEPS

Verdict = Literal["passed", "failed", "skipped"]

STEPS = (
    *ISSUE_STEPS,
    *PULL_STEPS,
    *CI_STEPS,
)
STEP_SECONDS = 150.0  # more than a node waits for the log of a job that has just ended
# seconds that the clean-up has after a second signal; a wrapper may deliver one Ctrl-C twice
GRACE = 10.0
UNREACHABLE = "Check the network, the proxy and github.api_url, then run the check again."


class StepResult(msgspec.Struct, frozen=True):
    step: str
    state: Verdict
    seconds: float = 0.0
    found: str = ""
    mend: str = ""
    exchanges: list[Exchange] = []  # only of a failure


class LiveCheck:
    """`on_result` gets each result at once, and `on_note` a line for the user. Neither may raise."""

    def __init__(
        self, scratch: Scratch, on_result: Callable[[StepResult], None], on_note: Callable[[str], None]
    ) -> None:
        self.results: list[StepResult] = []
        self.signal = 0  # that interrupted the check
        self._scratch, self._on_result, self._on_note = scratch, on_result, on_note
        self._steps, self._cleanup = trio.CancelScope(), trio.CancelScope()
        self._halt = ""  # why all further steps are skipped

    async def run(self) -> None:
        stops = [signal.SIGINT, signal.SIGTERM]
        if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # not under `nohup`
            stops.append(signal.SIGHUP)
        with trio.open_signal_receiver(*stops) as signals:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._watch_signals, signals)
                with self._steps:
                    await self._run_steps()
                for step in STEPS[len(self.results) :]:
                    self._add(StepResult(step.name, "skipped", found="interrupted"))
                with self._cleanup:
                    for step in plan_cleanup(self._scratch):
                        self._add(await self._run_step(step))
                nursery.cancel_scope.cancel()

    async def _watch_signals(self, signals: AsyncIterator[int]) -> None:
        self.signal = await anext(signals)
        self._steps.cancel()
        self._on_note("\nInterrupted. Cleaning up.")
        await anext(signals)
        self._cleanup.deadline = trio.current_time() + GRACE
        self._on_note(f"\nThe clean-up gets {GRACE:.0f} more seconds.")

    async def _run_steps(self) -> None:
        obstacles: dict[Action | None, str] = {}  # why the steps that need this action are skipped
        for step in STEPS:
            if obstacle := obstacles.get(step.needs) or self._halt:
                result = StepResult(step.name, "skipped", found=obstacle)
            else:
                result = await self._run_step(step)
            if result.state != "passed":
                obstacles[step.action] = obstacle or f'needs "{step.name}"'
            self._add(result)

    async def _run_step(self, step: Step) -> StepResult:
        transcript, began = self._scratch.transcript, trio.current_time()
        transcript.exchanges.clear()
        try:
            with trio.fail_after(STEP_SECONDS):
                state, found, mend = "passed", await step.action(self._scratch), ""
        except Exception as error:  # also a bug of ours must not prevent the clean-up
            state, found, mend = judge_error(step, error)
            if isinstance(error, Failure) and error.reason is Reason.RATE_LIMITED:
                self._halt = "rate limit"
        seconds = round(trio.current_time() - began, 3)
        evidence = transcript.find_evidence() if state == "failed" else []
        return StepResult(step.name, state, seconds, transcript.redact(found), mend, evidence)

    def _add(self, result: StepResult) -> None:
        self.results.append(result)
        self._on_result(result)


def judge_error(step: Step, error: Exception) -> tuple[Verdict, str, str]:
    """The state of the step, what it found, and the remedy."""
    match error:
        case Skip():
            return "skipped", str(error), ""
        case Mismatch():
            return "failed", str(error), error.remedy
        case Failure(reason=Reason.FORBIDDEN) if step.only_for and "not accessible" in error.text:
            return "skipped", f"the token lacks {step.permission}, which only {step.only_for} need", ""
        case Failure():
            return "failed", str(error), find_remedy(step, error)
        case trio.TooSlowError():
            return "failed", f"it did not finish in {STEP_SECONDS:.0f} s", UNREACHABLE
        case _:
            return "failed", f"the check itself failed ({error!r})", "Report this output as a bug."


def find_remedy(step: Step, failure: Failure) -> str:
    match failure.reason:
        case Reason.BAD_CREDENTIALS:
            return "Set GITHUB_TOKEN to a valid token, or run `gh auth login`."
        case Reason.REPOSITORY_MISSING:
            return "Check the repository's name, and give the token access to it."
        case Reason.FORBIDDEN if not lacks_permission(failure.text):
            return f"To fix it, {advise_on_refusal(failure.text)}."
        case Reason.FORBIDDEN:
            return f"Give the token the permission {step.permission}."
        case Reason.RATE_LIMITED:
            return f"Run the check again in {failure.retry_after:.0f} s."
        case Reason.GITHUB_AWAY:
            return UNREACHABLE
        case _:
            return "Unless a rule of the repository forbids this, report this output as a bug."

"""A supervisor and its processes each log the same failure. Only the report that says most is an error.

Each supervisor has a list of its reports, the best first. Different ones that are close together are one failure.
"""

import re
from collections import deque
from collections.abc import Sequence
from typing import NamedTuple

from aggregator.output import vllm
from aggregator.output.entries import is_uncaught
from aggregator.output.finding import Finding
from aggregator.output.wrappers import is_one_program

NEAR_LINES = 40  # between two reports of one failure
LATE_LINES = 2_000  # vLLM logs lines for each waiting request between its reports
NEAR_ROUNDS = 15  # calls of `fold` between them; `follow` makes one in a second
STOP_ROUNDS = 45  # torchrun waits 30 seconds for its other ranks before it reports the failure
FAILURES = 64  # that may still get a report
FRAMES = 6  # of a worker that hung, that are shown

_NCCL_RANK = r"(?:\[(?:PG|Rank) [^\]]{1,99}+\] {0,2})?"
_LOST_PEER = (
    r"DistNetworkError in |\w{1,40} in .{1,300}gloo/.{1,200}(?:Connection (?:closed|reset)|Broken pipe)"
    rf"|(?:\w{{1,40}} in .{{1,300}}|{_NCCL_RANK}[\w ]{{1,40}} terminated with exception: .{{0,200}})"
    r"(?:NCCL communicator was aborted|remote process exited|\nncclRemoteError)"
)
# The watchdog of NCCL logs these lines in each rank that it ends.
_NCCL_STOPS = (
    rf"{_NCCL_RANK}(?:found async exception|.{{0,200}}WorkNCCL\(.{{1,200}} following async exception"
    r"|(?:failure|Exception \(either an error or timeout\)) detected by watchdog"
    r"|Some NCCL operations have failed|To avoid data inconsistency|Stack trace of the failed collective)"
)
_NCCL_REASON = (
    r"(?:Watchdog caught collective operation timeout|[\w ]{1,40} thread terminated with exception)"
)
_VLLM_TIME = r"\d\d-\d\d [\d:.]{8,15} \[?(?:[\w./]{1,80}/)?"
_VLLM = rf"(?:{_VLLM_TIME}\w{{1,60}}\.py:\d{{1,6}}\] )?"

# They match `_describe`. `pid` must agree where two reports have it, and only one with `each` may repeat.
# An `early` one waits for a better one: Celery names the lost task ten seconds after the end of its process.
# No report follows a `final` one. A `late` one may be `LATE_LINES` away.
_REPORTS = {
    "gunicorn": (
        r"WORKER TIMEOUT \(pid:(?P<pid>\d{1,9})|Exception in worker process",
        r"(?P<hung>SystemExit in handle_abort:)",
        r"Worker \(pid:(?P<pid>\d{1,9})\) (?:was sent SIG|exited with code \d{1,3}$)",
        r"Worker \(pid:(?P<pid>\d{1,9})\) exited with code \d{1,3}\.",
        r"Reason: (?:Worker failed to boot|App failed to load)",
        r"(?P<each>HaltServer in )",
        r"Shutting down: Master",
    ),
    "uvicorn": (r"from (?:lifespan|main)$", r"Application (?:startup|shutdown) failed\. Exiting"),
    "celery": (
        r"Task handler raised error: (?:TimeLimitExceeded|WorkerLostError)",
        r"Hard time limit \(",
        r"(?P<early>Process '[\w\-]{1,60}' pid:\d{1,9} exited with )",
    ),
    "torchrun": (
        r"uncaught$",
        # The watchdog logs its reason before it throws the C++ exception.
        rf"(?P<early>)(?P<each>(?!{_LOST_PEER}){_NCCL_RANK}{_NCCL_REASON})",
        # An exception ends a rank with status 1. Any other end explains the lost connections.
        r"(?P<final>ChildFailedError in \S{1,40}: \S{1,256} (?:was killed by |failed with status (?!1$))"
        r"|\S{1,256} was killed by SIG\w{1,9}$)",  # DeepSpeed
        r"(?P<early>failed \(exitcode: (?!1\))-?\d{1,3}\) local_rank)",
        # A rank may close its connections before it prints its own exception.
        rf"(?P<early>)(?P<each>{_LOST_PEER})",
        r"(?P<final>ChildFailedError in )",
        r"(?P<early>failed \(exitcode: 1\) local_rank)",
        rf"(?P<early>)(?P<each>{_NCCL_STOPS})",
    ),
    "vllm": (
        rf"(?P<each>{_VLLM}(?:WorkerProc (?:hit an exception|failed)|Exception in worker VllmWorker))",
        rf"{_VLLM}(?:EngineCore (?:encountered a fatal|hit an exception|failed to start)|Engine background task failed)"
        rf"|{_VLLM_TIME}engine\.py:\d{{1,6}}\] \w{{1,60}}\(",
        r"(?P<late>)(?P<each>cause in vLLM$)",
        _VLLM + vllm.DEATH.pattern,
        r"(?P<late>)(?P<each>consequence in vLLM$)",
        rf"(?P<late>)(?P<each>{_VLLM}(?:\w{{1,9}}LLMEngine is already dead|Engine iteration timed out))",
    ),
}
_ROLES = {
    f"{name}{rank}": (name, rank) for name, reports in _REPORTS.items() for rank in range(len(reports))
}
_REPORT = re.compile(
    "^(?:{})".format(
        "|".join(
            f"(?P<{role}>{_REPORTS[name][rank].replace('(?P<', f'(?P<{role}_')})"
            for role, (name, rank) in _ROLES.items()
        )
    )
)


class _Report(NamedTuple):
    supervisor: str
    rank: int
    process: str
    may_repeat: bool
    has_hung: bool  # its stack trace shows where
    is_early: bool
    is_final: bool
    is_late: bool
    finding: Finding
    place: int  # the number of its line, if each finding had one line
    round: int


class SupervisedFailures:
    def __init__(self) -> None:
        self._failures = deque[list[_Report]](maxlen=FAILURES)
        self._waiting: list[_Report] = []
        self._round = 0
        self._further_lines = 0  # of all findings

    @property
    def waiting(self) -> list[Finding]:
        return [report.finding for report in self._waiting]

    def fold(self, findings: Sequence[Finding], is_last: bool) -> list[Finding]:
        """`findings` without those that repeat a better one. A better one that comes too late counts too."""
        self._round += 1
        kept = {id(finding): finding for finding in (*self.waiting, *findings)}
        for report in filter(None, map(self._read_report, findings)):
            if report.is_early:
                self._waiting.append(report)
            if earlier := self._add(report):
                best, other = (earlier, report) if earlier.rank <= report.rank else (report, earlier)
                kept.pop(id(other.finding), None)
                if other.has_hung and id(best.finding) in kept:
                    kept[id(best.finding)] = _add_frames(best.finding, other.finding)
            elif report.finding.trace and report.finding.trace.is_abort:  # It may be a worker of vLLM.
                self._failures.append([report._replace(supervisor="vllm", rank=0)])
        self._waiting = [
            report
            for report in self._waiting[-FAILURES:]
            if not is_last and id(report.finding) in kept and self._round - report.round < NEAR_ROUNDS
        ]
        for finding in self.waiting:
            del kept[id(finding)]
        return list(kept.values())

    def _add(self, report: _Report) -> _Report | None:
        """Returns the best earlier report of the same failure."""
        while self._failures and not _is_near(self._failures[0][-1], report, is_late=True):
            self._failures.popleft()
        failure = next((each for each in self._failures if _belongs(report, each)), None)
        if failure is None:
            self._failures.append([report])
            return None
        best = min(failure, key=lambda each: each.rank)
        failure[:] = [*(each for each in failure if each.rank != report.rank or each is best), report]
        return best

    def _read_report(self, finding: Finding) -> _Report | None:
        place = finding.number - self._further_lines
        self._further_lines += finding.last - finding.number
        found = next(filter(None, map(_REPORT.match, _describe(finding))), None)
        if not found or not (role := found.lastgroup):
            return None
        groups = found.groupdict()
        each, hung, early, final, late = (
            f"{role}_{mark}" in groups for mark in ("each", "hung", "early", "final", "late")
        )
        process = groups.get(f"{role}_pid") or (finding.process if finding.trace and not each else "")
        return _Report(
            *_ROLES[role], process, each, hung, early, final, late, finding, place, self._round
        )


def _describe(finding: Finding) -> list[str]:
    """The first of these texts that is in the table counts."""
    trace = finding.trace
    if trace and trace.is_abort:
        return [f"Abort in C++: {trace.raised.message}", "uncaught"]
    if not trace or not (frames := trace.raised.frames):
        return [finding.message]
    if vllm.is_consequence(trace.raised):
        return ["consequence in vLLM"]
    if vllm.is_cause(trace.raised):
        return [finding.message, "cause in vLLM"]
    origin = "uncaught" if is_uncaught(trace) else f"from {frames[0].function}"
    return [
        f"{trace.raised.type} in {frames[-1].function}: {trace.raised.message}",
        finding.message,
        origin,
    ]


def _is_near(earlier: _Report, report: _Report, is_late: bool) -> bool:
    lines = LATE_LINES if is_late and earlier.supervisor == "vllm" else NEAR_LINES
    rounds = STOP_ROUNDS if earlier.supervisor == "torchrun" else NEAR_ROUNDS
    return report.place - earlier.place <= lines and report.round - earlier.round <= rounds


def _belongs(report: _Report, failure: list[_Report]) -> bool:
    return (
        failure[0].supervisor == report.supervisor
        and _is_near(failure[-1], report, report.is_late)
        and not failure[-1].is_final
        and (
            all(each.rank != report.rank for each in failure)
            or any(_aborts_after(report.finding, each.finding) for each in failure if not each.rank)
            or (report.may_repeat and any(each.rank < report.rank for each in failure))
            or (
                report.may_repeat
                and all(each.finding.source != report.finding.source for each in failure)
            )
        )
        and len({each.process for each in (*failure, report)} - {""}) <= 1
        and any(is_one_program(each.finding.source, report.finding.source) for each in failure)
    )


def _aborts_after(finding: Finding, earlier: Finding) -> bool:
    """Whether PyTorch aborts a rank after a Python exception has ended one."""
    if not (finding.trace and earlier.trace) or not finding.trace.is_abort or earlier.trace.is_abort:
        return False
    return finding.trace.raised.type.startswith("c10::") or "[rank" in earlier.source


def _add_frames(finding: Finding, hung: Finding) -> Finding:
    """A time-out meets a worker at any place, so these frames must not name the error."""
    frames = hung.trace.raised.frames[:-1] if hung.trace else []
    own = [frame for frame in frames[:-1] if "/lib/python" not in frame.file] + frames[-1:]
    lines = [f'  File "{each.file}", line {each.line}, in {each.function}' for each in own[-FRAMES:]]
    return finding._replace(logs=[*finding.logs, *lines], own=finding.own + len(lines))

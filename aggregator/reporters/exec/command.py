"""Run a command as it would run alone, and report how it ended if it failed.

The command inherits standard input and all open descriptors. Its outputs go through this process (see `relay`).
As the main process of a systemd unit, this process has further duties (see `main_process`).
With an invitation, it runs a light node beside the command (see `private_node`).

Most commands succeed quickly, so the code that reports is not imported at the start. But a deploy may delete or replace
our files under a command that runs for days, so a thread imports that code once the command has run for a while.
Under Slurm, that thread then watches for a command that outlasts the SIGTERM of its time limit.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import threading
import time

from aggregator.client.cgroup import count_memory_kills
from aggregator.client.deployment.announcement import EXEC_VARIABLE
from aggregator.client.exit_status import (
    BY_SIGNAL,
    REPORTED,
    SHOWN,
    as_exit_status,
    list_temporary_directories,
    take_names,
    take_status,
)
from aggregator.reporters.exec.child import LEFT_TO_COMMAND, PASSED_ON, read_script, run_child
from aggregator.reporters.exec.listener import DeploymentListener
from aggregator.reporters.exec.relay import Relay, print_line

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Generator, Mapping, Sequence

    from aggregator.reporters.exec.main_process import MainProcess
    from aggregator.reporters.exec.verdict import Verdict
    from aggregator.reporters.private_node.process import PrivateNode

NOT_FOUND, NOT_RUNNABLE = 127, 126  # exit statuses, as in shells
UNIT_VARIABLES = ("INVOCATION_ID", "SYSTEMD_EXEC_PID", "LISTEN_PID", "WATCHDOG_PID")

# Somebody stopped the command, or nobody read its output.
STOPS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGPIPE)
LOAD_AFTER_SECONDS = 2.0
OVERSTAY_SECONDS = 15.0  # By default, Slurm sends SIGKILL 30 seconds after SIGTERM.
WATCH_SECONDS = 0.5


def run(
    arguments: Sequence[str],
    *,
    service: str | None = None,
    severity: str | None = None,
    schedule: Mapping[str, str] | None = None,
    silence: str | None = None,
) -> int:
    """Run a command and return its exit status, or 128 + the number of the signal that ended it. For the main thread.

    A failure is reported with the last lines of standard error. The node finds stack traces in them. An exception means
    that the command was not started, but can still be run in another way.

    The main process of a systemd unit does not return after a signal: it ends by the same one.

    `schedule` has the options of a scheduled job (see `check_in`). Then the node hears of each run, however it ends.
    `silence` is a duration. If the command prints nothing for that long, a hang is reported.
    """
    node = _start_private_node()
    ended_at = None
    try:
        command = _Command(arguments, service, severity, is_scheduled=bool(schedule))
        command.run(silence)
        ended_at = time.monotonic()
        if node:
            node.reserve.release()
        command.report()
        if schedule:
            command.check_in(schedule)
    finally:
        if node:
            _hand_over_reports()
            node.stop(ended_at or time.monotonic())
    if command.own_status < 0:
        from aggregator.reporters.exec.main_process import end_by_signal

        _hand_over_reports()  # A signal skips `atexit`.
        end_by_signal(-command.own_status)
    return as_exit_status(command.status)


class _Command:
    """One run of a command. Call `run` first. The other methods raise nothing, because the exit status matters more."""

    def __init__(
        self, arguments: Sequence[str], service: str | None, severity: str | None, *, is_scheduled: bool
    ) -> None:
        self.status = 0  # A negative status is the signal that ended the command.
        self._arguments, self._name, self._service = arguments, arguments[0], service
        self._severity = severity
        self._script = read_script(arguments)
        self._relay = Relay()
        self._unit = _find_unit()
        self._problem = ""  # This is a reason that the command cannot give itself.
        self._has_failed_itself = False  # The command has failed regardless of `_problem`.
        self._started_at, self._seconds = time.time(), 0.0
        self._ended_at: float | None = None
        self._earlier_kills = count_memory_kills()
        self._terminations: list[float] = []  # SIGTERM came at these times, in Unix seconds.
        # Under systemd, or with a schedule that `timeout` enforces, SIGTERM may itself mean a failure.
        self._may_be_stopped = not self._unit and (not is_scheduled or _is_in_slurm())
        self._stopped_at = 0.0  # `exec` was asked to stop at this time, while the command ran.
        # The service identifies a scheduled job, and links the job to its errors (see `issues.due.rare_jobs`).
        self._listener = DeploymentListener(learns_service=not service and not is_scheduled)
        self._relay.listener = self._listener
        self._has_ended = threading.Event()
        self._watcher = threading.Thread(target=self._watch, daemon=True)
        self._has_overstayed = False  # The watcher has reported the end in advance.
        self._has_claimed = False  # See `_claim_time_limit`.
        # A program that reports its own failure creates this file. Nobody can guess the name.
        reported = f"{_choose_mark_directory()}/aggregator-{os.urandom(16).hex()}"
        self._variables = {
            REPORTED: reported,
            SHOWN: f"{reported}-shown",
            EXEC_VARIABLE: self._listener.token,
            # So Python prints its frames at a segfault. An empty value turns that off.
            "PYTHONFAULTHANDLER": os.environ.get("PYTHONFAULTHANDLER", "1"),
        }

    @property
    def own_status(self) -> int:
        """How this process must end. systemd would take SIGPIPE for a clean stop, and not restart the service."""
        keeps_signal = self._unit and self.status != -signal.SIGPIPE
        return self.status if keeps_signal else as_exit_status(self.status)

    def run(self, silence: str | None) -> None:
        arguments, relay, variables = self._arguments, self._relay, self._variables
        started = time.monotonic()
        if silence is not None:
            from aggregator.reporters.exec.silence import watch_silence

            watch_silence(
                silence, arguments, self._service, relay, print_line, self._listener.read_names
            )
            variables["PYTHONUNBUFFERED"] = "1"  # Otherwise Python holds back what it prints to a pipe.
        try:
            self.status = run_child(
                arguments, relay, variables, self._unit, self._terminations, self._on_start
            )
        except OSError as error:
            if error.filename is None:  # no descriptor, process or memory left
                raise
            print_line(f"{self._name}: {error.strerror}")
            self._problem = f"{os.path.basename(self._name)}: {_explain_start(self._name, error)}"
            self.status = NOT_FOUND if isinstance(error, FileNotFoundError) else NOT_RUNNABLE
        finally:
            self._has_ended.set()
            self._listener.close()
        if relay.write_error:  # the command may believe that all was written
            self._problem = f"cannot write standard output: {relay.write_error}"
            print_line(self._problem)
            # If both outputs share a log, the relay does not let the command notice that the log is full.
            self._has_failed_itself = relay.is_mixed and self.status != 0
            self.status = 1 if self.status in (0, -signal.SIGPIPE) else self.status
        self._ended_at, self._seconds = time.time(), time.monotonic() - started
        if self._terminations and self._may_be_stopped:
            self._stopped_at = self._terminations[0]
        if not self._terminations and as_exit_status(self.status) == BY_SIGNAL + signal.SIGTERM:
            self._terminations.append(time.time())

    def _on_start(self, pid: int) -> None:
        self._listener.announce_command(self._service, pid)
        # The watcher inherits this mask, because a signal delivered to the watcher would not wake the main thread.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, (*LEFT_TO_COMMAND, *PASSED_ON, signal.SIGCHLD))
        with contextlib.suppress(RuntimeError):  # The limit on threads is reached.
            self._watcher.start()
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def _watch(self) -> None:
        if self._has_ended.wait(LOAD_AFTER_SECONDS):
            return
        _load_reporting()
        if not _is_in_slurm():
            return
        judged = 0
        while not self._has_overstayed and not self._has_ended.wait(WATCH_SECONDS):
            with self._explaining_errors():
                self._claim_time_limit()
                waiting = self._terminations[judged:]
                if overdue := [each for each in waiting if each + OVERSTAY_SECONDS <= time.time()]:
                    judged += len(overdue)
                    self._report_overstay(overdue[-1])

    def _claim_time_limit(self) -> None:
        """A rank says at once that it judges the time limit, before the outer `exec` loses its patience."""
        if self._has_claimed or not self._terminations:
            return
        from aggregator.output.slurm import End
        from aggregator.reporters.exec.ranks import tell_outer_exec
        from aggregator.reporters.exec.slurm_job import is_time_up

        if is_time_up(self._terminations[-1]):
            self._has_claimed = True
            tell_outer_exec(End.TIME_LIMIT)

    def _report_overstay(self, terminated_at: float) -> None:
        """Slurm's SIGKILL will also end `exec`, so a command that ignores its time limit is reported while it runs."""
        verdict = self._judge(-signal.SIGKILL, time.time() - self._started_at, terminated_at)
        self._has_overstayed = bool(verdict.report_kill())

    def _wait_for_watcher(self) -> None:
        """It may be reporting, and two threads that import the same package at once can fail with a deadlock."""
        if self._watcher.is_alive():
            self._watcher.join()

    @contextlib.contextmanager
    def _explaining_errors(self) -> Generator[None]:
        try:
            yield
        except Exception as error:
            print_line(f"could not report how {self._name} ended: {type(error).__name__}: {error}")

    def report(self) -> None:
        """Report how the command has ended, if it has failed."""
        reported_status = take_status(self._variables[REPORTED])
        shown = take_names(self._variables[SHOWN])
        if self._stopped_at and self.status == -signal.SIGTERM:
            # uvicorn ends by this signal even if its shutdown has failed, so the output decides.
            self.status = as_exit_status(self.status)
        is_stopped = _was_stopped(self.status, self._unit)
        if not (self.status or (self._terminations and _is_in_slurm())):
            return
        if is_stopped and not (self._terminations and _may_be_slurm(self._relay)):
            return
        self._wait_for_watcher()
        with self._explaining_errors():
            self._claim_time_limit()
            if self.status and not self._has_overstayed:
                from aggregator.reporters.exec.ranks import tell_outer_exec

                verdict = self._judge(self.status, self._seconds, max(self._terminations, default=None))
                end = verdict.report(reported_status, shown, is_stopped)
                if not self._has_claimed:
                    tell_outer_exec(end)

    def _judge(self, status: int, seconds: float, terminated_at: float | None) -> Verdict:
        from aggregator.reporters.exec.verdict import Run, Verdict
        from aggregator.reporters.job import Job

        ran_out_of_memory = count_memory_kills() > self._earlier_kills
        names = self._listener.read_names()
        job = Job(
            self._arguments,
            status,
            seconds,
            ran_out_of_memory,
            learned=names,
            ended_at=self._ended_at,
            script=self._script,
        )
        run = Run(
            job,
            self._service,
            self._severity,
            self.own_status,
            self._started_at,
            terminated_at,
            self._stopped_at,
            self._problem,
            self._has_failed_itself,
        )
        return Verdict(run, self._relay)

    def check_in(self, schedule: Mapping[str, str]) -> None:
        self._wait_for_watcher()
        try:
            from aggregator.reporters.exec.check_in import check_in

            if line := check_in(self._arguments, self._service, schedule, self.status, self._seconds):
                print_line(line)
        except Exception as error:
            print_line(f"could not report that {self._name} ran: {type(error).__name__}: {error}")


def _load_reporting() -> None:
    """Import all that a failure, a hang or a check-in needs. If that fails, the report tries again and says why."""
    with contextlib.suppress(Exception):
        from importlib import import_module

        from aggregator.client.hosts.startup import load_library

        load_library()
        for name in ("verdict", "check_in", "main_process"):
            import_module(f"aggregator.reporters.exec.{name}")
        # `end_by_signal` uses this module. It comes last, because a minimal Python may lack it.
        import_module("ctypes")


def _start_private_node() -> PrivateNode | None:
    if "AGGREGATOR_INVITATION" not in os.environ:
        return None
    from aggregator.reporters.private_node.process import start_private_node

    return start_private_node()


def _hand_over_reports() -> None:
    if api := sys.modules.get("aggregator.client.api"):
        api.uninstall()


def _choose_mark_directory() -> str:
    """Return where a program can note that it has reported its failure. Without that note, the failure counts twice."""
    directories = list_temporary_directories()
    if os.environ.get("SLURM_JOB_NUM_NODES", "1") != "1":
        from aggregator.client.private_node.directory import is_private_socket
        from aggregator.client.settings import SYSTEM_SPOOL, Settings, spool_directory

        # Other hosts may share the spool. With a private node, perhaps nobody reads it, so `exec` must report.
        settings = Settings()
        if (
            not is_private_socket(settings.socket)
            and (spool := spool_directory(settings)) != SYSTEM_SPOOL
        ):
            with contextlib.suppress(OSError):
                os.makedirs(spool, mode=0o700, exist_ok=True)
                directories.insert(0, os.path.abspath(spool))
    return next((each for each in directories if os.access(each, os.W_OK | os.X_OK)), directories[-1])


def _find_unit() -> MainProcess | None:
    if not any(name in os.environ for name in UNIT_VARIABLES):
        return None
    from aggregator.reporters.exec.main_process import MainProcess, is_main_process

    return MainProcess() if is_main_process() else None


def _was_stopped(status: int, unit: MainProcess | None) -> bool:
    """A command that handles a signal may exit with 128 + its number. Only systemd knows why it sent one."""
    number = as_exit_status(status) - BY_SIGNAL
    return -status in STOPS or number == signal.SIGINT or (unit is not None and number in unit.received)


def _is_in_slurm() -> bool:
    return "SLURM_JOB_ID" in os.environ or "SLURM_JOB_END_TIME" in os.environ


def _may_be_slurm(relay: Relay) -> bool:
    """Slurm sends SIGTERM for a failure, too. This test spares other stops the time to load the parser."""
    lines = (line for tail in relay.tails.values() for line in tail.lines())
    marks = ("srun: ", "slurm", " CANCELLED AT ")
    return _is_in_slurm() or any(mark in line for line in lines for mark in marks)


def _explain_start(name: str, error: OSError) -> str:
    """Why a command cannot be started."""
    if not isinstance(error, FileNotFoundError):
        return error.strerror or "cannot be started"
    return (
        "the interpreter in its first line is missing" if os.path.exists(name) else "command not found"
    )

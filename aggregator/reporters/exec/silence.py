"""`exec --silence`: reports a command that has printed nothing for too long, and lets it run on.

The time is counted in ticks of the relay and not read from a clock, so it stands still while `exec` is suspended.
"""

from collections.abc import Callable, Sequence

from aggregator.base.times import format_duration
from aggregator.client.build import describe_command
from aggregator.client.hang import EXPECTED_LIMIT, read_limit, report_hang
from aggregator.client.settings import read_variable
from aggregator.output.failure import choose_messages
from aggregator.output.structured import remove_locals
from aggregator.redact import hide_multiline
from aggregator.reporters.exec.processes import (
    has_written_to_file,
    is_suspended,
    list_processes,
    read_program,
)
from aggregator.reporters.exec.relay import ERRORS, OUTPUT, Relay
from aggregator.reporters.job import (
    describe_task,
    find_script,
    name_command,
    prepare_client,
    starts_ranks,
)

TICKS_PER_LIMIT = 50
SHORTEST_TICK, LONGEST_TICK = 0.05, 5.0  # seconds


def watch_silence(
    given: str,
    arguments: Sequence[str],
    service: str | None,
    relay: Relay,
    tell: Callable[[str], None],
    read_names: Callable[[], dict[str, str]] = dict,
) -> None:
    """Let `relay` watch for a silence of the `given` duration, or tell the user why it cannot.

    `read_names` returns what `exec` has learned so far from the command's `install()`.
    """
    limit = read_limit(given)
    if limit is None:
        tell(f"--silence {given[:40]!r} is ignored: {EXPECTED_LIMIT}")
    elif relay.stdout is None:
        tell("--silence is ignored: exec cannot see output on a terminal; add `| cat` to watch it")
    else:
        relay.silence = Silence(limit, arguments, service, relay, tell, read_names)


class Silence:
    """Measures how long a command has been silent. The relay calls its methods."""

    def __init__(
        self,
        limit: float,
        arguments: Sequence[str],
        service: str | None,
        relay: Relay,
        tell: Callable[[str], None],
        read_names: Callable[[], dict[str, str]] = dict,
    ) -> None:
        self.tick = min(max(limit / TICKS_PER_LIMIT, SHORTEST_TICK), LONGEST_TICK)
        self._limit, self._arguments, self._relay, self._tell = limit, arguments, relay, tell
        self._name, self._service = name_command(
            arguments, service or read_variable("AGGREGATOR_SERVICE")
        )
        self._name = find_script(self._name, arguments)
        self._read_names = read_names
        self._has_warned = False
        self._silent_seconds = 0.0
        self._latest_output = OUTPUT

    def note_output(self, output: int) -> None:
        self._silent_seconds, self._latest_output = 0.0, output

    def count_tick(self, seconds: float, pid: int, is_output_open: bool) -> None:
        """Count a tick of `seconds` without output from the command `pid`."""
        if self._silent_seconds > self._limit:  # This stall has been reported.
            return
        processes = list_processes(pid)
        if any(map(is_suspended, processes)):
            return
        self._silent_seconds += seconds
        if self._silent_seconds <= self._limit:
            return
        if not is_output_open or has_written_to_file(pid, self._limit):
            self._silent_seconds = 0.0
            self._warn_of_redirection()
            return
        try:
            self._report(has_ranks=any(starts_ranks(read_program(each)) for each in processes))
        except Exception as error:  # The relay must keep copying the output.
            self._tell(f"could not report that {self._name} hangs: {type(error).__name__}: {error}")

    def _warn_of_redirection(self) -> None:
        if not self._has_warned:
            self._has_warned = True
            self._tell(
                f"--silence cannot see the output that {self._name} redirects; "
                "redirect the output of exec instead"
            )

    def _report(self, has_ranks: bool) -> None:
        client = prepare_client(self._service, self._read_names())
        if client is None:
            return
        name, limit = self._name, format_duration(self._limit)
        subject = (
            name if self._service in (name, name.partition(".")[0]) else f"{name} ({self._service})"
        )
        report_hang(
            client,
            f"no output from {subject}",
            subject,
            context={**describe_command(self._arguments), "limit": limit},
            logs=self._read_last_lines(client.settings.log_lines),
            **(describe_task(client.settings.host) if has_ranks else {}),
        )
        self._tell(f"{name} has printed nothing for {limit}; reporting a hang")

    def _read_last_lines(self, count: int) -> list[str]:
        """Return the ends of both outputs. The output that was written last comes last."""
        if not count:
            return []
        errors = hide_multiline(self._relay.tails[ERRORS].lines())
        output = choose_messages(hide_multiline(self._relay.tails[OUTPUT].lines()))
        earlier, latest = (output, errors) if self._latest_output == ERRORS else (errors, output)
        share_of_latest = count - min(len(earlier), count // 2)
        return [remove_locals(line) for line in [*earlier, *latest[-share_of_latest:]][-count:]]

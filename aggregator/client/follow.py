"""`aggregator follow`: reports each stack trace and each line of level error in a running log."""

import argparse
import os
import select
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence

from aggregator.client import api, journal
from aggregator.client.client import Client
from aggregator.client.folding import FoldingReporter
from aggregator.client.settings import read_variable
from aggregator.output.lines import LINE_BYTES, LineSplitter
from aggregator.output.stream import Finding, LogReader

PAUSE = 1.0  # seconds without a further line, after which a stack trace is complete
PROCESSES = 8  # whose lines are kept apart at one time


class Follower:
    """Reads the lines of each process apart, so that their stack traces do not mix."""

    def __init__(self, client: Client) -> None:
        self._reporter = FoldingReporter(client)
        self._readers: dict[
            tuple[str, str], LogReader
        ] = {}  # by service and process; the idlest is first
        self._counts: dict[LogReader, int] = {}  # of lines, at the last tick

    def feed(self, lines: Sequence[str], service: str, process: str = "") -> None:
        reader = self._readers.pop((service, process), None) or LogReader()
        self._readers[service, process] = reader
        self._report(reader.feed(lines), service)
        if len(self._readers) > PROCESSES:
            self._close_idlest()

    def tick(self) -> None:
        """Report the findings that have not grown since the last tick."""
        for (service, _), reader in self._readers.items():
            self._report(reader.flush(self._counts.get(reader, 0)), service)
            self._counts[reader] = reader.count
        self._reporter.send_held()

    def close(self) -> None:
        while self._readers:
            self._close_idlest()
        self._reporter.close()

    def _close_idlest(self) -> None:
        key = next(iter(self._readers))
        reader = self._readers.pop(key)
        self._counts.pop(reader, None)
        self._report(reader.flush(), key[0])

    def _report(self, findings: Sequence[Finding], service: str) -> None:
        for finding in findings:
            self._reporter.report(finding, service)


def main(arguments: Sequence[str]) -> int:
    options = _parse(arguments)
    service: str = options.service or read_variable("AGGREGATOR_SERVICE")
    api.install(service or "log", options.release, options.environment, hooks=())
    client = api.installed()
    if (
        client is None
    ):  # reporting is off, but the program that writes the log must not meet a closed pipe
        while not options.unit and os.read(0, LINE_BYTES):
            pass
        return 0
    follower = Follower(client)
    try:
        if options.unit:
            return _follow_journal(follower, options.unit, options.user, service)
        for lines in _read_lines(0, follower, LineSplitter()):
            follower.feed(lines, service)
    except OSError as error:
        sys.exit(f"aggregator follow: {error.filename or 'standard input'}: {error.strerror}")
    finally:
        follower.close()
        _explain_losses()
    return 0


def _explain_losses() -> None:
    counts = api.statistics()
    if counts.get("spooled"):
        sys.stderr.write(
            f"aggregator follow: the node did not answer; errors in the spool: {counts['spooled']}\n"
        )
    for fate in ("dropped", "refused"):
        if counts.get(fate):
            sys.stderr.write(f"aggregator follow: {fate} errors: {counts[fate]}\n")


def _parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "aggregator follow",
        description="Report each stack trace and each line of level error in standard input or the journal.",
        epilog="example: tail -n 0 -F worker.log | aggregator follow --service worker",
        allow_abbrev=False,
    )
    add = parser.add_argument
    add("--unit", "-u", action="append", help="read this systemd unit's journal; may be repeated")
    add("--user", action="store_true", help="the units belong to your user")
    add("--service", metavar="NAME", help="the name of the program (default: the unit, or `log`)")
    add("--release", help="the version of the program")
    add("--environment", metavar="NAME", help="where the program runs, such as production")
    options = parser.parse_args(arguments)
    if not options.unit and os.isatty(0):
        parser.error("pipe a log into this command, or name a unit with --unit")
    return options


def _follow_journal(follower: Follower, units: Sequence[str], is_user: bool, service: str) -> int:
    option = "--user-unit" if is_user else "--unit"
    # `--lines=0` would miss the first lines of a unit that has none yet.
    command = [
        *journal.COMMAND,
        "--follow",
        "--no-tail",
        "--since=now",
        *(f"{option}={unit}" for unit in units),
    ]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:  # noqa: S603
        assert process.stdout
        try:
            for lines in _read_lines(process.stdout.fileno(), follower, LineSplitter(16 * LINE_BYTES)):
                for entry in filter(None, map(journal.read_entry, lines)):
                    name = service or journal.name_service(entry.unit or units[0])
                    follower.feed(_with_level(entry), name, entry.process)
            process.wait(PAUSE)
        except subprocess.TimeoutExpired:  # a signal has stopped only us
            pass
        finally:
            process.terminate()
    return max(process.returncode, 0)


def _with_level(entry: journal.Entry) -> list[str]:
    """An entry with the priority of an error begins with it, as in syslog."""
    if entry.priority > 3 or not entry.lines or entry.lines[0].startswith((" ", "\t", "{")):
        return entry.lines
    return [f"<{entry.priority}>{entry.lines[0]}", *entry.lines[1:]]


def _read_lines(source: int, follower: Follower, splitter: LineSplitter) -> Iterator[list[str]]:
    """The lines from a descriptor, until its end or a signal to stop."""
    stops: list[int] = []
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:
            signal.signal(number, lambda number, _: stops.append(number))
    tick = time.monotonic() + PAUSE
    while not stops:
        if select.select([source], (), (), max(0, tick - time.monotonic()))[0]:
            data = os.read(source, LINE_BYTES)
            if not data:
                break
            yield splitter.feed(data)
        if time.monotonic() >= tick:
            follower.tick()
            tick = time.monotonic() + PAUSE
    yield splitter.close()

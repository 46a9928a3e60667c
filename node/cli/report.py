"""`aggregator report` and `aggregator exec`: report an error by hand, or the failure of a command."""

import os
import socket
import sys
import time
from dataclasses import replace
from pathlib import Path
from typing import Any

import msgspec

from aggregator.base import limits
from aggregator.client.access import is_spool_read
from aggregator.client.connection import JsonLines
from aggregator.client.private_node.directory import has_private_node
from aggregator.client.settings import Settings, read_variable, spool_directory
from aggregator.client.spool import spool_record
from aggregator.redact import redact_context, redact_text
from node.api.client import Unreachable
from node.api.words.answers import safe
from node.cli.command import Answer, Cli, Problem, Usage
from node.cli.fleet.role import why_file_is_not_full

SECONDS = 5.0  # for an answer
ANSWER_BYTES = 64 * 1024
LOG_LINES, LOG_CHARS = 50, 500  # so that any log fits into a record
CUT = " [cut] "
START = "start a node with `aggregator node`, or specify its socket with AGGREGATOR_SOCKET"


class Reported(msgspec.Struct, frozen=True):
    signature: str
    issue: str  # URL; empty: there is none yet


class Absent(Unreachable):
    """No connection was made, so no node can have counted the record."""


def report(
    cli: Cli,
    message: str,
    kind: str = "",
    service: str = "",
    release: str = "",
    environment: str = "",
    severity: str = "",
    fingerprint: list[str] | None = None,
    count: int = 1,
    context: list[str] | None = None,
) -> Answer:
    fields = parse_context(context or [])
    is_private = not cli.config_path and has_private_node(cli.environment.get("AGGREGATOR_SOCKET", ""))
    if is_private:  # The user's settings file describes another node.
        cli = replace(cli, config_path=Path(os.devnull))
    record: dict[str, Any] = {
        **(
            read_input() if message == "-" else {"message": redact_text(message)[: limits.MESSAGE_CHARS]}
        ),
        "handled": True,
        "count": count,
        "time": time.time(),
        "context": {"host": cli.loaded.config.node.machine_name} | fields,
    }
    given = {
        "type": kind,
        "service": service or read_variable("AGGREGATOR_SERVICE", cli.environment),
        "release": release or read_variable("AGGREGATOR_RELEASE", cli.environment),
        "environment": environment or read_variable("AGGREGATOR_ENVIRONMENT", cli.environment),
        "severity": severity,
        "fingerprint": fingerprint,
    }
    record |= {name: value for name, value in given.items() if value}
    try:
        reported = send(cli.places.ingest, record)
    except Absent as absent:
        directory = _spool(cli, record, absent)
        return Answer(Reported("", ""), safe(f"No node runs, so the error waits in {directory}."))
    if not reported.signature:
        return Answer(reported, "The error waits until this job's node has joined the fleet.")
    # A light node knows no issues.
    outlook = "counted" if is_private or why_file_is_not_full(cli) else "no issue yet"
    return Answer(reported, safe(f"{reported.signature}: {reported.issue or outlook}"))


def _spool(cli: Cli, record: dict[str, Any], absent: Absent) -> str:
    """Leave the record where the library would, and return that directory. Raises `absent` if no node would get it."""
    from aggregator.client.build import BOOT_ID, read_boot_id  # It is slow to load.

    configured = str(cli.places.spools[0]) if cli.loaded.config.ingest.spool else None
    settings = Settings(cli.environment, spool=configured)
    if settings.on_absent == "drop" or not is_spool_read(settings, cli.environment):
        raise absent
    # The node redacts what it receives, but this record reaches the disk first.
    record = record | {"context": redact_context(record["context"])}
    record["fingerprint"] = [redact_text(part) for part in record.get("fingerprint", ())]
    if boot := read_boot_id(BOOT_ID):  # The node may run on another host, and read a shared spool.
        record["ran_on"] = {"host": record["context"]["host"], "boot": boot}
    directory = spool_directory(settings, cli.environment)
    try:
        spool_record(directory, JsonLines(), record)
    except OSError as error:
        reason = f"no node runs, and the error cannot be saved in {directory} ({error.strerror})"
        raise Unreachable(cli.places.ingest, reason, START) from None
    return directory


def read_input() -> dict[str, Any]:
    """The fields of a record from the end of standard input: a message, a stack trace or a log."""
    from aggregator.output.lines import LINE_BYTES, Tail
    from aggregator.output.reason import is_log
    from aggregator.reporters.job import prepare_trace, read_outputs

    tail = Tail()
    while data := sys.stdin.buffer.read(LINE_BYTES):
        tail.feed(data)
    failure = read_outputs(tail.lines())
    lines = [line for line in failure.logs if line.strip()]
    if not failure.trace and not is_log(lines):
        return {"message": _fit(redact_text("\n".join(failure.logs).strip()))}
    trace = prepare_trace(failure.trace.lines) if failure.trace else ()
    return {
        "message": _fit(redact_text(failure.reason or lines[-1])),
        "stack_trace": "\n".join(map(redact_text, trace)),
        "logs": [redact_text(line)[:LOG_CHARS] for line in lines[-LOG_LINES:]],
    }


def _fit(message: str) -> str:
    """A message that is too long loses its middle."""
    half = (limits.MESSAGE_CHARS - len(CUT)) // 2
    return message if len(message) <= limits.MESSAGE_CHARS else message[:half] + CUT + message[-half:]


def parse_context(pairs: list[str]) -> dict[str, str]:
    context: dict[str, str] = {}
    for pair in pairs:
        name, equals, value = pair.partition("=")
        if not (name and equals):
            raise Usage(f"--context {pair}: expected NAME=VALUE")
        context[name] = value
    return context


def send(path: Path, record: dict[str, Any]) -> Reported:
    """Send a record to the ingest socket: one line of JSON, and one back. Raises `Unreachable` and `Problem`."""
    with socket.socket(socket.AF_UNIX) as stream:
        stream.settimeout(SECONDS)
        failure = Absent
        try:
            stream.connect(str(path))
            failure = Unreachable
            stream.sendall(msgspec.json.encode(record) + b"\n")
            with stream.makefile("rb") as answers:
                answer = msgspec.json.decode(answers.readline(ANSWER_BYTES), type=dict[str, Any])
        except PermissionError:
            remedy = "add this account to the socket's group, and log in again"
            raise Unreachable(path, "this account may not report errors", remedy) from None
        except (OSError, msgspec.DecodeError) as error:
            raise failure(path, f"no node accepts errors there ({error})", START) from None
    if answer.get("error"):
        raise Problem(f"{path}: the node is not accepting errors ({answer['error']}): try again later")
    for refused in answer.get("refused", ()):
        raise Problem(f"the node refused the error: {refused.get('reason', 'it gave no reason')}")
    return Reported(str(answer.get("signature", "")), str(answer.get("issue") or ""))


def run_command(cli: Cli, arguments: list[str]) -> int:
    """`aggregator exec` comes here only if an option stands before `exec`."""
    from aggregator.reporters.exec.options import execute

    options = ["--config", str(cli.config_path)] if cli.config_path else []
    return execute([*options, *arguments], use_config)


def follow(cli: Cli, arguments: list[str]) -> int:
    """The same for `aggregator follow`."""
    from aggregator.reporters.follow.command import main

    if cli.config_path:
        use_config(cli.config_path)
    return main(arguments)


def use_config(path: str | Path) -> None:
    """Let this process and its children report to the node that reads this file. Raises `ConfigError`."""
    cli = Cli(Path(path))
    if cli.loaded.config.ingest.socket:
        os.environ["AGGREGATOR_SOCKET"] = str(cli.places.ingest)
    if cli.loaded.config.ingest.spool:
        os.environ["AGGREGATOR_SPOOL"] = str(cli.places.spools[0])

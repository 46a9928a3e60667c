"""`aggregator report` and `aggregator exec`: report an error by hand, or the failure of a command."""

import socket
import sys
import time
from pathlib import Path
from typing import Any

import msgspec

from aggregator import limits
from aggregator.redact import redact_text
from node.api.client import Unreachable
from node.cli.command import Answer, Cli, Problem, Usage
from node.cli.tables import safe

SECONDS = 5.0  # for an answer
ANSWER_BYTES = 64 * 1024
START = "start a node with `aggregator node`, or specify its socket with AGGREGATOR_SOCKET"


class Reported(msgspec.Struct, frozen=True):
    signature: str
    issue: str  # URL; empty: there is none yet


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
    record: dict[str, Any] = {
        "message": redact_text(read_input() if message == "-" else message)[: limits.MESSAGE_CHARS],
        "handled": True,
        "count": count,
        "time": time.time(),
        "context": {"host": socket.gethostname()} | parse_context(context or []),
    }
    given = {
        "type": kind,
        "service": service,
        "release": release,
        "environment": environment,
        "severity": severity,
        "fingerprint": fingerprint,
    }
    record |= {name: value for name, value in given.items() if value}
    reported = send(cli.places.ingest, record)
    return Answer(reported, safe(f"{reported.signature}: {reported.issue or 'no issue yet'}"))


def read_input() -> str:
    """The beginning of standard input, which may be any bytes."""
    return sys.stdin.buffer.read(4 * limits.MESSAGE_CHARS).decode(errors="replace").strip()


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
        try:
            stream.connect(str(path))
            stream.sendall(msgspec.json.encode(record) + b"\n")
            with stream.makefile("rb") as answers:
                answer = msgspec.json.decode(answers.readline(ANSWER_BYTES), type=dict[str, Any])
        except PermissionError:
            remedy = "add this user to the socket's group, and log in again"
            raise Unreachable(path, "this user may not report errors", remedy) from None
        except (OSError, msgspec.DecodeError) as error:
            raise Unreachable(path, f"no node accepts errors there ({error})", START) from None
    if answer.get("error"):
        raise Problem(f"{path}: the node is not accepting errors ({answer['error']}): try again later")
    for refused in answer.get("refused", ()):
        raise Problem(f"the node refused the error: {refused.get('reason', 'it gave no reason')}")
    return Reported(str(answer.get("signature", "")), str(answer.get("issue") or ""))


def run_command(_cli: Cli, arguments: list[str]) -> int:
    """`aggregator exec` comes here only if an option stands before `exec`."""
    from aggregator.__main__ import execute

    return execute(arguments)

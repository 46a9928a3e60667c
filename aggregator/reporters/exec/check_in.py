"""Tells the node that a run of a scheduled job has ended."""

import contextlib
import os
import re
import time
from collections.abc import Mapping, Sequence
from hashlib import blake2b
from typing import Any

from aggregator.base import limits
from aggregator.client.access import explain_denial
from aggregator.client.connection import JsonLines, connect
from aggregator.client.settings import Settings, read_variable, socket_paths, spool_directory, trim
from aggregator.client.spool import replace_file
from aggregator.client.transport import ANSWER_SECONDS
from aggregator.redact import redact_text
from aggregator.reporters.ending import name_job, name_program
from aggregator.reporters.exec.time_zone import find_zone
from aggregator.reporters.job import name_command

Map = dict[str, Any]

EXAMPLES = {"every": "1d", "schedule": "'0 3 * * *'", "grace": "30m"}


def check_in(
    arguments: Sequence[str],
    service: str | None,
    options: Mapping[str, str],
    status: int,
    seconds: float,
) -> str:
    """`options`: name, every, schedule and grace, as far as they were given. Returns a line for the user, or ""."""
    settings = Settings()
    expected = {name: " ".join(trim(options[name]).split()) for name in EXAMPLES if name in options}
    if mistake := find_mistake(expected):
        expected = {}
    if expected:
        expected["zone"] = find_zone()
    command, service = name_command(arguments, service or read_variable("AGGREGATOR_SERVICE"))
    name = trim(options.get("name", "")) or name_program(arguments) or name_job(arguments) or command
    names = {"service": service, "name": name, "environment": settings.environment}
    job = {field: redact_text(text)[: limits.NAME_CHARS] for field, text in (names | expected).items()}
    run = {
        "result": "failed" if status else "ok",
        "time": time.time(),
        "seconds": round(seconds, 3),
        "machine": (settings.host or os.uname().nodename)[: limits.NAME_CHARS],
    }
    problem = _hand_over(job, run, settings)
    return f"schedule ignored: {mistake}" if mistake else problem


def find_mistake(expected: Mapping[str, str]) -> str:
    """The mistakes that show without reading the schedule, which only the node can do."""
    if "every" in expected and "schedule" in expected:
        return "give either --every or --schedule, not both"
    if list(expected) == ["grace"]:
        return "--grace needs --every or --schedule"
    for name, text in expected.items():
        if not text:
            return f"--{name} is empty: write it like {EXAMPLES[name]}"
        if len(text) > limits.SCHEDULE_CHARS:
            return f"--{name} has {len(text)} characters: use at most {limits.SCHEDULE_CHARS}"
    return ""


def _hand_over(job: Map, run: Map, settings: Settings) -> str:
    frame = JsonLines().frame({"check_in": job | run})
    answer = _ask(frame, settings)
    if "checked_in" in answer:
        return (
            f"schedule ignored: {answer['problem']}" if "problem" in answer else answer.get("note", "")
        )
    problem = explain_denial(settings).removeprefix("aggregator: ")
    if settings.on_absent == "drop":
        return problem
    # Each run replaces the file of this host's run before, so a frequent job cannot fill the spool.
    identity = os.geteuid(), job, settings.host or _find_lasting_host()
    name = blake2b(ascii(identity).encode(), digest_size=limits.SESSION_BYTES).hexdigest()
    directory = spool_directory(settings)
    try:
        replace_file(directory, f"{name}.check-in", frame)
    except OSError as error:
        remedy = "start the node, or set AGGREGATOR_SPOOL"
        return problem or f"could not save this run in {directory} ({error.strerror}): {remedy}"
    return problem


def _find_lasting_host() -> str:
    """The host name, or "" in a container or pod, where each run may have a new generated name."""
    host = os.uname().nodename
    is_generated = re.fullmatch(limits.CONTAINER_ID, host) or "KUBERNETES_SERVICE_HOST" in os.environ
    return "" if is_generated else host


def _ask(frame: bytes, settings: Settings) -> Map:
    """The answer of the node. It is empty if none comes in time."""
    link = connect(socket_paths(settings), JsonLines())
    if link is None:
        return {}
    deadline = time.monotonic() + ANSWER_SECONDS
    with contextlib.closing(link):
        link.send(frame)
        while not link.closed and (left := deadline - time.monotonic()) > 0:
            link.wait(left)
            if answers := link.exchange():
                return answers[0]
    return {}

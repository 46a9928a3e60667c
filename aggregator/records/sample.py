"""A sample is a record that is kept, without its secrets, to show a stack trace and log lines.

Each node keeps two samples of a signature a day. The first record of a release is kept, and all others have the same
chance (reservoir sampling). `next_due` says ahead which record is the next one, so the others cost only a comparison.
"""

import math
from collections.abc import Mapping
from functools import lru_cache
from typing import Any

import msgspec
from msgspec.structs import replace

from aggregator.base.steps import Slowly
from aggregator.records.facts import select_machine_facts, select_versions
from aggregator.records.record import ErrorRecord, ExceptionInfo, Frame
from aggregator.redact import (
    hide_multiline,
    hide_queries,
    make_private,
    make_private_in_steps,
    redact_context_in_steps,
    redact_value,
)
from aggregator.redact.sql import mask_sql, mask_sql_lines

SLOTS = 2  # samples that a node keeps of a signature and day

# Samples repeat the names in their frames. Decoding has cut these names, so the cache stays small.
_redact_name = lru_cache(maxsize=1_024)(make_private)


def next_due(passed: int, chance: float) -> int:
    """The number of the next record to keep after number `passed`. `chance` is random, from 0 up to 1.

    Record n is kept with probability 2/n. So none up to record m is kept with probability
    passed (passed - 1) / (m (m - 1)). This function solves that formula for m.
    """
    if passed < SLOTS:
        return passed + 1
    product = passed * (passed - 1) / (1.0 - chance)
    last = math.floor((1 + math.sqrt(1 + 4 * product)) / 2)
    return max(passed, last) + 1


def redact_in_steps(record: ErrorRecord, sender: Mapping[str, Any]) -> Slowly[ErrorRecord]:
    """The record without its secrets. Its context describes the `sender`."""
    exceptions: list[ExceptionInfo] = []
    for exception in record.exceptions:
        frames: list[Frame] = []
        for frame in exception.frames:
            frame = _redact_fields(frame, "function", "module", "file", "source")
            if frame.variables:
                variables = yield from redact_context_in_steps(frame.variables)
                shown = {name: hide_queries(str(text)) for name, text in variables.items()}
                frame = replace(frame, variables=shown)
            if frame.snippet:
                frame = replace(frame, snippet=_redact_snippet(tuple(frame.snippet)))
            frames.append(frame)
            yield
        exception = _redact_fields(exception, "type", "module")
        exceptions.append(replace(exception, frames=frames))
    message, *messages = yield from _redact_each([record.message, *record.messages])
    fingerprint = yield from _redact_each(record.fingerprint)
    logs = yield from _redact_each(hide_multiline(record.logs))
    formats: dict[str | None, str | None] = {}
    for format in {
        *record.log_formats,
        *record.own_formats,
        record.message_format,
        record.logged_format,
    }:
        formats[format] = format and _redact_name(format)
        yield
    context = yield from redact_context_in_steps(record.context)
    log_fields = yield from redact_context_in_steps(record.log_fields)
    yield
    redacted = replace(
        _redact_fields(record, "type", "service", "release", "environment", "id"),
        user="",  # it is counted, not kept
        time=make_private(record.time) if isinstance(record.time, str) else record.time,
        message=message,
        messages=messages,
        exceptions=exceptions,
        fingerprint=fingerprint,
        logs=logs,
        log_formats=[formats[each] for each in record.log_formats],
        message_format=formats[record.message_format],
        logged_format=formats[record.logged_format],
        own_formats=[formats[each] or "" for each in record.own_formats],
        code_words=[word for word in record.code_words if _redact_name(word) == word],
        log_fields={name: hide_queries(str(text)) for name, text in log_fields.items()},
        machine_facts=select_machine_facts(record.machine_facts),
        package_versions=_redact_versions(record.package_versions),
        context={**context, "sender": dict(sender)},
    )
    yield
    return mask_sql_values(redacted).cut()  # `[redacted]` may be longer than the secret


def mask_sql_values(record: ErrorRecord) -> ErrorRecord:
    """The record without the values of SQL statements. A CI job keeps its log, because fixers read code from it."""
    if "ci" in record.context and record.fingerprint:
        return record
    context = record.context
    if isinstance(logged := context.get("logged"), str):
        context = {**context, "logged": mask_sql(logged)}
    return replace(
        record,
        message=mask_sql(record.message),
        messages=list(map(mask_sql, record.messages)),
        logs=mask_sql_lines(record.logs),
        context=context,
    )


def redact_again(record: ErrorRecord) -> dict[str, Any]:
    """A stored record as plain values for a reader. An earlier release may have redacted less."""
    plain: dict[str, Any] = redact_value(msgspec.to_builtins(record))
    if record.package_versions:
        plain["package_versions"] = _redact_versions(record.package_versions)
    return plain


def _redact_versions(versions: dict[str, str]) -> dict[str, str]:
    """Names and versions are redacted apart, because the version of `tiktoken` would pass for a token."""
    return {
        name: version
        for name, version in select_versions(versions).items()
        if _redact_name(name) == name and _redact_name(version) == version
    }


@lru_cache(maxsize=256)
def _redact_snippet(lines: tuple[str, ...]) -> tuple[str, ...]:
    """All occurrences of an error repeat its source. Decoding has cut a snippet to less than the longest log line."""
    return tuple(map(make_private, hide_multiline(lines)))


def _redact_each(texts: list[str]) -> Slowly[list[str]]:
    redacted: list[str] = []
    for text in texts:
        redacted.append((yield from make_private_in_steps(text)))
        yield
    return redacted


def _redact_fields[T: msgspec.Struct](struct: T, *names: str) -> T:
    for name in names:
        text = getattr(struct, name)
        if (redacted := _redact_name(text)) != text:
            struct = replace(struct, **{name: redacted})
    return struct

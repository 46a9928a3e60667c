"""Recognises the hangs of `expect_progress`, `exec --silence` and gunicorn (see `aggregator.client.hang`)."""

import re
from typing import Any

from aggregator.records.fields import as_list
from aggregator.records.record import ErrorRecord

OTHER_STACKS = "other_stacks"  # This field of the context describes the other threads and tasks.

_LIMIT = re.compile(r"[0-9.]{1,12}[smh]")


def is_hang(record: ErrorRecord) -> bool:
    return record.type_name == "Hang" and record.fingerprint[:1] == ["hang"]


def describe_hang(record: ErrorRecord) -> str:
    """Say how long the program has waited. The limit is quoted only if it is a plain duration."""
    limit = str(record.context.get("limit"))
    duration = limit if _LIMIT.fullmatch(limit) else "too long"
    if record.context.get("ended_by") == "gunicorn":
        text = f"gunicorn ended the worker, because it did not respond for {duration}."
        return text if record.exceptions else f"{text} The worker could not report its stack trace."
    what = "program made no progress" if record.exceptions else "command printed nothing"
    text = f"The {what} for {duration}, and was left running."
    if record.exceptions and "rank" in record.machine_facts:
        text += " If ranks wait for each other, look first at the hang with the lowest count."
    return text


def describe_other_stacks(record: ErrorRecord) -> str:
    """Return the innermost frames of a hung program's other threads and tasks, or an empty text."""
    stacks = as_list(record.context.get(OTHER_STACKS)) if is_hang(record) else ()
    return "\n".join(each for each in stacks if isinstance(each, str))


def without_other_stacks(record: ErrorRecord) -> dict[str, Any]:
    """Return the context without the stacks, which readers find below the stack trace."""
    if not is_hang(record):
        return record.context
    return {name: value for name, value in record.context.items() if name != OTHER_STACKS}

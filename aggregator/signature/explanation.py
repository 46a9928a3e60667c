"""Every step from a record to its name, as text. It shows why two errors are one, or are not."""

from typing import NamedTuple

from aggregator.base.reason import Reason
from aggregator.base.steps import finish
from aggregator.records.record import ErrorRecord
from aggregator.redact import redact_text
from aggregator.signature.extensions import is_from_extension
from aggregator.signature.frames import Place, place_of
from aggregator.signature.message import READ, replaced_values
from aggregator.signature.s1 import Signed, describe, find_chain, is_ci_job, locate, sign, type_of
from aggregator.signature.templates import has_exception, template_of
from aggregator.signature.time_limits import find_time_limit
from aggregator.signature.top_level import without_top_level
from aggregator.signature.wrappers import with_worker_frames

RANKS = ("interpreter", "framework", "library", "program")


class Step(NamedTuple):
    name: str
    text: str


class Explanation(NamedTuple):
    steps: list[Step]
    signed: Signed


def explain(record: ErrorRecord) -> Explanation:
    """How the names of `record` are made. The text is redacted, but as hostile as the record."""
    record = with_worker_frames(record)
    described = finish(describe(record))
    signed = sign(record)
    if is_ci_job(record):
        return Explanation(_explain_job(record) + _list_names(signed), signed)
    if find_time_limit(record):
        steps = [
            Step("type", "a time limit: grouped by its task, not by the place where the time ran out")
        ]
    elif has_exception(record):
        steps = _explain_types(record) + _explain_frames(record) + _explain_messages(record)
    else:
        steps = [Step("type", f"{record.type_name}, without exceptions: grouped by message")]
        steps += _explain_messages(record)
    steps += [Step("hashed", f"{label}: {text}") for label, text in described.lines]
    if described.missing:
        steps.append(Step("missing", f"{described.missing.kind} {described.missing.name}"))
    if is_from_extension(record):
        steps.append(Step("origin", Reason.BROWSER_EXTENSION.value))
    if record.fingerprint:
        steps.append(Step("fingerprint", ", ".join(redact_text(part) for part in record.fingerprint)))
    return Explanation(steps + _list_names(signed), signed)


def _explain_job(record: ErrorRecord) -> list[Step]:
    return [
        Step("type", "a failed CI job: grouped by its fingerprint, not by its title"),
        Step("message", redact_text(record.message[:READ]).partition("\n")[0]),
        Step("fingerprint", ", ".join(map(redact_text, record.fingerprint))),
    ]


def _list_names(signed: Signed) -> list[Step]:
    return [
        Step("name", signed.name),
        Step("group", signed.group),
        Step("related_key", signed.related_key),
        Step("title", signed.title),
    ]


def _explain_types(record: ErrorRecord) -> list[Step]:
    chain = find_chain(record.exceptions)
    types = [type_of(exception) for exception in record.exceptions]
    steps = [Step("type", types[index]) for index in chain.causes]
    steps += [Step("type", f"{types[index]} (context)") for index in chain.contexts]
    return steps + [Step("type", f"{types[member.causes[0]]} (member)") for member in chain.members]


def _explain_frames(record: ErrorRecord) -> list[Step]:
    index, path = locate(record, find_chain(record.exceptions))
    if index < 0:
        return [Step("frame", "none")]
    exception = record.exceptions[index]
    steps = [Step("location", f"from {type_of(exception)}")]
    start = len(exception.frames) - len(without_top_level(exception.frames))
    for number, frame in enumerate(exception.frames):
        place = place_of(frame, record)
        name = f"{place.module}.{place.function or frame.function}"
        why = "only starts the program" if number < start else _explain_place(place, path)
        steps.append(Step("frame", f"{name}: {why}"))
    return steps


def _explain_place(place: Place, path: list[Place]) -> str:
    """Why a frame counts or not. `path` are the frames that do."""
    if place in path:
        return "counts"
    if not place.function:
        return "part of the enclosing function"
    if place.rank != path[-1].rank:
        return f"{RANKS[place.rank]} code; {RANKS[path[-1].rank]} frames take precedence"
    return "only wraps other functions" if place.around else "part of a recursion"


def _explain_messages(record: ErrorRecord) -> list[Step]:
    steps: list[Step] = []
    for index in find_chain(record.exceptions).causes:
        message = redact_text(record.message_of(index)[:READ])
        template = template_of(record, index)
        steps.append(Step("message", message))
        if template != message:
            steps += [
                Step("value", f"{value.rule}: {value.text} -> {value.stands}")
                for value in replaced_values(message)
            ]
        steps.append(Step("template", template))
    return steps

"""An error as patterns see it: the parts of its signature, with the messages apart from the rest."""

import msgspec

from aggregator.base.steps import Slowly
from aggregator.grouping.patterns.wording import make_early_key
from aggregator.records.dependency_logs import outline_message
from aggregator.records.record import ErrorRecord, bare_name
from aggregator.redact import redact_output
from aggregator.signature.s1 import Description, Signed, digest, sign_and_describe

FRAMES_BYTES = 8
MESSAGE_CHARS = 1_200  # of a whole chain
ASTERISK = "\u2217"  # replaces a `*` of the message itself

Scope = tuple[str, str]  # service and frames


class Statement(msgspec.Struct, frozen=True, gc=False):
    signature: str
    group: str
    title: str
    service: str
    type: str
    frames: str  # a hash of all that names the error, except its messages; empty if that is unknown
    message: str  # masked, with a line for each exception of the chain
    # A fingerprint, as that of a CI failure, or a missing module groups it. No pattern renames it.
    is_fixed: bool = False
    # `frames` without the HTTP status, if there is one. Patterns that were learned before 0.4.0 have this hash.
    former_frames: str = ""
    # The message has arguments of a dependency's log call, or the type has a secret. Issues show patterns, so no
    # pattern may quote such an error.
    is_private: bool = False
    # Five errors with the same key may teach a pattern. It is empty unless a dependency has worded the message.
    early_key: str = ""

    @property
    def scope(self) -> Scope:
        return self.service, self.frames

    @property
    def is_learnable(self) -> bool:
        return bool(self.frames) and not self.is_fixed and not self.is_private


def read_statement(record: ErrorRecord, service: str) -> Slowly[tuple[Signed, Statement]]:
    """Sign a record. `service`: the name under which it is counted."""
    signed, described = yield from sign_and_describe(record)
    return signed, make_statement(record, service, signed, described)


def make_statement(
    record: ErrorRecord, service: str, signed: Signed, described: Description
) -> Statement:
    messages = [text for label, text in described.lines if label == "message"]
    rest = [f"{label} {text}" for label, text in described.lines if label != "message"]
    former = [line for line in rest if not line.startswith("status ")]
    message = "\n".join(messages)[:MESSAGE_CHARS].replace("*", ASTERISK)
    has_secret_type = redact_output(record.type_name) != record.type_name
    return Statement(
        signature=signed.name,
        group=signed.group,
        title=signed.title,
        service=service,
        type=record.type_name if " " in record.type_name else bare_name(record.type_name),
        frames=digest(rest, FRAMES_BYTES),
        message=message,
        is_fixed=bool(described.missing) or any(map(str.strip, record.fingerprint)),
        former_frames="" if former == rest else digest(former, FRAMES_BYTES),
        is_private=has_secret_type or outline_message(record) != record.message,
        early_key=make_early_key(record, message, signed.title),
    )

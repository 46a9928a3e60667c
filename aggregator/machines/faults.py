"""The error that a node reports about its own machine, such as "gpu-7 has a GPU fault".

Its signature depends only on the machine's name and the kind of fault. So nodes with one name report one error, and
every node can look up the faults of a machine in the counts that it has.
"""

import re
from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple

from aggregator.counts.tally import Seen
from aggregator.machines.wordings import FaultKind
from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from aggregator.signature.cause import JOB_FINGERPRINT
from aggregator.signature.s1 import CI_FINGERPRINT, FAULT_FINGERPRINT, digest

_NAME_HASH_BYTES = 8
_LINE_CHARS = 300
_PCI_ADDRESS = r"([\da-fA-F]{4,8}:[\da-fA-F]{2}:[\da-fA-F]{2})"
# A title that has one of these texts omits or masks its device. The expression finds it in the original line.
_DEVICES = {
    "NVRM: ": rf"NVRM: .{{0,20}}?(?:PCI:|GPU (?:at )?){_PCI_ADDRESS}",
    "amdgpu: ": rf"amdgpu {_PCI_ADDRESS}",
    "handle for GPU": rf"handle for GPU(?:\d\d?:)? ?{_PCI_ADDRESS}",
    "nvme: ": r"nvme (nvme\d{1,3}): (?:controller|Device)",
    "dm-<n>": r"\b(dm-\d{1,4})\b",
}


class FaultEvidence(NamedTuple):
    kind: FaultKind
    error: Seen  # This error had the wording.
    first: float  # Unix seconds
    last: float
    machine_facts: Mapping[str, str]
    device: str = ""

    @property
    def text(self) -> str:
        """The error's title, without the type that every log line gets, and the device."""
        title = self.error.title.removeprefix("Error: ")
        return f"{title} (device {self.device})" if self.device else title


def find_device(title: str, lines: Sequence[str]) -> str:
    """Return the GPU or disk that a title leaves out. `lines` are the record's log lines, and then its message."""
    pattern = next((pattern for text, pattern in _DEVICES.items() if text in title), None)
    if pattern is None:
        return ""
    for line in reversed(lines):  # Earlier lines may be about another device.
        if found := re.search(pattern, line[:_LINE_CHARS]):
            return found[1]
    return ""


def may_be_evidence(record: ErrorRecord) -> bool:
    """Whether a record is about the machine whose node counts it."""
    origin = record.fingerprint[0] if record.fingerprint else ""
    return not record.foreign and origin not in (CI_FINGERPRINT, JOB_FINGERPRINT, FAULT_FINGERPRINT)


def make_fault_record(machine: str, evidence: FaultEvidence) -> ErrorRecord:
    """The record has no release, because no release causes or fixes a fault."""
    return ErrorRecord(
        type=f"{machine} has a {evidence.kind.value}",
        message=evidence.text,
        severity="critical",
        service=evidence.error.service,
        environment=evidence.error.environment,
        fingerprint=_make_fingerprint(machine, evidence.kind),
        time=evidence.first,
        context={"machine_fault": {"evidence": evidence.error.signature}},
        machine_facts=dict(evidence.machine_facts),
    )


@lru_cache(maxsize=4_096)
def sign_fault(machine: str, kind: FaultKind) -> str:
    """Return the signature of a machine's fault, which is also its group."""
    return sign(ErrorRecord(message="", fingerprint=_make_fingerprint(machine, kind))).name


def _make_fingerprint(machine: str, kind: FaultKind) -> list[str]:
    # The name is hashed, because redaction might change a host name in a stored sample.
    return [FAULT_FINGERPRINT, kind.value, digest([machine.casefold()], _NAME_HASH_BYTES)]

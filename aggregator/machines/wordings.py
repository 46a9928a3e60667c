"""The short table of messages that a healthy machine does not cause.

A wording counts only at the beginning of a message, so an error that quotes a web page or the answer of another
service accuses no machine. These similar messages are left out on purpose:

| message | usual reason |
|---|---|
| Xid 13, 31, 43, 63, 94 and 109; `an illegal memory access` | the program, or an event that needs no reset |
| `Driver/library version mismatch` | one bad image, on healthy hosts |
| `I/O error` on a loop, network or optical device | a file, a server or a medium |
| `Input/output error`, `Read-only file system` | a closed terminal, or the setting of a container |

Only the text about a full disk may appear anywhere in a message. An exception about a GPU must be a `RuntimeError`,
`AcceleratorError` or `NVMLError`. In C++, it must be a `std::runtime_error` or one of PyTorch's `c10` types.
"""

import re
from enum import Enum

from aggregator.output.disk_space import suggests_full_disk
from aggregator.output.kernel_faults import DISK_FAULT, GPU_FAULT
from aggregator.records.record import MESSAGE, ErrorRecord, bare_name

FULL_PERCENT = 98
FAULT_REMEDY = "repair the machine; `aggregator machines check` says what ends the fault"
NODE_HAS_NO_SPACE = "the node has no space to store errors"


class FaultKind(Enum):
    """The value completes the sentence "gpu-7 has a". It is part of the fault's signature, so it must not change."""

    GPU = "GPU fault"
    DISK = "disk fault"
    FULL_DISK = "full disk"


_KERNEL_WORDINGS = (FaultKind.GPU, GPU_FAULT), (FaultKind.DISK, DISK_FAULT)

# The message of a log line may still begin with its logger. The form `trainer: ` is not accepted, because it looks
# like the name of another service or host.
_LOGGERS = (
    r"[a-z_][\w.]{0,80}:",  # Python's default format
    r"[\w.]{1,80}:[\w<>]{1,80}:\d{1,6} - ",  # loguru
    r"\d\d-\d\d [\d:]{8} \[?[\w./]{1,80}:\d{1,6}\] ",  # vLLM
)
# PyTorch and NVML raise these types, in Python and in C++. Any other type has relayed the text.
_GPU_TYPE = re.compile(
    r"(?:Runtime|Accelerator)Error|NVMLError\w{0,40}|c10::\w{1,40}|std::runtime_error"
)
# A logged or printed message may begin with the type of its exception.
_GPU_WORDING = re.compile(
    rf"(?:{'|'.join(_LOGGERS)})?"
    rf"(?:(?:[\w.]{{0,40}}\.)?(?:{_GPU_TYPE.pattern}): )?"
    r"(?:CUDA error: uncorrectable (?:ECC|NVLink) error|Unable to determine the device handle for GPU|GPU is lost)"
)
_WATCH_LIMIT = re.compile(r"inotify|file watchers")


def match_wording(record: ErrorRecord) -> FaultKind | None:
    """Return the fault whose wording a record has in its message or in the message of a cause.

    A wording alone is not yet evidence: see `aggregator.machines.faults.may_be_evidence` and `FULL_PERCENT`.
    """
    for kind, wording in () if record.exceptions else _KERNEL_WORDINGS:
        if wording.match(record.message):
            return kind
    types = [record.type_name, *(each.type for each in record.exceptions[1:])]
    messages = [record.message_of(index).lstrip() for index in range(len(types))]
    if any(map(_reports_gpu_fault, types, messages, strict=True)):
        return FaultKind.GPU
    return FaultKind.FULL_DISK if any(map(_reports_no_space, messages)) else None


def _reports_gpu_fault(type_name: str, message: str) -> bool:
    is_failed_command = " " in type_name  # `train.sh failed`
    is_log_line = bare_name(type_name) in ("Error", MESSAGE)
    is_first_hand = is_failed_command or is_log_line or bool(_GPU_TYPE.fullmatch(bare_name(type_name)))
    return is_first_hand and bool(_GPU_WORDING.match(message))


def _reports_no_space(message: str) -> bool:
    return suggests_full_disk(message) and not _WATCH_LIMIT.search(message)

"""The short table of messages that a healthy machine does not cause.

A wording counts only at the beginning of a message, so an error that quotes a web page or the answer of another
service accuses no machine. These similar messages are left out on purpose:

| message | usual reason |
|---|---|
| Xid 13, 31, 43, 63 and 94; `an illegal memory access` | the program, or an event that needs no reset |
| `Driver/library version mismatch` | one bad image, on healthy hosts |
| `I/O error` on a loop, network or optical device | a file, a server or a medium |
| `Input/output error`, `Read-only file system` | a closed terminal, or the setting of a container |

A wording about a GPU is not recognised in the output of an uncaught C++ exception.
"""

import re
from enum import Enum

from aggregator.records.record import MESSAGE, ErrorRecord, bare_name

FULL_PERCENT = 98
FAULT_REMEDY = "repair the machine; `aggregator machines check` says what ends the fault"
NODE_HAS_NO_SPACE = "the node has no space to store errors"


class FaultKind(Enum):
    """The value completes the sentence "gpu-7 has a". It is part of the fault's signature, so it must not change."""

    GPU = "GPU fault"
    DISK = "disk fault"
    FULL_DISK = "full disk"


# According to NVIDIA's catalogue, these Xids need a reset of the GPU or a reboot.
_XIDS = "46|48|62|64|74|79|95|109|110|119|120|136|140|143|155|156|158"
_DISK = r"(?:sd[a-z]|x?vd[a-z]|nvme\d|mmcblk\d|md\d|dm-\d)"
# XFS writes the last two with capital letters only when it shuts the file system down.
_XFS_SHUTDOWN = "(?:Filesystem has been shut down|Log I/O Error|Metadata I/O Error)"

# These are the messages that `aggregator.output.kernel` makes of the kernel's lines.
_KERNEL_WORDINGS = (
    (FaultKind.GPU, re.compile(rf"NVRM: Xid of type '(?:{_XIDS})'")),
    (FaultKind.GPU, re.compile(r"NVRM: RmInitAdapter failed")),
    (FaultKind.GPU, re.compile(r"amdgpu: uncorrectable hardware error")),
    (FaultKind.DISK, re.compile(rf"(?:I/O|critical medium) error, dev {_DISK}")),
    (FaultKind.DISK, re.compile(r"nvme: (?:controller is down|Device not ready)")),
    (FaultKind.DISK, re.compile(r"RAID: disk failure(?! on (?:loop|nbd|rbd))")),
    (FaultKind.DISK, re.compile(rf"\S{{1,9}} \({_DISK}\S{{0,32}}\): Remounting filesystem read-only")),
    (FaultKind.DISK, re.compile(rf"XFS \({_DISK}\S{{0,32}}\): {_XFS_SHUTDOWN}")),
)

# The message of a log line may still begin with its logger. The form `trainer: ` is not accepted, because it looks
# like the name of another service or host.
_LOGGERS = (
    r"[a-z_][\w.]{0,80}:",  # Python's default format
    r"[\w.]{1,80}:[\w<>]{1,80}:\d{1,6} - ",  # loguru
    r"\d\d-\d\d [\d:]{8} \[?[\w./]{1,80}:\d{1,6}\] ",  # vLLM
)
# A logged or printed message may begin with the type of its exception.
_GPU_WORDING = re.compile(
    rf"(?:{'|'.join(_LOGGERS)})?"
    r"(?:(?:[\w.]{0,40}\.)?(?:Runtime|Accelerator)Error: )?"
    r"(?:CUDA error: uncorrectable (?:ECC|NVLink) error|Unable to determine the device handle for GPU)"
)
# PyTorch and NVML raise the first types, and log lines have the last two. Any other type has relayed the text.
_GPU_TYPES = ("RuntimeError", "AcceleratorError", "NVMLError", "Error", MESSAGE)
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
    if any(map(_reports_gpu_fault, types, messages)):
        return FaultKind.GPU
    return FaultKind.FULL_DISK if any(map(_reports_no_space, messages)) else None


def _reports_gpu_fault(type_name: str, message: str) -> bool:
    is_failed_command = " " in type_name  # `train.sh failed`
    is_first_hand = is_failed_command or bare_name(type_name).partition("_")[0] in _GPU_TYPES
    return is_first_hand and bool(_GPU_WORDING.match(message))


def _reports_no_space(message: str) -> bool:
    has_wording = "ENOSPC" in message or "no space left on device" in message.lower()
    return has_wording and not _WATCH_LIMIT.search(message)

"""Tells which of the messages that `kernel` makes prove that a GPU or a local disk is broken.

Prefer the verdict of a driver or file system to a further cause, because each new version brings new causes.
"""

import re

NEEDS_RESET = "NVRM: Xid of type '154': GPU needs a reset or a reboot"

# Older drivers print no verdict. According to NVIDIA's catalogue, these Xids need a reset of the GPU or a reboot.
_XIDS = "46|48|62|64|74|79|95|110|119|120|136|140|143|155|156|158"
_DISK = r"(?:sd[a-z]|x?vd[a-z]|nvme\d|mmcblk\d|md\d|dm-\d)"

GPU_FAULT = re.compile(
    rf"^(?:{NEEDS_RESET}|NVRM: Xid of type '(?:{_XIDS})'|NVRM: RmInitAdapter failed"
    r"|amdgpu: (?:uncorrectable hardware error|device lost from bus))"
)
DISK_FAULT = re.compile(
    rf"^(?:(?:I/O|critical medium|device offline) error, dev {_DISK}"
    r"|nvme: (?:controller is down|Device not ready)"
    r"|RAID: disk failure(?! on (?:loop|nbd|rbd))"
    rf"|Aborting journal on device {_DISK}"
    rf"|\S{{1,9}} \({_DISK}\S{{0,32}}\): (?:Remounting filesystem read-only|Filesystem has been shut down)"
    # XFS uses these exact words only when it shuts the file system down.
    rf"|XFS \({_DISK}\S{{0,32}}\): (?:Log I/O Error|Metadata I/O Error|Corruption of ))"
)


def is_same_fault(earlier: str, later: str) -> bool:
    """The driver's verdict adds nothing to a message that has already proved the fault."""
    return later == earlier or (later == NEEDS_RESET and bool(GPU_FAULT.match(earlier)))

"""A line of the kernel that proves a fault begins an error of its own, whatever stands before it."""

# ruff: noqa: E501 - each log line stands on one line

import pytest

from aggregator.output.stream import LogReader

XID = "NVRM: Xid (PCI:0000:17:00): "
LOST = "NVRM: Xid of type '79': GPU has fallen off the bus"
LOST_AT_PROBE = [
    "NVRM: The NVIDIA GPU 0000:17:00.0",
    "NVRM: (PCI ID: 10de:2330) installed in this system has",
    "NVRM: fallen off the bus and is not responding to commands.",
]
FALLEN = "NVRM: GPU 0000:17:00.0: GPU has fallen off the bus."
REMOUNT = "EXT4-fs (sdb1): Remounting filesystem read-only"
XIDS = (46, 48, 62, 64, 74, 79, 95, 110, 119, 120, 136, 140, 143, 155, 156, 158)
EVENTS = {
    "lost GPU": (
        ["NVRM: GPU at PCI:0000:17:00: GPU-5e1f", f"{XID}79, pid='<unknown>', name=<unknown>, GPU has fallen off the bus.", FALLEN,
         "NVRM: A GPU crash dump has been created. If possible, please run", f"{XID}154, GPU recovery action changed from 0x0 (None) to 0x2 (Node Reboot Required)"],
        [LOST],
    ),
    "lost GPU without an Xid": ([*LOST_AT_PROBE, "NVRM: The NVIDIA probe routine failed for 1 device(s)."], [LOST]),
    "lost GPU after a program's fault": (
        [f"{XID}31, pid=71, name=python, Ch 00000008, intr 00000000. MMU Fault", FALLEN, FALLEN],
        ["NVRM: Xid of type '31': GPU memory page fault", LOST],
    ),
    "contained error": (
        [f"{XID}94, pid=71, name=python, Contained: SM (0x1). RST: No, D-RST: No", f"{XID}154, GPU recovery action changed from 0x0 (None) to 0x4 (Drain and Reset)"],
        ["NVRM: Xid of type '94': contained memory error", "NVRM: Xid of type '154': GPU needs a reset or a reboot"],
    ),
    "recovered GPU": ([f"{XID}154, GPU recovery action changed from 0x1 (GPU Reset Required) to 0x0 (None)"], []),
    "removed disk": (
        ["Buffer I/O error on dev nvme0n1, logical block 9", "EXT4-fs (nvme0n1): shut down requested (2)", "Aborting journal on device nvme0n1-8."],
        ["Buffer I/O error, dev nvme0n1", "EXT4-fs (nvme0n1): Filesystem has been shut down"],
    ),
    "ext4": (
        ["EXT4-fs error (device sdb1): ext4_lookup:1855: inode #12: comm ls: iget: checksum invalid", "Aborting journal on device sdb1-8.", REMOUNT, REMOUNT],
        ["EXT4-fs error (device sdb1) in ext4_lookup", REMOUNT],
    ),
    "remount after a false friend": (["I/O error, dev loop0, sector 8 op 0x0:(READ)", REMOUNT], ["I/O error, dev loop0", REMOUNT]),
    "XFS": (
        ["XFS (dm-0): log I/O error -5", "XFS (dm-0): Filesystem has been shut down due to log error (0x2).", "XFS (dm-0): Please unmount the filesystem and rectify the problem(s)."],
        ["XFS (dm-0): log I/O error", "XFS (dm-0): Filesystem has been shut down"],
    ),
    "older XFS": (
        ['XFS (dm-0): metadata I/O error in "xlog_iodone" at daddr 0x40 len 64 error 5', "XFS (dm-0): Log I/O Error Detected. Shutting down filesystem"],
        ["XFS (dm-0): metadata I/O error", "XFS (dm-0): Log I/O Error"],
    ),
    "older XFS without a cause": (["XFS (dm-0): I/O Error Detected. Shutting down filesystem"], ["XFS (dm-0): Filesystem has been shut down"]),
    "XFS stopped by an operator": (["XFS (dm-0): User initiated shutdown received. Shutting down filesystem"], []),
    "btrfs": (
        ["BTRFS: error (device sdb1) in btrfs_commit_transaction:2460: errno=-5 IO failure (Error while writing out transaction)", "BTRFS info (device sdb1: state E): forced readonly"],
        ["BTRFS error (device sdb1): in btrfs_commit_transaction", "BTRFS (sdb1): Remounting filesystem read-only"],
    ),
    "NVMe": (
        ["nvme nvme0: I/O 12 QID 3 timeout, aborting", "nvme nvme0: controller is down; will reset: CSTS=0xffffffff, PCI_STATUS=0xffff", "nvme nvme0: Device not ready; aborting reset, CSTS=0x1"],
        ["nvme: I/O timeout", "nvme: controller is down", "nvme: Device not ready"],
    ),
    "RAID": (
        ["blk_update_request: critical medium error, dev nvme0n1, sector 8 op 0x0:(READ)", "md/raid1:md0: Disk failure on nvme0n1p2, disabling device.", "md/raid1:md0: Operation continuing on 1 devices."],
        ["critical medium error, dev nvme0n1", "RAID: disk failure on nvme0n1p2"],
    ),
}  # fmt: skip


def read_messages(lines):
    reader = LogReader()
    return [each.message for each in reader.feed(lines) + reader.flush()]


@pytest.mark.parametrize("name", EVENTS)
def test_event_gives_these_errors(name):
    lines, messages = EVENTS[name]
    for prefix in (
        "",
        "[  812.301000] ",
        "[Fri May 14 18:02:44 2027] ",
        "May 14 18:02:44 oven kernel: ",
    ):
        assert read_messages([prefix + line for line in lines]) == messages


def test_each_xid_that_needs_a_reset_is_an_error_after_any_other():
    for xid in XIDS:
        _, message = read_messages(
            [f"{XID}13, Graphics Exception on GPC 0", f"{XID}{xid}, pid=71, 0a1b"]
        )
        assert message.startswith(f"NVRM: Xid of type '{xid}'")


def test_lost_gpu_is_read_however_its_lines_are_joined():
    first, *rest = LOST_AT_PROBE
    for prefix in ("[  812.301000] ", "[Fri May 14 18:02:44 2027] ", "May 14 18:02:44 oven kernel: "):
        indented = [" " * len(prefix) + line for line in rest]
        assert read_messages([f"{prefix}{XID}43, pid=71", prefix + first, *indented])[1:] == [LOST]
    assert read_messages(
        ["May 14 18:02:44 oven kernel: [  812.301000] " + "#012".join(LOST_AT_PROBE)]
    ) == [LOST]
    assert read_messages(["4,812,812301000,-;" + r"\x0a".join(LOST_AT_PROBE)]) == [LOST]

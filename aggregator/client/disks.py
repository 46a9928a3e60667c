"""Measures how full the local disks of this machine are.

Asking a network, FUSE or autofs mount for its size may block for ever, so only file systems of known local
types are asked, and only through paths that cross no other kind of mount.
"""

from __future__ import annotations

import contextlib
import io
import os
import re
from collections.abc import Iterator

MOUNTS = "/proc/self/mountinfo"
_LEAST_FREE_BYTES = 1024 * 1024

_DISK_TYPES = {
    "bcachefs", "btrfs", "exfat", "ext2", "ext3", "ext4", "f2fs", "hfsplus", "jfs", "nilfs2", "ntfs", "ntfs3",
    "reiserfs", "ubifs", "vfat", "xfs", "zfs",
}  # fmt: skip
# A path may lead through these file systems without waiting for a server.
_SAFE_TYPES = _DISK_TYPES | {"autofs", "devtmpfs", "erofs", "overlay", "ramfs", "squashfs", "tmpfs"}
# Boot partitions are often nearly full, and no program writes to them.
_BOOT_DIRECTORIES = ("/boot/", "/efi/")


class _Mount:
    """One line of the table of mounts. Raises `ValueError` if the line is incomplete."""

    def __init__(self, line: str) -> None:
        mount_part, _, superblock_part = line.partition(" - ")
        _, _, self.device, _, path, options, *_ = mount_part.split(" ")
        self.type, _, superblock_options, *_ = superblock_part.split(" ")
        self.path = _unescape(path)
        self.is_read_only = options.startswith("ro")
        self.has_read_only_superblock = superblock_options.startswith("ro")


def measure_fullest_disk(*, with_read_only_mounts: bool = False) -> int | None:
    """Return the usage of the fullest local disk in whole percent, or None if no disk can be measured.

    `with_read_only_mounts` includes read-only mounts of writable file systems. A process under systemd's
    `ProtectSystem=strict` needs it, because such a process sees nearly every mount as read-only.
    """
    mounts = {mount.path: mount for mount in _read_mounts()}  # A later mount hides an earlier one.
    usage_by_device: dict[str, int] = {}
    for mount in mounts.values():
        if mount.device in usage_by_device or not _is_writable_disk(mount, with_read_only_mounts):
            continue
        if _is_below_remote_mount(mount.path, mounts):
            continue
        usage = _measure_usage(mount.path)
        if usage is not None:
            usage_by_device[mount.device] = usage
    return max(usage_by_device.values(), default=None)


def is_out_of_space(directory: os.PathLike[str]) -> bool:
    """Whether the disk of a directory has next to no free blocks, or no free inode."""
    try:
        disk = os.statvfs(directory)
    except OSError:
        return False
    lacks_blocks = disk.f_blocks > 0 and disk.f_bavail * disk.f_frsize < _LEAST_FREE_BYTES
    lacks_inodes = disk.f_files > 0 and disk.f_favail == 0
    return lacks_blocks or lacks_inodes


def is_in_memory(directory: os.PathLike[str]) -> bool:
    """Whether a directory is on a tmpfs. Raises `OSError`."""
    number = os.stat(directory).st_dev
    device = f"{os.major(number)}:{os.minor(number)}"
    return any(mount.device == device and mount.type == "tmpfs" for mount in _read_mounts())


def _read_mounts() -> Iterator[_Mount]:
    try:
        # Temporal's sandbox forbids the built-in `open` while a workflow runs.
        with io.open(MOUNTS, "rb") as file:  # noqa: UP020
            lines = os.fsdecode(file.read()).split("\n")
    except OSError:
        return
    for line in lines:
        with contextlib.suppress(ValueError):
            yield _Mount(line)


def _unescape(path: str) -> str:
    """The kernel writes a space, tab, newline or backslash as a backslash and three octal digits."""
    if "\\" not in path:
        return path
    return re.sub(r"\\([0-7]{3})", lambda escape: chr(int(escape[1], 8)), path)


def _is_writable_disk(mount: _Mount, with_read_only_mounts: bool) -> bool:
    if mount.has_read_only_superblock or (mount.is_read_only and not with_read_only_mounts):
        return False
    if mount.type == "overlay":
        # The root of a container reports the disk that stores it. A host has hundreds of other overlays.
        return mount.path == "/"
    return mount.type in _DISK_TYPES and not f"{mount.path}/".startswith(_BOOT_DIRECTORIES)


def _is_below_remote_mount(path: str, mounts: dict[str, _Mount]) -> bool:
    """The root is not checked, because a machine whose root does not answer runs no program at all."""
    while path := path.rpartition("/")[0]:
        if path in mounts and mounts[path].type not in _SAFE_TYPES:
            return True
    return False


def _measure_usage(path: str) -> int | None:
    """Return the usage of blocks or of inodes, whichever is higher. Space reserved for root is not free."""
    try:
        disk = os.statvfs(path)
    except OSError:
        return None
    used_blocks = disk.f_blocks - disk.f_bfree
    if used_blocks < 0 or used_blocks + disk.f_bavail <= 0:
        return None
    block_usage = _to_percent(used_blocks, used_blocks + disk.f_bavail)
    if disk.f_files <= 0:  # Btrfs and FAT have no fixed number of inodes.
        return block_usage
    return max(block_usage, _to_percent(disk.f_files - disk.f_favail, disk.f_files))


def _to_percent(used: int, total: int) -> int:
    """Round down, except above 99 %, because a disk that refuses writes often has a few free blocks."""
    percent = 100 * used / total
    return 100 if percent > 99 else int(percent)

"""Which file systems count as local disks, and how full they are."""

import os
from types import SimpleNamespace

import pytest

from aggregator.client import disks

ROOT = "8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw,errors=remount-ro"


def used(percent, **changes):
    sizes = {"f_blocks": 1000, "f_bfree": 1000 - 10 * percent, "f_bavail": 1000 - 10 * percent}
    return SimpleNamespace(**{"f_files": 100, "f_favail": 99} | sizes | changes)


@pytest.fixture
def measure(tmp_path, monkeypatch):
    """Return a function that measures a machine with these mounts, and lists the paths that it asked."""

    def measure(mounts, sizes, **options):
        asked = []

        def statvfs(path):
            asked.append(path)
            if path not in sizes:
                raise PermissionError(path)
            return sizes[path]

        table = tmp_path / "mountinfo"
        table.write_bytes(os.fsencode("".join(f"30 1 {mount}\n" for mount in mounts)))
        with monkeypatch.context() as patch:
            patch.setattr(disks, "MOUNTS", str(table))
            patch.setattr(os, "statvfs", statvfs)
            return disks.measure_fullest_disk(**options), asked

    return measure


def test_fullest_of_all_local_disks_counts(measure):
    for kind in ("ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs"):
        mounts = [ROOT, f"8:2 / /bootstrap/my\\040data\udcff rw - {kind} /dev/sdb rw"]
        assert measure(mounts, {"/": used(40), "/bootstrap/my data\udcff": used(97)})[0] == 97


def test_usage_is_measured_as_an_ordinary_account_sees_it(measure):
    for disk, expected in [
        (used(95, f_bavail=0), 100),
        (used(0, f_blocks=1000, f_bfree=1, f_bavail=1), 100),
        (used(0, f_blocks=1000, f_bfree=10, f_bavail=10), 99),
        (used(0, f_blocks=1000, f_bfree=21, f_bavail=21), 97),
        (used(10, f_favail=0), 100),
        (used(10, f_files=0, f_favail=0), 10),
        (used(0, f_blocks=0, f_bfree=0, f_bavail=0), None),
    ]:
        assert measure([ROOT], {"/": disk})[0] == expected


def test_other_mounts_are_never_asked(measure):
    mounts = [
        ROOT,
        "7:1 / /snap/core/1 ro - squashfs /dev/loop1 ro",
        "8:2 / /boot rw - ext4 /dev/sda2 rw",
        "8:3 / /boot/efi rw - vfat /dev/sda3 rw",
        "8:4 / /efi rw - vfat /dev/sda4 rw",
        "8:5 / /archive ro - xfs /dev/sdb rw",
        "0:20 / /tmp rw - tmpfs tmpfs rw",
        "0:21 / /home rw - nfs4 server:/home rw",
        "8:6 / /home/ann/scratch rw - ext4 /dev/sdc rw",
        "0:22 / /bucket rw - fuse.s3fs s3fs rw",
        "8:7 / /windows rw - fuseblk /dev/sdd rw",
        "0:23 / /net rw - autofs systemd-1 rw",
        "8:8 / /hidden rw - ext4 /dev/sde rw",
        "0:24 / /hidden rw - cifs //server/share rw",
        "0:25 / /run/containerd/1/rootfs rw - overlay overlay rw",
        "not a mount",
        *(f"8:1 /pods/{pod} /var/lib/kubelet/{pod} rw - ext4 /dev/sda1 rw" for pod in range(300)),
    ]
    assert measure(mounts, {"/": used(40)}) == (40, ["/"])


def test_container_measures_its_root_and_its_volumes(measure):
    mounts = [
        "0:50 / / rw - overlay overlay rw,lowerdir=/a,upperdir=/b",
        "8:1 /secret /root/secret rw - ext4 /dev/sda1 rw",
        "8:1 /containers/1/hosts /etc/hosts rw - ext4 /dev/sda1 rw",
    ]
    assert measure(mounts, {"/": used(70), "/etc/hosts": used(20)})[0] == 70
    assert measure(mounts, {"/": used(70), "/etc/hosts": used(99)})[0] == 99


def test_read_only_mounts_of_writable_disks_count_on_request(measure):
    mounts = ["8:1 / / ro - ext4 /dev/sda1 rw", "8:2 / /image ro - ext4 /dev/sdb ro"]
    sizes = {"/": used(60), "/image": used(100)}
    assert measure(mounts, sizes) == (None, [])
    assert measure(mounts, sizes, with_read_only_mounts=True) == (60, ["/"])


def test_machine_without_a_table_of_mounts_has_no_figure(tmp_path, monkeypatch):
    monkeypatch.setattr(disks, "MOUNTS", str(tmp_path / "missing"))
    assert disks.measure_fullest_disk() is None

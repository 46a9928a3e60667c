"""The messages that accuse a machine, and their false friends."""

import pytest

from aggregator.machines.faults import find_device, may_be_evidence, sign_fault
from aggregator.machines.wordings import FaultKind, match_wording
from aggregator.output.log_line import read_log_line
from aggregator.records.record import ErrorRecord, ExceptionInfo
from aggregator.signature import sign

GPU, DISK, FULL = FaultKind
ECC = "CUDA error: uncorrectable ECC error encountered"
ACTION = "NVRM: Xid (PCI:0000:3b:00): 154, GPU recovery action changed from"
LOST = "Unable to determine the device handle for GPU0000:3B:00.0: Unknown Error"


@pytest.mark.parametrize(
    ("line", "kind"),
    [
        *(
            (f"NVRM: Xid (PCI:0000:3b:00): {xid}, pid=7, details", GPU)
            for xid in (48, 74, 79, 95, 119, 158)
        ),
        *(
            (f"NVRM: Xid (PCI:0000:3b:00): {xid}, pid=7, details", None)
            for xid in (7, 13, 31, 43, 63, 94, 109, 154, 479)
        ),
        ("NVRM: GPU 0000:3b:00.0: GPU has fallen off the bus.", GPU),
        ("NVRM: GPU 0000:3b:00.0: RmInitAdapter failed! (0x22:0x56:667)", GPU),
        ("amdgpu 0000:0b:00.0: amdgpu: 2 uncorrectable hardware errors detected in umc block", GPU),
        ("amdgpu 0000:0b:00.0: amdgpu: ring gfx_0.0.0 timeout, signaled seq=1", None),
        *(
            (f"I/O error, dev {name}, sector 2048 op 0x0:(READ)", DISK)
            for name in ("sda", "nvme0n1", "xvdf", "vdb")
        ),
        *(
            (f"I/O error, dev {name}, sector 0 op 0x0:(READ)", None)
            for name in ("loop0", "sr0", "nbd0", "rbd3", "fd0")
        ),
        ("blk_update_request: critical medium error, dev sdb, sector 9 op 0x0:(READ)", DISK),
        ("blk_update_request: critical target error, dev sdb, sector 9 op 0x3:(DISCARD)", None),
        ("nvme nvme0: controller is down; will reset: CSTS=0xffffffff", DISK),
        ("nvme nvme0: I/O 12 QID 3 timeout, aborting", None),
        ("md/raid1:md0: Disk failure on sdb1, disabling device.", DISK),
        ("md/raid1:md0: Disk failure on loop1, disabling device.", None),
        ("EXT4-fs (nvme0n1p2): Remounting filesystem read-only", DISK),
        ("EXT4-fs (dm-0): Remounting filesystem read-only", DISK),
        ("EXT4-fs (loop3): Remounting filesystem read-only", None),
        ("XFS (sdc1): Filesystem has been shut down due to log error (0x2).", DISK),
        (
            "XFS (dm-0): Log I/O Error (0x2) detected at xlog_ioend_work+0x6e. Shutting down filesystem.",
            DISK,
        ),
        ("XFS (dm-0): metadata I/O error in xfs_da_read_buf at daddr 0x40 len 8 error 74", None),
        *(
            (f"{ACTION} 0x0 (None) to {new}", GPU)
            for new in ("0x1 (GPU Reset Required)", "0x1 (PF FLR)", "0x2 (OS Reboot)")
        ),
        *(
            (f"{ACTION} 0x1 (GPU Reset Required) to {new}", None)
            for new in ("0x0 (None)", "0x3 (Drain P2P)")
        ),
        ("amdgpu 0000:03:00.0: amdgpu: device lost from bus!", GPU),
        ("device offline error, dev sda, sector 0 op 0x1:(WRITE)", DISK),
        ("EXT4-fs (sda): shut down requested (2)", DISK),
        ("EXT4-fs (loop3): shut down requested (2)", None),
        ("Aborting journal on device dm-2-8.", DISK),
        ("Aborting journal on device loop3-8.", None),
        *(
            (
                f"XFS (sdb): {cause} (0x20) detected at xfs_trans_cancel+0x46.  Shutting down filesystem.",
                DISK,
            )
            for cause in ("Block device removal", "Corruption of in-memory data", "A cause of tomorrow")
        ),
        ("XFS (sdb): Corruption detected. Unmount and run xfs_repair", None),
        ("md/raid0md0: Disk failure on sde detected, failing array.", DISK),
        ("BTRFS info (device sdb1): forced readonly", DISK),
        ("XFS (nbd0): Filesystem has been shut down due to log error (0x2).", None),
    ],
)
def test_lines_of_the_kernel(line, kind):
    message = read_log_line(f"[ 8123.456789] {line}").message
    assert match_wording(ErrorRecord(message=message)) is kind


@pytest.mark.parametrize(
    ("type_name", "message", "kind"),
    [
        ("RuntimeError", f"{ECC}\nCUDA kernel errors might be asynchronously reported", GPU),
        (
            "torch.AcceleratorError",
            "CUDA error: uncorrectable NVLink error detected during the execution",
            GPU,
        ),
        ("Error", ECC, GPU),
        ("train.sh failed", f"RuntimeError: {ECC}", GPU),
        ("nvidia-smi failed", LOST, GPU),
        ("RuntimeError", "CUDA error: an illegal memory access was encountered", None),
        ("RuntimeError", "CUDA error: invalid device ordinal", None),
        ("RuntimeError", "Failed to initialize NVML: Driver/library version mismatch", None),
        ("RuntimeError", f"the server answered: {ECC}", None),
        ("ValueError", f"cannot parse the page '{LOST}'", None),
        ("InternalServerError", ECC, None),
        ("ValueError", f"{LOST} - Stack Overflow", None),
        ("NVMLError_Unknown", LOST, GPU),
        ("Error", "ENOSPC: System limit for number of file watchers reached, watch 'src'", None),
        ("ValueError", "I/O error, dev sda", None),
        ("OSError", "[Errno 5] Input/output error", None),
        ("OSError", "[Errno 30] Read-only file system: '/var/cache'", None),
        ("run failed", "Illegal instruction (core dumped)", None),
        ("OSError", "[Errno 28] No space left on device: 'model.pt'", FULL),
        ("Error", "write /data/log: no space left on device", FULL),
        ("Error", "ENOSPC, write", FULL),
        ("OperationalError", "database or disk is full", FULL),
        ("RuntimeError", "[enforce fail at inline_container.cc:672] . unexpected pos 704 vs 598", FULL),
        ("RuntimeError", "basic_ios::clear: iostream error", FULL),
        ("RuntimeError", "PytorchStreamReader failed reading zip archive", None),
        ("pynvml.NVMLError_GpuIsLost", "GPU is lost", GPU),
        ("Error", "pynvml.NVMLError_GpuIsLost: GPU is lost", GPU),
        ("c10::DistBackendError", ECC, GPU),
        ("std::runtime_error", ECC, GPU),
        ("rpc::RemoteError", ECC, None),
    ],
)
def test_messages_of_programs(type_name, message, kind):
    record = ErrorRecord(type=type_name, message=message, exceptions=[ExceptionInfo(type_name)])
    assert match_wording(record) is kind


def test_the_message_of_a_cause_counts():
    chain = [ExceptionInfo("StepFailed"), ExceptionInfo("RuntimeError", link="cause")]
    assert match_wording(ErrorRecord(message="step 7 failed", exceptions=chain, messages=[ECC])) is GPU


def test_only_a_record_about_this_machine_is_evidence():
    assert may_be_evidence(ErrorRecord(message=ECC, context={"host": "3f2a9c1d"}))
    assert not may_be_evidence(ErrorRecord(message=ECC, foreign=True))
    assert not may_be_evidence(ErrorRecord(message=ECC, fingerprint=["github-actions", "acme/app"]))


def test_the_signature_of_a_fault_never_changes():
    assert [sign_fault("GPU-7", kind) for kind in FaultKind] == [
        "s1-2f5eac483f096f264f16aafaec53d3ac",
        "s1-059e9aef77d191ed6a2da08d7e31a6fe",
        "s1-7ec051506c93acc6e33d5a2f8ae4189d",
    ]


@pytest.mark.parametrize(
    ("prefix", "kind"),
    [
        ("ERROR:root:", GPU),
        ("ERROR:app.trainer:RuntimeError: ", GPU),
        ("2026-03-01 05:06:00.123 | ERROR    | __main__:<module>:12 - ", GPU),
        ("ERROR 03-01 05:06:00 [core.py:12] RuntimeError: ", GPU),
        ("ERROR 03-01 05:06:00 engine.py:12] ", GPU),
        ("ERROR:root:upstream: ", None),
        ("2026-03-01 05:06:00 ERROR gpu9.example.org: ", None),
    ],
)
def test_a_wording_counts_after_a_logger_but_not_after_another_name(prefix, kind):
    assert match_wording(ErrorRecord(message=read_log_line(prefix + ECC).message)) is kind


@pytest.mark.parametrize(
    ("line", "device"),
    [
        ("kernel: NVRM: Xid (PCI:0000:d8:00): 79, GPU has fallen off the bus.", "0000:d8:00"),
        ("kernel: NVRM: GPU 0000:17:00.0: RmInitAdapter failed! (0x22:0x56:667)", "0000:17:00"),
        ("kernel: amdgpu 0000:0b:00.0: amdgpu: 2 uncorrectable hardware errors detected", "0000:0b:00"),
        ("kernel: nvme nvme2: controller is down; will reset", "nvme2"),
        ("kernel: EXT4-fs (dm-3): Remounting filesystem read-only", "dm-3"),
        ("kernel: I/O error, dev sda, sector 12", ""),
        (f"ERROR {LOST}", "0000:3B:00"),
        (f"ERROR {ECC}", ""),
    ],
)
def test_the_device_that_a_title_omits_is_read_from_its_line(line, device):
    message = read_log_line(line).message
    lines = ["kernel: NVRM: Xid (PCI:0000:01:00): 13, Graphics Exception", line, message]
    assert find_device(sign(ErrorRecord(message=message)).title, lines) == device

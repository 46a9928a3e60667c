"""`doctor` suggests the kernel's unit on a machine with a GPU."""

from types import SimpleNamespace

import pytest

from node.ops.doctor import units

A100, MI300, CONSOLE, AMD_BRIDGE = (
    ("0x10de", "0x030200"),
    ("0x1002", "0x120000"),
    ("0x1a03", "0x030000"),
    ("0x1002", "0x060400"),
)
OFF = "echo LoadState=loaded ActiveState=inactive"


@pytest.fixture
def examine(tmp_path, monkeypatch):
    def examine(devices, systemctl, is_service=True):
        for number, (vendor, kind) in enumerate(devices):
            device = tmp_path / "devices" / f"0000:{number:02}:00.0"
            device.mkdir(parents=True, exist_ok=True)
            (device / "vendor").write_text(f"{vendor}\n")
            (device / "class").write_text(f"{kind}\n")
        (tmp_path / "systemctl").write_text(f"#!/bin/sh\n{systemctl}\n")
        (tmp_path / "systemctl").chmod(0o755)
        return units.check_kernel(SimpleNamespace(is_service=is_service))

    monkeypatch.setattr(units, "PCI_DEVICES", tmp_path / "devices")
    monkeypatch.setenv("PATH", str(tmp_path))
    return examine


@pytest.mark.parametrize("gpu", [A100, MI300])
def test_machine_with_a_gpu_gets_advice_until_the_unit_runs(examine, gpu):
    found = examine([CONSOLE, gpu], OFF)
    assert (found.state, found.mend) == ("ok", f"as root: systemctl enable --now {units.KERNEL}")
    assert "units install" in examine([gpu], "echo LoadState=not-found").mend
    assert "follow --kernel" in examine([gpu], OFF, is_service=False).mend
    assert examine([gpu], "echo ActiveState=active").mend == ""


def test_machine_without_a_gpu_or_without_systemd_gets_no_advice(examine):
    assert examine([], OFF) is None
    assert examine([CONSOLE, AMD_BRIDGE], OFF) is None
    assert examine([A100], "exit 1") is None

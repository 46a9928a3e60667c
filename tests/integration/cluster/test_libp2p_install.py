"""The check of the installed libp2p, and the command that installs it."""

import os
import shlex
import sys
import tomllib
from importlib import metadata
from types import SimpleNamespace

import pytest

from node.cluster import libp2p_install
from node.cluster.libp2p_install import VERSION, make_install_command, require_libp2p
from node.config import SetupError
from tests.fleet.harness import ROOT

PIN = f"libp2p=={VERSION}"


def test_extras_and_manual_name_the_version_that_the_node_requires():
    extras = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]
    assert not [each for each in extras["node"] if each.startswith("libp2p")]
    assert extras["libp2p"] == [PIN]
    assert f"--no-deps {PIN}\n" in (ROOT / "docs/reference/install.md").read_text()


def test_another_version_is_refused(monkeypatch):
    require_libp2p()
    monkeypatch.setattr(metadata, "version", lambda _name: "0.7.0")
    with pytest.raises(SetupError, match=r"but version 0\.7\.0 is installed") as raised:
        require_libp2p()
    assert str(raised.value).endswith(f"\n  {make_install_command()}")


@pytest.fixture
def owned_by(monkeypatch):
    """Return a function that sets the owner of the installation."""

    def set_owner(user):
        file = SimpleNamespace(stat=lambda: SimpleNamespace(st_uid=user))
        monkeypatch.setattr(libp2p_install, "Path", lambda _name: file)

    return set_owner


def test_command_uses_pip_then_uv_then_ensurepip(monkeypatch, tmp_path, owned_by):
    owned_by(1000)
    python, uv = "/home/a b/bin/python", tmp_path / "uv"
    pip = [python, "-m", "pip", "install", "--no-deps", PIN]
    uv.touch(0o755)
    monkeypatch.setattr(sys, "executable", python)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert shlex.split(make_install_command()) == pip
    monkeypatch.setitem(sys.modules, "pip", None)
    assert shlex.split(make_install_command()) == [
        str(uv),
        "pip",
        "install",
        "--python",
        python,
        "--no-deps",
        PIN,
    ]
    uv.unlink()
    assert shlex.split(make_install_command()) == [python, "-m", "ensurepip", "&&", *pip]


@pytest.mark.parametrize(
    ("owner", "user", "ran_with_sudo", "needs_sudo"),
    [(0, 0, False, False), (0, 0, True, True), (0, 1000, False, True), (1000, 0, True, False)],
)
def test_command_has_sudo_if_only_root_can_change_the_installation(
    monkeypatch, owned_by, owner, user, ran_with_sudo, needs_sudo
):
    owned_by(owner)
    monkeypatch.setattr(os, "getuid", lambda: user)
    monkeypatch.delenv("SUDO_USER", raising=False)
    if ran_with_sudo:
        monkeypatch.setenv("SUDO_USER", "alice")
    assert make_install_command().startswith("sudo ") == needs_sudo

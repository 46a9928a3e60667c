"""`enable --sentry` lets systemd hold the port of the system's or a user's service, and `disable` undoes that."""

import pytest

from node.cli.settings import sdk_port
from node.cli.settings.config import enable
from node.cli.settings.sdk_port import SERVICE, SOCKET
from node.cli.settings.turn_off import disable
from tests.integration.command_line import CommandLine

SYSTEMCTL = """#!/bin/sh
case "$*" in *show*) echo "127.0.0.1:9999 (Stream)" ;; *) echo "$*" >>{calls} ;; esac
"""


def make_home(folder, monkeypatch, is_user):
    home = CommandLine(folder)
    home.config.write_text('[sentry]\nlisten = "127.0.0.1:9999"\n')
    files = (home.config, folder / "other") if is_user else (folder / "other", home.config)
    monkeypatch.setattr(sdk_port, "standard_files", lambda _: files)
    monkeypatch.setattr(
        sdk_port, "find_unit_folder", lambda user, _: folder / ("user" if user else "system")
    )
    monkeypatch.setenv("PATH", str(folder))
    return home


def install_systemctl(folder):
    (folder / "systemctl").write_text(SYSTEMCTL.format(calls=folder / "calls"))
    (folder / "systemctl").chmod(0o700)


def touch(path):
    path.parent.mkdir(parents=True)
    path.touch()


@pytest.mark.parametrize(("manager", "option"), [("system", ""), ("user", "--user ")])
def test_systemd_holds_and_releases_the_port_or_the_command_warns(
    tmp_path, monkeypatch, manager, option
):
    home = make_home(tmp_path, monkeypatch, is_user=bool(option))
    touch(tmp_path / "user/default.target.wants" / SERVICE)
    assert "can take the port" in home.do(enable, sentry=True).out
    install_systemctl(tmp_path)
    assert "can take the port" not in home.do(enable, sentry=True).out
    assert "warning" not in home.do(disable, sentry=True).out  # The unit is not enabled yet.

    touch(tmp_path / manager / "sockets.target.wants" / SOCKET)
    home.config.write_text('[sentry]\nlisten = "127.0.0.1:9999"\n')
    assert "can take the port" not in home.do(enable, sentry=True).out
    home.config.write_text('[sentry]\nlisten = "127.0.0.1:1"\n')
    assert "can take the port" in home.do(enable, sentry=True).out
    assert "warning" not in home.do(disable, sentry=True).out
    steps = (
        f"enable {SOCKET}",
        f"try-restart {SERVICE}",
        f"disable --now {SOCKET}",
        f"try-restart {SERVICE}",
    )
    assert (tmp_path / "calls").read_text().splitlines() == [f"{option}--quiet {each}" for each in steps]

    (tmp_path / "systemctl").unlink()
    assert f"systemctl {option}disable --now {SOCKET}" in home.do(disable, sentry=True).out


def test_node_that_a_user_runs_by_hand_gets_no_socket_unit(tmp_path, monkeypatch):
    home = make_home(tmp_path, monkeypatch, is_user=True)
    install_systemctl(tmp_path)
    assert "warning" not in home.do(enable, sentry=True).out
    assert not (tmp_path / "calls").exists()

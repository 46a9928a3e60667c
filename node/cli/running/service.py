"""`aggregator units install`: make a service of a node that pip has installed."""

import os
import shutil
import sys
from contextlib import suppress
from pathlib import Path

from aggregator.reporters.private_node.extra import has_light_extra
from aggregator.reporters.units.choice import DROP_IN, WATCHER, is_any_enabled
from node.cli.command import Answer, Cli, Problem
from node.cli.running.units import UNITS, fill_unit, find_folder, run_program, systemctl
from node.cluster.libp2p_install import require_libp2p
from node.config.edit import sample
from node.config.extras import has_node_extra
from node.config.load import SYSTEM_FILE

BOOTED = Path("/run/systemd/system")  # absent while an image is built
HIDDEN = ("/home", "/root", "/run/user", "/tmp", "/var/tmp")  # noqa: S108  # from the service, by its unit
WATCHER_STATE = Path("/var/lib/error-aggregator-units")
# The kernel's unit has a dynamic user, so its state directory is a link to this private directory.
KERNEL_STATE = Path("/var/lib/private/error-aggregator-kernel")
CONF = "error-aggregator.conf"
# Up to 0.32.0, the socket was in the directory that containers mount.
_OLD_SANDBOX_SOCKET = Path("/run/error-aggregator/sandbox.sock")


def install(cli: Cli, user: bool = False) -> Answer:
    # The service could never start. `__main__` names the missing extra.
    if not has_light_extra():
        raise ModuleNotFoundError("the node's packages are missing")
    if has_node_extra():
        require_libp2p()
    if not user:
        _require_root()
        for path in (Path(sys.executable), Path(sys.executable).resolve(), UNITS.resolve()):
            check_visible(path)
    files = _list_files(cli, user)
    if not user and not SYSTEM_FILE.exists():
        files[SYSTEM_FILE] = sample()
    os.umask(0o022)  # the service's user must read the settings
    for path, text in files.items():
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
        except OSError as error:
            raise Problem(f"cannot write {path}: {error.strerror}") from None
    if not user:
        run_program("systemd-sysusers", CONF)
        run_program("systemd-tmpfiles", "--create", CONF)
    if _is_running(cli, user):
        systemctl(user, "daemon-reload")
        if not user and _OLD_SANDBOX_SOCKET.exists():
            systemctl(user, "try-restart", "error-aggregator-sandbox.socket")
            _OLD_SANDBOX_SOCKET.unlink(missing_ok=True)
    if is_any_enabled(find_folder(cli, user)):
        _start_watcher(cli, user)
    command = "systemctl --user" if user else "sudo systemctl"
    return Answer(
        {"files": list(map(str, files))},
        f"Installed the units in {find_folder(cli, user)}.\n"
        f"Next: {command} enable --now error-aggregator\n"
        f"After an upgrade: {command} restart error-aggregator",
    )


def _start_watcher(cli: Cli, user: bool) -> None:
    """It is enabled without systemctl, which may not reach its manager."""
    folder = find_folder(cli, user)
    link = folder / f"{'default' if user else 'multi-user'}.target.wants" / WATCHER
    if not link.is_symlink():
        link.parent.mkdir(exist_ok=True)
        link.symlink_to(folder / WATCHER)
    if _is_running(cli, user):
        systemctl(user, "restart", WATCHER)


def uninstall(cli: Cli, user: bool = False) -> Answer:
    if not user:
        _require_root()
    folder = find_folder(cli, user)
    files = [each for each in _list_files(cli, user) if each.exists()]
    names = [each.name for each in files if each.parent == folder and "@" not in each.name]
    if not names:
        return Answer({"files": []}, f"{folder} has no units of the node.")
    if _is_running(cli, user):
        systemctl(user, "stop", *names)
    files += [link for name in names for link in folder.glob(f"*.wants/{name}")]
    files += folder.glob(f"*.d/{DROP_IN}")
    for each in files:
        each.unlink()
    if not user:
        shutil.rmtree(WATCHER_STATE, ignore_errors=True)
        shutil.rmtree(KERNEL_STATE, ignore_errors=True)
        with suppress(OSError):
            Path("/var/lib", KERNEL_STATE.name).unlink()
    if _is_running(cli, user):
        systemctl(user, "daemon-reload")
    return Answer({"files": list(map(str, files))}, "Removed the units. Settings and data stay.")


def check_visible(path: Path) -> None:
    is_closed = any(each.exists() and not each.stat().st_mode & 0o001 for each in path.parents)
    if is_closed or any(map(path.is_relative_to, HIDDEN)):
        raise Problem(
            f"the service could not read {path}. Install the node and its Python in folders "
            "that all accounts can read, such as /opt/aggregator, or add --user"
        )


def _list_files(cli: Cli, user: bool) -> dict[Path, str]:
    folder = find_folder(cli, user)
    units = sorted((UNITS / "user" if user else UNITS).glob("error-aggregator*"))
    files = {folder / each.name: fill_unit(each.read_text(), sys.executable) for each in units}
    if not user:
        for kind in ("sysusers", "tmpfiles"):
            files[Path(f"/etc/{kind}.d", CONF)] = (UNITS / f"{kind}.conf").read_text()
    return files


def _is_running(cli: Cli, user: bool) -> bool:
    """Whether the systemd of the machine, or of this user, can be reached."""
    return BOOTED.is_dir() and (not user or "XDG_RUNTIME_DIR" in cli.environment)


def _require_root() -> None:
    if os.geteuid():
        raise Problem("the service of the system needs root: use sudo, or add --user for your own node")

"""The systemd units as `make install` writes them, checked with systemd's own programs."""

import configparser
import re
import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

import pytest

from aggregator.client import settings
from node.__main__ import WRONG_SETTINGS
from node.api import server
from node.cluster import gossip
from node.cluster.network import host, network
from node.github import client as github
from node.ingest import service
from node.sandbox.start import SOCKET
from tests.needs import needs_root

ROOT = Path(__file__).parents[3]
EXPOSURE = 2.0  # of 10 at most
NEEDS = "systemd is not installed: apt-get install systemd (a running one is not needed)"
needs_systemd = pytest.mark.skipif(not shutil.which("systemd-analyze"), reason=NEEDS)


class Installed(NamedTuple):
    """The files from `make install`, without the program."""

    root: Path
    bin: Path

    @property
    def units(self) -> list[Path]:
        return sorted((self.root / "etc/systemd/system").iterdir())

    @property
    def service(self) -> Path:
        return self.root / "etc/systemd/system/error-aggregator.service"


def script(action: str, directory: Path) -> subprocess.CompletedProcess[str]:
    environment = {
        "PATH": "/usr/bin:/bin",
        "DESTDIR": str(directory / "root"),
        "PREFIX": str(directory / "prefix"),
    }
    command = ["sh", "tools/install.sh", action]
    return subprocess.run(command, cwd=ROOT, env=environment, check=True, capture_output=True, text=True)


@pytest.fixture
def installed(tmp_path: Path) -> Installed:
    script("files", tmp_path)
    program = tmp_path / "prefix" / "bin" / "aggregator"
    for each in (program, tmp_path / "prefix/lib/error-aggregator/bin/python"):
        each.parent.mkdir(parents=True)
        each.symlink_to("/bin/true")
    return Installed(tmp_path / "root", program)


@pytest.mark.long
def test_destination_can_contain_a_space(tmp_path: Path):
    root = tmp_path / "a &root"
    environment = {"PATH": "/usr/bin:/bin", "DESTDIR": str(root)}
    subprocess.run(
        ["sh", "tools/install.sh", "files"], cwd=ROOT, env=environment, check=True, capture_output=True
    )
    assert (root / "usr/local/lib/systemd/system/error-aggregator.service").exists()
    command = ["make", "--no-print-directory", "uninstall", f"DESTDIR={root}"]
    subprocess.run(command, cwd=ROOT, check=True, capture_output=True)
    assert [each.name for each in root.rglob("*") if each.is_file()] == ["config.toml"]


@pytest.mark.long
def test_installed_manual_has_working_links_and_no_page_of_an_earlier_release(installed, tmp_path):
    [manual] = installed.root.rglob("share/doc/error-aggregator")
    (manual / "sentry.md").touch()
    script("files", tmp_path)
    assert not (manual / "sentry.md").exists()

    units = "".join(unit.read_text() for unit in installed.root.rglob("*.service"))
    targets = [installed.root / path for path in re.findall(r"Documentation=file:/+(\S+)", units)]
    assert targets
    for page in manual.rglob("*.md"):
        links = re.findall(r"\]\(([^)#:\s]+)[#)]", page.read_text())
        # The source code is not installed with the manual.
        targets += [
            page.parent / link
            for link in links
            if not re.match(r"(\.\./)*(aggregator|node|tests)/", link)
        ]
    assert [target for target in targets if not target.exists()] == []


def option(unit: Path, section: str, name: str) -> str:
    parser = configparser.RawConfigParser(strict=False, delimiters="=", comment_prefixes="#")
    parser.optionxform = str  # pyright: ignore[reportAttributeAccessIssue]  # as its documentation says
    parser.read_string(unit.read_text())
    return parser[section][name]


def seconds(text: str) -> float:
    number, unit = re.fullmatch(r"(\d+)(s|min)", text).groups()  # pyright: ignore[reportOptionalMemberAccess]  # fails
    return float(number) * {"s": 1, "min": 60}[unit]


@pytest.mark.long
@needs_systemd
def test_systemd_accepts_the_system_units_without_warnings(installed: Installed):
    assert {each.name for each in installed.units} == {
        "error-aggregator.service",
        "error-aggregator.socket",
        "error-aggregator-datagram.socket",
        "error-aggregator-failed@.service",
        "error-aggregator-kernel.service",
        "error-aggregator-sentry.socket",
        "error-aggregator-units.service",
        "error-aggregator-web.service",
        "error-aggregator-sandbox.socket",
        "error-aggregator-sandbox@.service",
    }
    command = ["systemd-analyze", "verify", "--man=no", *map(str, installed.units)]
    done = subprocess.run(command, capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.long
@needs_systemd
def test_systemd_accepts_the_user_units_without_warnings(installed: Installed, tmp_path: Path):
    units = sorted((installed.root / "etc/systemd/user").iterdir())
    environment = {"PATH": "/usr/bin:/bin", "HOME": str(tmp_path), "XDG_RUNTIME_DIR": str(tmp_path)}
    command = ["systemd-analyze", "--user", "verify", "--man=no", *map(str, units)]
    done = subprocess.run(command, capture_output=True, text=True, env=environment)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.long
@needs_systemd
@pytest.mark.parametrize(
    "name",
    ["error-aggregator.service", "error-aggregator-sandbox@.service", "error-aggregator-kernel.service"],
)
def test_services_are_sandboxed(installed: Installed, name: str):
    command = [
        "systemd-analyze",
        "security",
        "--offline=true",
        f"--threshold={EXPOSURE * 10:.0f}",
        "--no-pager",
    ]
    done = subprocess.run(
        [*command, str(installed.service.with_name(name))], capture_output=True, text=True
    )
    output = re.search(r"Overall exposure level for \S+: ([\d.]+)", done.stdout)
    assert output, done.stderr
    assert float(output[1]) <= EXPOSURE
    assert done.returncode == 0


@pytest.mark.long
def test_service_can_read_its_own_process_metrics(installed: Installed):
    """Prometheus' client needs the boot time for them. Without it, it exports no process metrics."""
    assert option(installed.service, "Service", "ProcSubset") == "all"


def create_users(installed: Installed, root: Path) -> None:
    (root / "etc").mkdir(parents=True)
    users = installed.root / "etc/sysusers.d/error-aggregator.conf"
    subprocess.run(["systemd-sysusers", f"--root={root}", str(users)], check=True, capture_output=True)


@pytest.mark.long
@needs_systemd
def test_systemd_creates_the_user(installed: Installed, tmp_path: Path):
    root = tmp_path / "machine"
    create_users(installed, root)
    assert re.search(
        r"^error-aggregator:.*:/var/lib/error-aggregator:/usr/sbin/nologin$", passwd(root), re.MULTILINE
    )


@pytest.mark.long
@needs_systemd
@needs_root
def test_systemd_creates_the_directories(installed: Installed, tmp_path: Path):
    """Only root can give the directories to the user of the service."""
    root = tmp_path / "machine"
    create_users(installed, root)
    directories = installed.root / "etc/tmpfiles.d/error-aggregator.conf"
    subprocess.run(
        ["systemd-tmpfiles", "--create", f"--root={root}", str(directories)],
        check=True,
        capture_output=True,
    )
    modes = {name: (root / name).stat().st_mode & 0o7777 for name in STATE}
    assert modes == STATE


STATE = {
    "run/error-aggregator": 0o755,
    "var/lib/error-aggregator": 0o700,
    "var/spool/error-aggregator": 0o3733,
}


def passwd(root: Path) -> str:
    return (root / "etc" / "passwd").read_text()


@pytest.mark.long
def test_units_contain_the_installed_path_of_the_program(installed: Installed):
    assert option(installed.service, "Service", "ExecStart") == f"{installed.bin} node"
    assert option(installed.service, "Service", "ExecReload") == f"{installed.bin} reload"


def test_stop_timeout_of_the_service_is_long_enough():
    unit = ROOT / "systemd" / "error-aggregator.service"
    ends = max(service.ENDING, server.GRACE, github.START + 2 * github.TIMEOUT)
    leaves = gossip.GOODBYE + network.SAVE_SECONDS + 3 * host.CLOSE_SECONDS
    assert seconds(option(unit, "Service", "TimeoutStopSec")) > ends + leaves


def test_service_is_not_restarted_after_errors_that_a_restart_cannot_fix():
    prevented = option(
        ROOT / "systemd" / "error-aggregator.service", "Service", "RestartPreventExitStatus"
    )
    assert prevented == str(WRONG_SETTINGS)


@pytest.mark.long
def test_changed_configuration_survives_upgrade_and_removal(installed: Installed, tmp_path: Path):
    config = installed.root / "etc/error-aggregator/config.toml"
    assert config.read_text() == (ROOT / "configs" / "error-aggregator.toml").read_text()
    config.write_text("[log]\nlevel = 'debug'\n")
    assert "kept: /etc/error-aggregator/config.toml" in script("files", tmp_path).stdout
    assert config.read_text() == "[log]\nlevel = 'debug'\n"
    output = script("uninstall", tmp_path).stdout
    assert [each for each in installed.root.rglob("*") if each.is_file()] == [config]
    assert all(
        place in output for place in ("/etc/error-aggregator", "/var/lib/error-aggregator", "/var/spool")
    )


def test_sandbox_listens_where_the_node_looks_and_no_container_does():
    assert (
        f"ListenStream=/run/{SOCKET.name}\n"
        in (ROOT / "systemd/error-aggregator-sandbox.socket").read_text()
    )
    assert SOCKET.parent == Path(settings.SYSTEM_SOCKET).parents[1]

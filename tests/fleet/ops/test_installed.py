"""`make install` into a folder: the program runs from there, refers only to its final place, and can be removed."""

import gzip
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.fleet.harness import ROOT, DaemonProcess
from tests.sender import Sender, error, new_session, numbered

HOME = "usr/local/lib/error-aggregator"
BECOME = "import os, sys; os.execv(sys.argv[1], sys.argv[1:])"


def make(target: str, root: Path) -> str:
    command = ["make", "--no-print-directory", target, f"DESTDIR={root}", f"PYTHON={sys.executable}"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


def mentions(folder: Path, text: str) -> list[str]:
    """Files in `folder` that contain `text`."""
    every = (path for path in folder.rglob("*") if path.is_file() and not path.is_symlink())
    return [str(path) for path in every if text.encode() in path.read_bytes()]


class InstalledNode(DaemonProcess):
    """The installed program, without anything of this repository."""

    def __init__(self, directory: Path, root: Path) -> None:
        super().__init__(directory)
        self.program = (
            "-c",
            BECOME,
            str(root / HOME / "bin/python"),
            str(root / "usr/local/bin/aggregator"),
            "node",
        )
        del self.environment["PYTHONPATH"]


def report_ten(node: DaemonProcess, session: bytes, first: int) -> None:
    with node:
        sender = Sender(node.socket)
        sender.hello(session)
        sender.send(*numbered([error(1)] * 10, first))
        sender.answers_to(first + 9)
        sender.close()
        assert node.stop() == 0


@pytest.mark.slow
def test_installation_runs_can_be_replaced_and_keeps_state_and_configuration(tmp_path: Path) -> None:
    root = tmp_path / "a &root"
    make("install", root)
    assert (root / "usr/local/bin/aggregator").read_text().startswith(f"#!/{HOME}/bin/python\n")
    assert mentions(root, str(root)) == []
    share = root / "usr/local/share"
    assert "--until-release" in (share / "bash-completion/completions/aggregator").read_text()
    assert (share / "zsh/site-functions/_aggregator").read_text().startswith("#compdef aggregator\n")
    assert gzip.decompress((share / "man/man1/aggregator.1.gz").read_bytes()).startswith(
        b".TH AGGREGATOR 1"
    )
    (root / "etc/error-aggregator/config.toml").write_text("# mine\n")
    (tmp_path / "node").mkdir()
    node = InstalledNode(tmp_path / "node", root)
    session = new_session()
    report_ten(node, session, 1)
    make("install", root)  # install over the old version, as an upgrade does
    report_ten(node, session, 11)
    assert list(node.counts().values()) == [20]
    output = make("uninstall", root)
    assert "/etc/error-aggregator (configuration)" in output
    assert [path.name for path in root.rglob("*") if not path.is_dir() or path.is_symlink()] == [
        "config.toml"
    ]
    assert (root / "etc/error-aggregator/config.toml").read_text() == "# mine\n"


def test_script_installs_all_units() -> None:
    """The script installs every file of the repository's folder."""
    script = (ROOT / "tools" / "install.sh").read_text()
    folder = ROOT / "systemd"
    names = [str(path.relative_to(ROOT)) for path in folder.rglob("*") if path.is_file()]
    assert len(names) >= 7
    assert [name for name in names if name not in script] == []
    assert os.access(ROOT / "tools" / "install.sh", os.X_OK)


def test_program_is_readable_under_a_strict_umask(tmp_path) -> None:
    """`sudo` keeps the caller's umask. With `false` as Python, the script ends after its first folders."""
    variables = os.environ | {"DESTDIR": str(tmp_path), "PREFIX": "/usr", "PYTHON": "false"}
    command = ["sh", ROOT / "tools/install.sh", "install"]
    subprocess.run(command, env=variables, umask=0o077, capture_output=True, check=False)
    assert (tmp_path / "usr/lib").stat().st_mode & 0o777 == 0o755

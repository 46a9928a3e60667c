"""The command `aggregator` after `pip install .`, without the packages of the node."""

import os
import shutil
import subprocess
import sys
import venv
from pathlib import Path

import pytest

from tests.integration.fake_node import FakeNode

ROOT = Path(__file__).parents[3]


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A virtual environment that contains only this project."""
    folder = tmp_path_factory.mktemp("client")
    for name in ("aggregator", "node"):
        shutil.copytree(
            ROOT / name, folder / "source" / name, ignore=shutil.ignore_patterns("__pycache__")
        )
    for name in ("pyproject.toml", "README.md"):
        shutil.copy(ROOT / name, folder / "source")
    build = [sys.executable, "-c", "import setuptools.build_meta as build; build.build_wheel('..')"]
    subprocess.run(build, cwd=folder / "source", check=True, capture_output=True)
    (wheel,) = folder.glob("*.whl")
    venv.create(folder / "venv", symlinks=True)
    pip = [sys.executable, "-m", "pip", "--python", str(folder / "venv" / "bin" / "python")]
    install = [*pip, "install", "--no-index", "--no-deps", "--no-compile", str(wheel)]
    subprocess.run(install, env={"PIP_CONFIG_FILE": os.devnull}, check=True, capture_output=True)
    return folder / "venv"


def run(*command: str, folder: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    environment = {
        "PATH": os.environ["PATH"],
        "AGGREGATOR_SOCKET": str(folder / "no-node.sock"),
        "AGGREGATOR_SPOOL": str(folder / "spool"),
        **variables,
    }
    return subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, text=True, input="given"
    )


@pytest.mark.long
def test_exec_ignores_modules_in_the_current_folder(installed: Path, tmp_path: Path) -> None:
    for name in ("node.py", "typing.py", "subprocess.py", "signal.py"):
        (tmp_path / name).write_text("raise SystemExit('the wrong file was imported')\n")
    script = 'cat; echo " $PYTHONPATH $*"; echo error >&2; exit 3'
    for path in ("", ":/elsewhere", "."):  # an empty entry is the current folder
        command = ("exec", "--", "sh", "-c", script, "sh", "--", "--help")
        done = run(f"{installed}/bin/aggregator", *command, folder=tmp_path, PYTHONPATH=path)
        assert (done.returncode, done.stdout) == (3, f"given {path} -- --help\n")
        assert done.stderr.startswith("error\n")
        assert "wrong file" not in done.stderr
    spooled = b"".join(path.read_bytes() for path in (tmp_path / "spool").glob("*.spool"))
    assert spooled.count(b'"exit_status":3') == 3


def add_command(folder, script):
    folder.mkdir(parents=True)
    (folder / "aggregator").write_text(f"#!/bin/sh\n{script}\n")
    (folder / "aggregator").chmod(0o755)
    return folder


def run_alone(installed, folder, *arguments, path="", **variables):
    """Run the command on a machine that has no installation besides the ones in `folder`."""
    hide = "from aggregator.reporters import node_command as c; c.USUAL_DIRECTORIES = c.USUAL_DIRECTORIES[:1]"
    code = f"{hide}; from aggregator.__main__ import main; main()"
    variables |= {"PATH": f"{installed}/bin:{path}", "HOME": str(folder)}
    return run(f"{installed}/bin/python", "-c", code, *arguments, folder=folder, **variables)


@pytest.mark.long
def test_other_commands_say_how_to_install_the_node(installed: Path, tmp_path: Path) -> None:
    for command in ("status", "doctor", "node"):
        done = run_alone(installed, tmp_path, command)
        assert (done.returncode, done.stdout) == (1, "")
        assert done.stderr.endswith(
            "To install it: run `pipx install '.[light]'` in a clone of error-aggregator (docs/reference/install.md). "
            "For a full node, run `make venv` there\n"
        )
        assert len(done.stderr.splitlines()) == 1
    assert "pipx install '.[mcp]'" in run_alone(installed, tmp_path, "mcp").stderr


@pytest.mark.long
@pytest.mark.parametrize("command", ["releases check 2.5.0", "--config x.toml machines --json check"])
def test_check_without_the_node_gives_no_verdict(installed, tmp_path, command):
    done = run_alone(installed, tmp_path, *command.split())
    assert (done.returncode, done.stdout) == (3, "")
    assert "no verdict" in done.stderr


@pytest.mark.long
def test_next_working_command_in_the_path_takes_over(installed, tmp_path):
    shim = add_command(tmp_path / "shim", f'PATH=/shimmed:$PATH exec {installed}/bin/aggregator "$@"')
    broken = add_command(tmp_path / "broken", "exit 127")
    node = add_command(
        tmp_path / "node", 'echo "aggregator $*"; [ $1 = --version ] || { /bin/cat; exit 5; }'
    )
    path = f"{shim}:{broken}:{node}"
    for command, variables in (("errors a", {}), ("exec -- true", {"AGGREGATOR_INVITATION": "ea2_"})):
        done = run_alone(installed, tmp_path, *command.split(), path=path, **variables)
        assert (done.returncode, done.stdout, done.stderr) == (5, f"aggregator {command}\ngiven", "")
    done = run_alone(
        installed, tmp_path, "exec", "/usr/bin/env", path=f"{shim}:{broken}", AGGREGATOR_INVITATION=""
    )
    assert (done.returncode, "_AGGREGATOR" in done.stdout) == (0, False)
    assert f"PATH={installed}/bin:{shim}:{broken}" in done.stdout.splitlines()
    assert run_alone(installed, tmp_path, "errors", path=f"{shim}:{broken}").returncode == 1


@pytest.mark.long
def test_command_outside_the_path_is_named(installed, tmp_path):
    usual = add_command(tmp_path / "aggregator/bin", "exit 9")
    done = run_alone(installed, tmp_path, "status")
    assert (done.returncode, done.stderr.split()[-1]) == (1, f"{usual}/aggregator")
    with FakeNode(tmp_path / "no-node.sock"):  # This process then is the running node.
        done = run_alone(installed, tmp_path, "status")
    assert done.stderr.split()[-1] == str(Path(sys.executable).with_name("aggregator"))


@pytest.mark.long
def test_exec_runs_the_command_if_the_library_is_broken(installed: Path, tmp_path: Path) -> None:
    (module,) = installed.glob("lib/python*/site-packages/aggregator/client/capture.py")
    module.write_text("raise RuntimeError('broken')\n")
    done = run(f"{installed}/bin/aggregator", "exec", "sh", "-c", "cat; exit 3", folder=tmp_path)
    assert (done.returncode, done.stdout) == (3, "given")
    assert done.stderr == "aggregator exec: could not report how sh ended: RuntimeError: broken\n"

    # Unlike the code that reports, the relay is imported before the command starts.
    (module.parents[1] / "reporters/exec/relay.py").write_text("raise RuntimeError('broken')\n")
    done = run(f"{installed}/bin/aggregator", "exec", "sh", "-c", "cat; exit 3", folder=tmp_path)
    assert (done.returncode, done.stdout) == (3, "given")
    assert (
        done.stderr == "aggregator exec: cannot report errors from this command: RuntimeError: broken\n"
    )
    missing = run(f"{installed}/bin/aggregator", "exec", "no-such-command", folder=tmp_path)
    assert missing.returncode == 127
    assert missing.stderr.endswith("no-such-command: No such file or directory\n")

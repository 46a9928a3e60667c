"""The project as pip installs it from a wheel and from a git URL, used outside the checkout.

The new environment borrows the dependencies of this one, so no registry is needed.
"""

import os
import re
import shutil
import subprocess
import sys
import sysconfig
import venv
import zipfile
from contextlib import ExitStack
from pathlib import Path

import httpx
import pytest

from node.cli.command import Problem
from node.cli.running.service import check_visible
from tests.fleet.filing_node import BY_HAND, FilingNode
from tests.fleet.founding import reserve
from tests.fleet.harness import PATIENCE, ROOT
from tests.fleet.shop import count_in, eventually
from tests.fleet.wheels import copy_bytecode

OFFLINE = ("--quiet", "--no-index", "--no-deps", "--no-build-isolation", "--no-cache-dir")
CRASH = "import aggregator; aggregator.install(service='till'); raise LookupError('no stock today')"


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, **options)
    assert done.returncode == 0, done.stderr
    return done.stdout


def run_pip(python, *arguments, cwd):
    """It ignores this machine's settings for pip."""
    variables = os.environ | {"PIP_CONFIG_FILE": os.devnull}
    run(python, "-m", "pip", "--isolated", *arguments, *OFFLINE, cwd=cwd, env=variables)


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    folder = tmp_path_factory.mktemp("source")
    for name in ("aggregator", "node", "systemd"):
        shutil.copytree(ROOT / name, folder / name, symlinks=True, ignore=lambda *_: ["__pycache__"])
    for name in ("pyproject.toml", "setup.py", "README.md"):
        shutil.copy(ROOT / name, folder)
    git = (
        "git",
        "-c",
        "user.name=test",
        "-c",
        "user.email=test@example.org",
        "-c",
        "commit.gpgsign=false",
    )
    for step in ("init", "add .", "commit -m source"):
        run(*git, *step.split(), cwd=folder)
    return folder


@pytest.fixture(scope="module")
def wheel(source):
    (source / "build/lib/node").mkdir(parents=True)
    (source / "build/lib/node/of_an_earlier_build.py").touch()
    run_pip(sys.executable, "wheel", ".", cwd=source)
    return next(source.glob("*.whl"))


@pytest.mark.long
def test_wheel_has_no_file_of_an_earlier_build(wheel):
    with zipfile.ZipFile(wheel) as archive:
        assert "node/of_an_earlier_build.py" not in archive.namelist()


@pytest.mark.long
def test_wheel_has_every_file_of_the_program(source, wheel):
    files = set(run("find", "-L", "aggregator", "node", "-type", "f", cwd=source).splitlines())
    assert "node/systemd/user/error-aggregator.service" in files
    with zipfile.ZipFile(wheel) as archive:
        assert not files - set(archive.namelist()), "add these to package-data in pyproject.toml"


@pytest.mark.parametrize(
    "kind", [pytest.param("wheel", marks=pytest.mark.long), pytest.param("git", marks=pytest.mark.slow)]
)
def test_installation_creates_an_issue_serves_the_page_and_has_units(
    kind, source, wheel, shop, tmp_path
):
    """It takes several CPU seconds, because the installed program starts in new interpreters."""
    home = tmp_path / "my 100% venv"
    venv.create(home, symlinks=True)
    (next(home.glob("lib/*/site-packages")) / "borrowed.pth").write_text(sysconfig.get_path("purelib"))
    python, command = home / "bin/python", home / "bin/aggregator"
    wanted = wheel if kind == "wheel" else f"git+{source.as_uri()}"
    run_pip(python, "install", "--ignore-installed", "--no-compile", wanted, cwd=tmp_path)
    copy_bytecode(home)

    node = FilingNode(tmp_path, shop, BY_HAND)
    node.program = ("-c", "import os, sys; os.execv(sys.argv[1], sys.argv[1:])", str(command), "node")
    del node.environment["PYTHONPATH"]
    outside = {"env": node.environment, "cwd": tmp_path}
    assert str(home) in run(python, "-c", "import node; print(node.__file__)", **outside)
    with node, ExitStack() as stack:
        for _ in range(3):
            subprocess.run([python, "-c", CRASH], capture_output=True, **outside)
        eventually(lambda: list(node.counts().values()) == [3], "three crashes")
        run(command, "--config", node.config, "bundle", "--now", **outside)
        (issue,) = eventually(shop.issues, "the issue")
        assert ("no stock today" in issue["title"], count_in(issue)) == (True, 3)
        web = [command, "--config", node.config, "web", "--listen", str(reserve(stack))]
        with subprocess.Popen(web, stdout=subprocess.PIPE, text=True, **outside) as server:
            try:
                address = next(
                    found[0] for line in server.stdout if (found := re.search(r"http\S+", line))
                )
                page = httpx.get(address, follow_redirects=True, trust_env=False, timeout=PATIENCE)
                assert "no stock today" in page.text
            finally:
                server.kill()

    run(command, "units", "install", "--user", **outside)
    units = list((tmp_path / ".config/systemd/user").iterdir())
    assert len(units) == 5
    if shutil.which("systemd-analyze"):
        run(
            "systemd-analyze",
            "--user",
            "verify",
            *units,
            env=node.environment | {"XDG_RUNTIME_DIR": str(tmp_path)},
        )
    run(command, "units", "uninstall", "--user", **outside)
    assert not any(each.exists() for each in units)


def test_service_is_refused_for_a_program_that_it_could_not_read():
    check_visible(Path("/usr/bin/python3"))
    with pytest.raises(Problem, match="such as /opt/aggregator, or add --user"):
        check_visible(Path("/home/aggregator"))

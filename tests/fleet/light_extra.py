"""A Python environment that has this checkout with only the extra `light`. It is made of links, so it needs no pip."""

import sys
import venv
from importlib import metadata
from pathlib import Path

from tests.fleet.harness import ROOT
from tests.fleet.wheels import link_modules
from tools.requirements import name_of, select


def make_light_environment(folder: Path) -> Path:
    """Create a virtual environment in `folder`. Returns its directory with the programs `python` and `aggregator`."""
    venv.create(folder, symlinks=True)
    packages = folder / "lib/python{}.{}/site-packages".format(*sys.version_info)
    for name in set(map(name_of, select(["light"]))):
        if package := next(
            iter(metadata.distributions(name=name)), None
        ):  # Some are for other platforms.
            link_modules(package, packages)
    (packages / "checkout.pth").write_text(f"{ROOT}\n")
    command = folder / "bin/aggregator"
    command.write_text(f"#!{folder}/bin/python\nfrom aggregator.__main__ import main\nmain()\n")
    command.chmod(0o755)
    return command.parent


def as_node_program(programs: Path) -> tuple[str, ...]:
    """Return the `program` with which a `DaemonProcess` runs `aggregator node` from this directory."""
    return "-c", "import os, sys; os.execv(sys.argv[1], sys.argv[1:])", f"{programs}/aggregator", "node"

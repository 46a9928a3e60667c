"""A folder of wheels from which pip installs the project in seconds, with the locked versions and without a registry.

The project's wheel is the real one. Each other wheel has the metadata of a package that `make` installed, and links to
its files. So pip resolves as it does for a user, and a package that no requirement names cannot be imported.
"""

import re
import shutil
import subprocess
import sys
import zipfile
from importlib import metadata
from importlib.util import cache_from_source
from pathlib import Path

from tests.fleet.harness import ROOT

WHEEL = "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n"


def build_project(folder):
    source = folder / "source"
    for name in ("aggregator", "node"):
        shutil.copytree(ROOT / name, source / name, ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("pyproject.toml", "README.md"):
        shutil.copy(ROOT / name, source)
    build = "import setuptools.build_meta as build; build.build_wheel('..')"
    subprocess.run([sys.executable, "-c", build], cwd=source, check=True, capture_output=True)
    return next(folder.glob("error_aggregator-*.whl"))


def copy_bytecode(environment):
    """Gives the project in a virtual environment the checkout's bytecode, because compiling it takes seconds.

    Only a module with the same text gets its bytecode, and a module that the wheel lacks stays missing.
    """
    (packages,) = environment.glob("lib/*/site-packages")
    for installed in (*packages.glob("aggregator/**/*.py"), *packages.glob("node/**/*.py")):
        source = ROOT / installed.relative_to(packages)
        compiled, copy = Path(cache_from_source(source)), Path(cache_from_source(installed))
        if compiled.exists() and installed.read_bytes() == source.read_bytes():
            shutil.copystat(source, installed)  # The bytecode names the time of its source.
            copy.parent.mkdir(exist_ok=True)
            shutil.copyfile(compiled, copy)


def link_dependencies(folder):
    for name, version in re.findall(r"(?m)^([\w-]+)==(\S+)", (ROOT / "requirements.lock").read_text()):
        stem = f"{name.replace('-', '_')}-{version}"
        # A package that `make` leaves out stays empty.
        text = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n"
        entry_points = ""
        if package := next(iter(metadata.distributions(name=name)), None):
            if package.version != version:  # the lock file has another one for another Python
                continue
            link_modules(package, folder / "modules" / name)
            text, entry_points = (
                package.read_text("METADATA"),
                package.read_text("entry_points.txt") or "",
            )
        # Python 3.15 warns of a .pth file that names a missing folder.
        (folder / "modules" / name).mkdir(parents=True, exist_ok=True)
        files = {"METADATA": text, "entry_points.txt": entry_points, "WHEEL": WHEEL, "RECORD": ""}
        with zipfile.ZipFile(folder / f"{stem}-py3-none-any.whl", "w") as wheel:
            wheel.writestr(f"{name}.pth", f"{folder}/modules/{name}\n")
            for file, content in files.items():
                wheel.writestr(f"{stem}.dist-info/{file}", content)


def link_modules(package, folder):
    """Links whole packages, but no namespace such as `opentelemetry`, which several distributions share."""
    files = {line.partition(",")[0] for line in package.read_text("RECORD").splitlines()}
    roots = set()
    for file in files:
        parents = (file[: slash.start()] for slash in re.finditer("/", file))
        if not file.startswith("..") and ".dist-info/" not in file:
            roots.add(next((each for each in parents if f"{each}/__init__.py" in files), file))
    for root in roots:
        link = Path(folder, root)
        link.parent.mkdir(parents=True, exist_ok=True)
        link.symlink_to(package.locate_file(root))

"""`requirements.lock` fits `pyproject.toml`, and contains no address that only one machine can reach."""

import re
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tools.requirements import name_of, select

ROOT = Path(__file__).parent.parent
LOCK = (ROOT / "requirements.lock").read_text()
REMEDY = "make upgrade"


def test_lock_file_contains_a_permitted_version_of_every_dependency() -> None:
    locked = dict(re.findall(r"^([a-z0-9.-]+)==([^ ]+)", LOCK, re.MULTILINE))
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    wanted = [*project["build-system"]["requires"], *project["project"]["dependencies"]]
    for group in project["project"]["optional-dependencies"].values():
        wanted += group
    for requirement in map(Requirement, wanted):
        version = locked.get(canonicalize_name(requirement.name))
        assert version is not None, f"{requirement} is missing: {REMEDY}"
        assert requirement.specifier.contains(version, prereleases=True), (
            f"{requirement} is {version}: {REMEDY}"
        )


def test_locked_packages_have_a_hash_and_no_address_or_path() -> None:
    assert "/" not in LOCK
    packages = re.split(r"^(?=[a-z0-9])", LOCK, flags=re.MULTILINE)[1:]
    assert len(packages) > 50
    assert [
        package
        for package in packages
        if not re.match(r".+==.+ \\\n    --hash=sha256:[0-9a-f]{64}", package)
    ] == []


@pytest.mark.long
def test_uv_leaves_out_only_what_make_leaves_out() -> None:
    excluded = set((ROOT / "tools/uv-excludes.txt").read_text().splitlines()[1:])
    assert excluded <= set(map(name_of, LOCK.splitlines())) - set(map(name_of, select([])))

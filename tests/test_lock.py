"""The lock files fit their lists of packages, and contain no address that only one machine can reach."""

import json
import re
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from node.pulls.agent.setup import AGENT, PACKAGES
from tools.requirements import name_of, select

ROOT = Path(__file__).parent.parent
LOCK = (ROOT / "requirements.lock").read_text()
REMEDY = "make upgrade"


def assert_locked(wanted: list[str], lock: str) -> None:
    locked = dict(re.findall(r"^([a-z0-9.-]+)==([^ ]+)", lock, re.MULTILINE))
    for requirement in map(Requirement, wanted):
        version = locked.get(canonicalize_name(requirement.name))
        assert version is not None, f"{requirement} is missing: {REMEDY}"
        assert requirement.specifier.contains(version, prereleases=True), (
            f"{requirement} is {version}: {REMEDY}"
        )


def test_lock_file_contains_a_permitted_version_of_every_dependency() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    wanted = [*project["build-system"]["requires"], *project["project"]["dependencies"]]
    for group in project["project"]["optional-dependencies"].values():
        wanted += group
    assert_locked(wanted, LOCK)


@pytest.mark.parametrize(("name", "of_agent"), [("python", PACKAGES), ("without-dependencies", AGENT)])
def test_long_tests_get_their_listed_packages_and_those_of_the_agent(name: str, of_agent: str) -> None:
    listed = re.findall(r"(?m)^\w.*", (ROOT / f"tests/packages/{name}.txt").read_text())
    assert set(of_agent.split()) <= set(listed), f"update tests/packages/{name}.txt, and run {REMEDY}"
    assert_locked(listed, (ROOT / f"tests/packages/{name}.lock").read_text())


def test_npm_packages_are_locked_with_a_hash_and_no_address() -> None:
    manifests = [*ROOT.glob("tests/*/package.json"), *ROOT.glob("tests/packages/*/package.json")]
    assert len(manifests) >= 7
    for manifest in manifests:
        packages = json.loads(manifest.with_name("package-lock.json").read_text())["packages"]
        assert packages.pop("")["dependencies"] == json.loads(manifest.read_text())["dependencies"], (
            REMEDY
        )
        assert all("integrity" in each and "resolved" not in each for each in packages.values()), (
            manifest
        )


@pytest.mark.parametrize(
    "lock",
    [LOCK, "".join(map(Path.read_text, ROOT.glob("tests/packages/*.lock")))],
    ids=["project", "tests"],
)
def test_locked_packages_have_a_hash_and_no_address_or_path(lock: str) -> None:
    assert "/" not in lock
    packages = re.split(r"^(?=[a-z0-9])", lock, flags=re.MULTILINE)[1:]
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

"""The versions of the packages in a stack trace."""

import os

import pytest

from aggregator.client.capture import Capture
from aggregator.client.packages import VERSIONS, find_versions
from tests.installed import install_package


@pytest.fixture
def site(tmp_path):
    root = tmp_path / "env/lib/python3.12/site-packages"
    requires = ["Rope_Works (>=1) ; python_version > '3'", "absent", 'linter; extra == "dev"']
    install_package(root, "kite-2.1.0", {"kite/__init__.py": "", "kite/line.py": ""}, requires)
    install_package(root, "rope_works-1!0.3rc1", {"rope.py": ""}, ["fibre"])
    install_package(root, "fibre-7", {"fibre.py": ""})
    install_package(root, "linter-1.0", {"linter.py": ""})
    install_package(root, "Sky_Learn-1.5.2", {"skl/__init__.py": "", "skl/tree/fit.py": ""})
    install_package(root, "acme_cloud_disk-3.0", {"acme/cloud/disk/__init__.py": ""})
    install_package(root, "wire-5.29", {"acme/proto/__init__.py": "", "_wire.abi3.so": ""})
    return root


def find(*files, last="ValueError: no"):
    capture = Capture("id", 0.0, "", "no", "ValueError")
    frames = [f'  File "{file}", line 1, in run' for file in files]
    capture.stack_trace = ["Traceback (most recent call last):", *frames, last]
    return find_versions(capture)


def test_innermost_package_comes_first_and_direct_requirements_last(site):
    found = find("/srv/app.py", site / "kite/line.py", site / "skl/tree/fit.py")
    assert list(found.items()) == [("sky-learn", "1.5.2"), ("kite", "2.1.0"), ("rope-works", "1!0.3rc1")]


def test_packages_of_one_namespace_are_told_apart(site):
    assert find(site / "acme/cloud/disk/__init__.py") == {"acme-cloud-disk": "3.0"}
    assert find(site / "acme/proto/__init__.py") == {"wire": "5.29"}


def test_import_error_names_its_package(site):
    for last, name in [
        (f"ImportError: cannot import name 'a' from 'skl' ({site}/skl/__init__.py)", "sky-learn"),
        (f"ImportError: {site}/_wire.abi3.so: undefined symbol: knot", "wire"),
    ]:
        assert list(find("/srv/app.py", last=last)) == [name]
    for last in (
        "ModuleNotFoundError: No module named 'skl.old'",
        "AttributeError: module 'skl' has no x",
    ):
        assert list(find(site / "linter.py", last=last)) == ["sky-learn", "linter"]
    assert find(site / "linter.py", last="ModuleNotFoundError: No module named 'gone'") == {
        "linter": "1.0"
    }


def test_printed_traceback_never_gets_the_versions_of_our_own_environment():
    assert find("/srv/app.py", last="ModuleNotFoundError: No module named 'pytest.gone'") == {}


def test_package_on_the_python_path_is_found(tmp_path, monkeypatch):
    install_package(tmp_path / "vendor", "sail-0.4", {"sail.py": ""})
    monkeypatch.setenv("PYTHONPATH", f"{tmp_path}/vendor/")
    assert find(tmp_path / "vendor/sail.py") == {"sail": "0.4"}


def test_package_of_debian_is_found_without_a_list_of_files(tmp_path):
    root = tmp_path / "dist-packages"
    (root / "PyMast-6.0.egg-info").mkdir(parents=True)
    (root / "PyMast-6.0.egg-info/top_level.txt").write_text("mast\n")
    (root / "mast.py").touch()
    assert find(root / "mast.py") == {"pymast": "6.0"}


def test_metadata_that_is_no_ordinary_file_is_not_opened(site):
    (site / "kite-2.1.0.dist-info/METADATA").unlink()
    os.mkfifo(site / "kite-2.1.0.dist-info/METADATA")
    assert find(site / "kite/line.py", "/missing/site-packages/a.py") == {"kite": "2.1.0"}


def test_number_of_versions_is_limited(site):
    parts = [f"part{number}" for number in range(VERSIONS + 5)]
    for name in parts:
        (site / f"{name}-1.0.dist-info").mkdir()
    install_package(site, "whole-1.0", {"whole.py": ""}, parts)
    assert list(find(site / "whole.py")) == ["whole", *parts[: VERSIONS - 1]]

"""A package that the team has installed is the program's own code."""

import json
import shutil
from pathlib import Path

import msgspec
import pytest

from aggregator.client import own_code
from aggregator.records.record import ErrorRecord
from aggregator.signature import sign
from tests.integration.client.reports import report
from tests.integration.fake_node import FakeNode
from tests.integration.forked_programs import run

LOCAL = {"url": "file:///src/depot", "dir_info": {}}


def install(root, distribution, file, installer="pip\n", origin=LOCAL):
    metadata = root / f"{distribution}-1.0.dist-info"
    metadata.mkdir(parents=True)
    (metadata / "INSTALLER").write_text(installer)
    (metadata / "RECORD").write_text(f"{file},sha256=x,1\n{metadata.name}/RECORD,,\n")
    if origin:
        (metadata / "direct_url.json").write_text(json.dumps(origin))
    (root / file).parent.mkdir(parents=True, exist_ok=True)
    (root / file).write_text("def print_label(parcel):\n    return parcel.code\n")
    return str(root / file)


@pytest.fixture
def root(tmp_path):
    yield tmp_path / "site-packages"
    own_code.name_own_code(())


@pytest.mark.long
@pytest.mark.parametrize(
    ("installer", "origin", "is_own"),
    [
        ("pip\n", LOCAL, True),
        ("uv", LOCAL, True),
        ("Poetry 2.1.3", LOCAL, True),
        ("conda", LOCAL, False),
        ("pip\n", None, False),
        ("pip\n", {"url": "file:///wheels/depot.whl", "archive_info": {}}, False),
        ("pip\n", {"url": "https://git.example/depot", "vcs_info": {}}, False),
    ],
)
def test_package_from_a_local_directory_is_own_code(root, installer, origin, is_own):
    assert (
        own_code.is_installed_own(install(root, "depot", "depot/labels.py", installer, origin)) == is_own
    )


def test_neighbour_in_a_namespace_and_this_library_are_not_own_code(root):
    own_code.name_own_code(("aggregator",))
    files = (
        install(root, "acme_depot", "acme/depot.py"),
        install(root, "acme_sdk", "acme/sdk.py", origin=None),
        install(root, "error_aggregator", "aggregator/client/api.py"),
    )
    assert list(map(own_code.is_installed_own, files)) == [True, False, False]


@pytest.mark.parametrize(("name", "is_own"), [("depot", True), ("Acme-Depot", True), ("dep", False)])
def test_program_names_a_package_or_a_distribution(root, name, is_own):
    file = install(root, "acme_depot", "depot/labels.py", origin=None)
    own_code.name_own_code((name,))
    assert own_code.is_installed_own(file) == is_own


@pytest.mark.parametrize(
    ("requirement", "is_own"),
    [
        ("Acme-Platform>=2", True),
        ("acme-platform; extra == 'acme'", False),
        ("acme-platform-sdk", False),
    ],
)
def test_package_that_requires_the_calling_helper_is_own_code(root, monkeypatch, requirement, is_own):
    monkeypatch.setattr(own_code, "calling_files", set())
    monkeypatch.setattr(own_code, "_calling_packages", set())
    file = install(root, "billing", "billing/cli.py", origin=None)
    (root / "billing-1.0.dist-info/METADATA").write_text(
        f"Name: billing\nRequires-Dist: {requirement}\n"
    )
    own_code.add_calling_file(install(root, "acme_platform", "acme_platform/setup.py", origin=None))
    assert own_code.is_installed_own(file) == is_own


@pytest.mark.long
def test_installed_package_gives_the_error_of_the_checkout(tmp_path):
    def find_name(folder, origin, options="", **variables):
        install(tmp_path / folder, "depot", "depot/labels.py", origin=origin)
        program = f"sys.path.append('{tmp_path / folder}')\nimport depot.labels\ndepot.labels.print_label(None)"
        (record,) = report(tmp_path, program, options, **variables)
        return sign(msgspec.convert(record, ErrorRecord))

    checkout = find_name("src", None)
    assert checkout.where == "labels.print_label"
    assert find_name("a/site-packages", LOCAL) == checkout
    assert find_name("b/site-packages", None, ", own_code=['depot']") == checkout
    assert find_name("c/site-packages", None, AGGREGATOR_OWN_CODE="shop,depot") == checkout
    assert find_name("d/site-packages", None).name != checkout.name


MAIN = """
import aggregator, mill
from {0}labels import print_label
def run():
    aggregator.install("depot")
    mill.call(print_label, None)
def watch():
    with aggregator.watch(service="depot"): mill.call(print_label, None)
"""
# Each layout has the directory of the two modules of `depot`, its further files, and the code that starts it.
LAYOUTS = {
    "package": ("depot/", ["depot/__init__.py"], "import depot.main; depot.main.run()"),
    "watch": ("depot/", ["depot/__init__.py"], "import depot.main; depot.main.watch()"),
    "namespace": ("acme/", [], "import acme.main; acme.main.run()"),
    "modules": ("", [], "import main; main.run()"),
}


@pytest.mark.parametrize(
    "layout", ["package", *(pytest.param(each, marks=pytest.mark.long) for each in list(LAYOUTS)[1:])]
)
def test_wheel_that_installs_the_library_gives_the_error_of_the_checkout(tmp_path, layout):
    directory, further, start = LAYOUTS[layout]

    def find_name(folder, dependencies):
        root = tmp_path / folder
        install(root, "depot", f"{directory}labels.py", origin=None)
        for file in further:
            (root / file).touch()
        (root / f"{directory}main.py").write_text(MAIN.format(directory.replace("/", ".")))
        with (root / "depot-1.0.dist-info/RECORD").open("a") as files:
            files.write(f"{directory}main.py,,\n")
        if folder == "src":
            shutil.rmtree(root / "depot-1.0.dist-info")
        mill = install(tmp_path / dependencies, "mill", "mill.py", origin=None)
        Path(mill).write_text("def call(work, value): work(value)")
        with FakeNode(tmp_path / "ingest.sock") as node:
            run(
                tmp_path,
                f"import sys; sys.path[:1] = {str(root)!r}, {str(tmp_path / dependencies)!r}\n{start}",
            )
        return sign(msgspec.convert(node.records[0], ErrorRecord))

    checkout = find_name("src", "venv/site-packages")
    assert checkout.where == "labels.print_label"
    assert find_name("site-packages", "site-packages") == checkout
    assert find_name("target", "target") == checkout


@pytest.mark.long
@pytest.mark.parametrize(
    ("start", "is_own"),
    [
        ("import platform_tools\ndef start(hook): platform_tools.set_up()", True),
        ("from platform_tools import set_up\ndef start(hook): set_up()", True),
        ("def start(hook): hook()", False),
        ("def start(hook):\n    global kept\n    kept = hook\n    kept()", False),
    ],
)
def test_caller_of_a_helper_is_own_code_but_a_framework_is_not(tmp_path, root, start, is_own):
    helper = Path(install(root, "platform_tools", "platform_tools.py", origin=None))
    helper.write_text(
        "import aggregator\ndef set_up(): aggregator.install('depot')\ndef run(job): job(None)"
    )
    caller = Path(install(root, "depot", "depot.py", origin=None))
    caller.write_text(f"{caller.read_text()}{start}")
    program = f"import sys; sys.path.append({str(root)!r}); import depot, platform_tools as tools\n"
    with FakeNode(tmp_path / "ingest.sock") as node:
        run(tmp_path, program + "depot.start(tools.set_up); tools.run(depot.print_label)")
    where = sign(msgspec.convert(node.records[0], ErrorRecord)).where
    assert where == ("depot.print_label" if is_own else "platform_tools.run")


# Cython gives its frames the variables of their module, and the relative path of their source.
COMPILED = """
import types
for source, extension in MODULES:
    name = source.rpartition(".")[0].replace("/", ".")
    sys.modules[name] = module = types.ModuleType(name)
    module.__file__ = extension
    exec(compile("def print_label(parcel):\\n    return parcel.code", source, "exec"), vars(module))
    def ship():
        module.print_label(None)
    try: ship()
    except AttributeError: aggregator.capture()
"""


def test_only_compiled_frames_of_the_program_are_marked(tmp_path, root):
    ending = ".cpython-311-x86_64-linux-gnu.so"
    modules = [
        ("depot/scale.pyx", install(root, "depot", f"depot/scale{ending}")),
        ("named/scale.py", install(root, "named", f"named/scale{ending}", origin=None)),
        ("shop/scale.pyx", f"{tmp_path}/shop/scale{ending}"),
        ("packer/scale.pyx", install(root, "packer", f"packer/scale{ending}", origin=None)),
    ]
    (root / "packer/scale.pyx").write_text("def print_label(parcel):\n    return parcel.code\n")
    program = f"sys.path.append({str(root)!r})\naggregator.install('shop', own_code=['named'])"
    records = report(tmp_path, program + COMPILED.replace("MODULES", repr(modules)))
    stacks = [each["exceptions"][0]["frames"] for each in records]
    assert [frames[-1].get("in_app") for frames in stacks] == [True, True, True, None]
    assert [frame["function"] for frame in stacks[-1] if "snippet" in frame] == ["ship"]

"""A light node loads its control server for its first client, also after its package has changed."""

import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from node.api.client import Refused
from tests.fleet.fleet import name
from tests.fleet.harness import ROOT
from tests.fleet.machines import Machine, wait_for
from tests.sender import error

pytestmark = pytest.mark.long

SERVER = {"hypercorn", "starlette", "prometheus_client", "node.api.server", "node.ops.doctor"}
LIST_MODULES = """
import atexit, pathlib, runpy, sys
atexit.register(lambda: pathlib.Path("modules").write_text(" ".join(sys.modules)))
runpy.run_module("node", run_name="__main__")
"""


@pytest.fixture
def machines(tmp_path):
    with ExitStack() as stack:
        full = Machine(tmp_path / "full", stack).found()
        yield full, Machine(tmp_path / "worker", stack).join(full.invite("--light"))


def install_copy(worker):
    source = worker.directory / "source"
    for package in ("aggregator", "node"):
        shutil.copytree(ROOT / package, source / package)
    worker.environment["PYTHONPATH"] = str(source)
    return source


def test_node_that_nobody_asks_delivers_without_the_server(machines):
    full, worker = machines
    worker.program = ("-c", LIST_MODULES)
    worker.start()
    worker.report_now([error(1)])
    assert worker.stop() == 0
    assert full.counts() == {name(1): 1}
    assert not SERVER.intersection((worker.directory / "modules").read_text().split())


def test_all_clients_that_wait_for_the_server_are_answered(machines):
    _, worker = machines
    worker.start()
    with ThreadPoolExecutor(8) as pool:
        answers = list(pool.map(lambda _: worker.control.status(), range(8)))
    assert {each.node for each in answers} == {worker.peer}
    assert answers[0].started > "2025"


@pytest.mark.parametrize("change", ["upgrade", "removal"])
def test_node_whose_package_has_changed_asks_for_a_restart_and_goes_on_delivering(machines, change):
    full, worker = machines
    source = install_copy(worker)
    worker.start()
    if change == "upgrade":
        (source / "aggregator/__init__.py").write_text('__version__ = "99"\n')
    else:
        shutil.rmtree(source)
    for ask in (worker.control.status, worker.control.reload):
        with pytest.raises(Refused, match=r"after this node started.*restart the node"):
            ask()
    worker.environment["PYTHONPATH"] = str(ROOT)
    assert worker.run("doctor", "--offline", check=False).count("systemctl restart") == 1
    worker.report_now([error(1)])
    wait_for(lambda: full.counts() == {name(1): 1})
    assert worker.stop() == 0
    assert len(worker.lines("cannot answer commands")) == 1


def test_server_that_could_not_be_loaded_is_tried_again(machines):
    _, worker = machines
    server = install_copy(worker) / "node/api/server.py"
    whole = server.read_text()
    worker.start()
    server.write_text("from aggregator import later_name\n")
    with pytest.raises(
        Refused, match=r"could not load its control server \(ImportError.*restart the node"
    ):
        worker.control.status()
    server.write_text(whole)
    assert worker.control.status().node == worker.peer

"""A real node lists and counts all its former machines, although it keeps only the latest at hand."""

import json
import time
from contextlib import ExitStack

import httpx
import pytest

from tests.benchmarks.fleet_size.measured import MeasuredNode
from tests.benchmarks.fleet_size.state import Size, write_state
from tests.fleet.harness import PATIENCE
from tests.fleet.shop import eventually

pytestmark = pytest.mark.long


def test_long_list_of_machines_is_complete_for_programs_and_brief_for_people(tmp_path):
    with ExitStack() as stack:
        node = MeasuredNode(tmp_path / "node", stack)
        node.run("init")
        write_state(node.state, Size(machines=1, hours=1_699, errors=5), time.time())
        node.start()
        eventually(
            lambda: len(node.control.peers(brief=True)) < 1_200,
            "the node drops old machines from memory",
        )

        own, *others = json.loads(node.run("machines", "--json"))
        assert own["state"] == "self"
        assert len({row["machine"] for row in others}) == len(others) == 1_700
        assert all(row["machine"].startswith("ip-10-") and row["joined"] for row in others)
        assert others == sorted(others, key=lambda row: row["peer"])
        assert sum(not row["former"] for row in others) in (24, 25)
        assert node.run("machines", "--all").count("\nip-10-") >= 1_700
        assert "To list all: aggregator machines --all" in node.run("machines")
        assert any("invite --light" in each.mend for each in node.control.doctor(offline=True))

        transport = httpx.HTTPTransport(uds=str(node.directory / "control.sock"), verify=False)
        with httpx.Client(transport=transport, base_url="http://node", timeout=PATIENCE) as http:
            assert len(http.get("/v1/peers").json()) == 1_701
            assert 'error_aggregator_members{state="unknown"} 1700.0' in http.get("/metrics").text

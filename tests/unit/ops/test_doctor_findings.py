"""`doctor` reports one cause once."""

from node.api.fleet.health import OFFLINE
from node.ops.doctor.case import problem
from node.ops.doctor.fleet import join_findings, try_addresses


async def test_offline_machines_and_the_failed_connection_are_one_problem():
    async def refuse(address):
        return f"{address} refuses"

    offline, other = (
        problem("machines", f"vm {OFFLINE}", "start it"),
        problem("machines", "twins", "join"),
    )
    failed = await try_addresses(["vm:4718"], refuse)
    found = [each.found for each in join_findings([other, offline], [failed])]
    assert found == ["twins", f"vm {OFFLINE} (vm:4718 refuses)"]
    assert join_findings([other], [failed]) == [other, failed]

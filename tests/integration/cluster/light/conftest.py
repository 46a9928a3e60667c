import pytest
import trio

from tests.integration.scripted_fleet import ScriptedFleet


@pytest.fixture
def make_fleet(tmp_path, monkeypatch):
    async def run_without_thread(work, *args):
        return work(*args)

    def make(size=1, length=900):
        fleets.append(ScriptedFleet(tmp_path, size, length))
        return fleets[-1]

    fleets: list[ScriptedFleet] = []
    monkeypatch.setattr(trio.to_thread, "run_sync", run_without_thread)
    yield make
    for each in fleets:
        each.store.db.close()

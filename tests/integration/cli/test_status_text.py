"""`status` names everything that holds work back, once, and fits a terminal."""

import sys
from pathlib import Path

import msgspec
from msgspec.structs import replace

from aggregator.base.reason import Reason
from aggregator.state import PullRecord
from aggregator.state.runs import Program
from node.api.queries import Queries
from node.api.schemas.status import DeliveryStatus
from node.api.words.answers import mute_text
from node.cli.fleet.status import status_text
from node.config.load import SYSTEM_SPOOL
from tests.integration.view import some_view


async def test_status_fits_80_columns_and_says_each_thing_once(tmp_path, monkeypatch):
    status = await Queries(some_view(tmp_path).services).status()
    trouble = {f"acme/repository-{n}": Reason.BAD_CREDENTIALS.name for n in range(5)}
    warnings = [
        Reason.STOPPED.value,
        *["a long cause " * 9 + ". To fix it: " + "a long remedy " * 9] * 2,
    ]
    status = replace(
        status,
        filing=replace(status.filing, trouble=trouble),
        warnings=warnings,
        online=3,
        offline=1,
        config_files=["/a" * 20] * 2,
    )
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setenv("NO_COLOR", "1")
    text = status_text(status, "24h", verbose=True)
    assert max(map(len, text.splitlines())) <= 80
    for part in ("panic --end", "To fix it", Reason.BAD_CREDENTIALS.value, "2 others online, 1 offline"):
        assert " ".join(text.split()).count(part) == 1, text


async def test_status_names_the_latest_running_programs(tmp_path):
    view = some_view(tmp_path)
    view.programs = [Program("shop", "production", f"1.{n}", n, 99, True) for n in range(10)]
    view.programs += [Program("mailer", "", "", 20, 99, True), Program("ended", "", "", 30, 30, False)]
    full = await Queries(view.services).status()
    assert len(full.programs) == 11
    for status in (full, replace(full, deliveries=DeliveryStatus())):
        text = " ".join(status_text(status, "24h").split())
        assert "Programs mailer (no release), started" in text
        assert "shop 1.9 in production, started" in text
        assert text.endswith("and 3 more: aggregator status --json")


async def test_status_shortens_a_commit_but_its_json_does_not(tmp_path):
    commit, view = "9fceb02d0ae598e95dc970b74767f19372d61af8", some_view(tmp_path)
    view.programs = [Program("shop", "production", commit, 1, 99, True)]
    status = await Queries(view.services).status()
    assert "shop 9fceb02 in production" in status_text(status, "24h")
    assert status.programs[0].release == commit


async def test_status_names_an_unreadable_spool_unless_it_belongs_to_another_node(tmp_path, monkeypatch):
    services = some_view(tmp_path).services
    services.ingest.spool.unreadable[Path(SYSTEM_SPOOL)] = "Permission denied"
    monkeypatch.setattr("os.geteuid", lambda: 970)
    assert (await Queries(services).status()).warnings == []
    monkeypatch.setattr(sys.modules["node.config.load"], "service_user", lambda: 970)
    full = await Queries(services).status()
    light = replace(full, deliveries=DeliveryStatus())
    for status in (full, light):
        assert f"cannot read the spool {SYSTEM_SPOOL} (Permission denied)" in status_text(status, "24h")
    assert "Lost unknown" in " ".join(status_text(light, "24h").split())


async def test_status_reports_for_a_day_that_a_spool_file_could_not_be_opened(tmp_path, monkeypatch):
    services = some_view(tmp_path).services
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    for hours, warnings in ((23, 1), (25, 0)):
        services.ingest.spool.denied_at[tmp_path] = services.context.clock.now() - hours * 3600
        assert len((await Queries(services).status()).warnings) == warnings


async def test_status_names_a_stopped_fixer_until_it_is_reset(tmp_path):
    services = some_view(tmp_path).services
    shared = services.known.shared
    for n in range(1, 5):
        record = PullRecord(state="failed", fixer="code_style", at=n, number=n, checks="red")
        shared.put_decision(
            shared.decide("pull", f"s1-{n} acme/shop", msgspec.to_builtins(record), "bob")
        )
    [warning] = (await Queries(services).status()).warnings
    assert "aggregator pulls reset code_style" in warning
    shared.put_decision(shared.decide("breaker", "code_style", 5, "bob"))
    assert (await Queries(services).status()).warnings == []


async def test_status_forgets_the_trouble_of_a_repository_that_was_replaced(tmp_path):
    view = some_view(tmp_path)
    [current] = view.services.context.settings.repositories
    view.github.troubles.known |= dict.fromkeys(["acme/misspelled", current], Reason.REPOSITORY_MISSING)
    assert list((await Queries(view.services).status()).filing.trouble) == [current]


def test_a_mute_shows_its_reason():
    assert mute_text({"until": "forever", "reason": "vendor problem"}) == "forever: vendor problem"
    assert mute_text({"until": "forever"}) == "forever"

"""Tables with `programs = true` in the file of patterns."""

import pytest

from aggregator.github.calls import Head
from aggregator.pulls.fix import Checkout
from aggregator.records.record import ErrorRecord, ExceptionInfo
from node.config.load import load
from node.config.schema import Pulls
from node.pulls.categories import OwnCategories
from node.pulls.tasks.fixing import Files, Fixing, Workshop

TABLES = r"""
broad = { pattern = "seat|module", programs = true, fallback = true }
only_ci = { pattern = "taken" }
licence = { pattern = '^seat \d+ is taken', programs = true, fix = false }
cache = { pattern = "OSError: .*/cache", programs = true, advice = "Evict old entries", confidence = 0.7 }
pool = { pattern = "drained", programs = true, category = "resource_exhausted" }
"""


@pytest.fixture
def own(tmp_path):
    (tmp_path / "own.toml").write_text(TABLES)
    (tmp_path / "config.toml").write_text('ci.patterns = "own.toml"')
    return OwnCategories(lambda: load(tmp_path / "config.toml", {}))


def test_table_matches_the_error_and_its_causes_but_not_its_log(own):
    chain = [ExceptionInfo("StartError"), ExceptionInfo("SeatError")]
    own.read()
    for error, category in [
        ("seat 4 is taken", "licence"),
        (ErrorRecord(type="SeatError", message="seat 4 is taken"), "licence"),
        (ErrorRecord(message="no start", messages=["seat 4 is taken"], exceptions=chain), "licence"),
        (ErrorRecord(message="no start", logs=["seat 4 is taken"]), ""),
        ("the name is taken", ""),
        ("the seat wobbles", "broad"),
        ("ModuleNotFoundError: No module named 'tide'", ""),
    ]:
        assert own.name_category(error) == category, error


def test_typo_in_the_file_is_named_once_and_keeps_the_tables(own, tmp_path, capsys):
    own.read()
    (tmp_path / "own.toml").write_text("[licence")
    for _ in range(2):
        assert not own.find(ErrorRecord(message="seat 4 is taken")).fix
    assert capsys.readouterr().err.count("not valid TOML") == 1


async def test_table_decides_whether_the_agent_gets_the_error_with_its_advice(own, tmp_path):
    async def find(message, **settings):
        workshop = Workshop(None, lambda *_: None, None, OSError, own.find)
        config = Pulls(engine=("repair",), check=("true",), **settings)
        files = Files(Head("main", ""), Checkout({}, frozenset()), None, {})
        fixing = Fixing(workshop, config, {}, "acme/shop", tmp_path)
        return await fixing.find(ErrorRecord(type="OSError", message=message), files)

    full = "[Errno 28] No space left on device"
    fix, _ = await find(f"{full}: /cache")
    for text in (fix.reason, fix.task):
        assert "Category: `cache`. Evict old entries." in text
    for message, why in [
        (full, "outside the code"),
        ("drained", "outside the code"),
        ("seat 4 is taken", "`fix = false`"),
        (f"{full}: /cache", "a confidence of 0.7"),
    ]:
        assert why in (await find(message, min_confidence=0.8))[1]

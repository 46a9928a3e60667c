"""A command that was typed as one word gets a warning."""

import pytest

from node.config import load


@pytest.mark.parametrize(
    ("typed", "warns"), [("make test", True), ("make,test", False), ("/my tools/check", False)]
)
def test_check_with_spaces_in_its_only_word(tmp_path, typed, warns):
    (tmp_path / "config.toml").touch()
    loaded = load(tmp_path / "config.toml", {"AGGREGATOR_PULLS_CHECK": typed})
    assert any("as a list" in each for each in loaded.warnings) is warns

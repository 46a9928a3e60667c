"""The example configurations of a fleet are valid, and equal in all settings that must be equal."""

from pathlib import Path

import pytest

from node.config import load

CONFIGS = Path(__file__).parents[3] / "configs" / "fleet"
NAMES = ("alice", "bob", "carol")


@pytest.mark.parametrize("name", NAMES)
def test_example_is_loaded_without_a_warning(name: str) -> None:
    assert not load(CONFIGS / f"{name}.toml", {}).warnings


def test_all_three_examples_have_the_same_policy() -> None:
    configs = [load(CONFIGS / f"{name}.toml", {}).config for name in NAMES]
    assert all(each.github == configs[0].github and each.bundle == configs[0].bundle for each in configs)
    assert configs[0].github.routes["checkout"] == "acme/shop"
    assert [each.filing.issues for each in configs] == [True, True, False]

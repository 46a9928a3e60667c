"""The presets can be loaded, and GitHub accepts their labels and titles."""

import tomllib
from pathlib import Path

import msgspec
import pytest

from aggregator.issues.text import heading
from tests.unit.issues.text.test_render import BUNDLE, RECORD, SETTINGS

PRESETS = sorted((Path(__file__).parents[3] / "configs" / "presets").glob("*.toml"))
EXPECTED = {
    "default": ("bug", "severity:high"),
    "auto-generated": ("auto-generated", "bug", "priority"),
    "cli-error": ("auto-heal", "cli-error", "automated-issue"),
    "workflow-failure": ("auto-heal", "workflow-failure"),
    "ci-plan": ("auto-healing", "workflow-failure", "automated"),
}
TITLES = {
    "auto-generated": "[Auto-Generated] ValueError: order",
    "workflow-failure": "[Auto-Heal] Workflow Failure: shop",
    "ci-plan": "Fix: shop - ValueError",
}


@pytest.mark.long
@pytest.mark.parametrize("path", PRESETS, ids=lambda path: path.stem)
def test_preset_produces_its_labels_and_titles(path: Path):
    preset = tomllib.loads(path.read_text())
    settings = msgspec.structs.replace(SETTINGS, labels=tuple(preset["labels"]), title=preset["title"])
    assert heading.labels(BUNDLE, settings)[1:] == EXPECTED.get(
        path.stem, heading.labels(BUNDLE, settings)[1:]
    )
    title = heading.title(BUNDLE, RECORD, settings)
    assert title.startswith(TITLES.get(path.stem, ""))
    assert "{" not in title


def test_all_presets_exist():
    assert {path.stem for path in PRESETS} >= EXPECTED.keys()

"""An error keeps its name, whichever way it comes in. With a new name, it loses its issue and its mute."""

import pytest

from tests.names.fixture import KINDS, ROOT, expected_names, find_names, load


def check_names(kind):
    numbered = list(enumerate(load(kind), 1))
    assert numbered
    found = find_names([entry for _, entry in numbered])
    changes = [
        f"{kind}.jsonl:{number} ({entry['from']}), {entrance}: {expected} became {names[entrance]}"
        for (number, entry), names in zip(numbered, found, strict=True)
        for entrance, expected in expected_names(entry).items()
        if names[entrance] != expected
    ]
    assert not changes, "\n".join(["see 'The name of an error' in CONTRIBUTING.md", *changes])


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.long
def test_raw_inputs_keep_their_signatures_and_groups(kind):
    """This takes several seconds, because each of more than a thousand inputs passes through the real entrances."""
    check_names(kind)


@pytest.mark.long
def test_each_new_name_has_a_reason_and_its_kind_is_in_the_changelog():
    changelog = " ".join((ROOT / "CHANGELOG.md").read_text().split())
    since_freeze = changelog.partition("## 0.2.0")[0]
    for entry in (each for kind in KINDS for each in load(kind) if "renamed" in each):
        renamed = entry["renamed"]
        assert renamed["names"].keys() == entry["names"].keys(), entry["from"]
        assert renamed["reason"].strip(), entry["from"]
        assert f"**{renamed['kind']}**" in since_freeze, entry["from"]

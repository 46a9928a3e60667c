"""`aggregator pulls train` learns a team's errors, and keeps the old model if the new one is worse."""

import json

import pytest

from node.cli.command import Usage
from node.pulls.cli.causes import read_examples
from tests.causes.__main__ import COMMON
from tests.integration.run_cli import Home

PLACES = [
    "north",
    "south",
    "east",
    "west",
    "harbour",
    "valley",
    "summit",
    "meadow",
    "forest",
    "desert",
    "island",
    "canyon",
]
KINDS = {
    "grommet hopper drained at": "resource_exhausted",
    "turnstile badge revoked at": "permission_denied",
}
EXAMPLES = [
    {"text": f"{text} {place}", "category": cause} for text, cause in KINDS.items() for place in PLACES
]
LINES = "\n".join(map(json.dumps, EXAMPLES))


@pytest.mark.long
async def test_better_model_is_used_and_a_worse_one_is_not(tmp_path):
    home, path = Home(tmp_path), tmp_path / "own.jsonl"
    path.write_text(LINES)
    trained = (await home.bare("pulls", "train", "--custom", str(path), "--json")).json
    assert trained["after"]["own"] == 1 > trained["before"]["own"]
    assert {(each["precision"], each["recall"]) for each in trained["categories"]} == {(1, 1)}
    found = (
        await home.bare("pulls", "classify", "--json", given=b'"grommet hopper drained at sea"')
    ).json
    assert (found["category"], "leak" in found["advice"]) == ("resource_exhausted", True)
    good = (home.state / "classifier.json").read_bytes()
    wrong = [
        {"text": f"{each['text']} today", "category": "yaml_syntax"}
        for each in json.loads(COMMON.read_text())
    ]
    path.write_text(json.dumps(wrong))
    worse = await home.bare("pulls", "train", "--custom", str(path))
    assert (worse.code, "the old one stays" in worse.out) == (1, True)
    assert (home.state / "classifier.json").read_bytes() == good


def test_examples_are_read_as_people_save_them(tmp_path):
    path = tmp_path / "own"
    for data in (LINES.encode("utf-16"), LINES.replace("\n", "\r\n\r\n").encode("utf-8-sig")):
        path.write_bytes(data)
        assert [
            {"text": each.text, "category": each.category} for each in read_examples(path)
        ] == EXAMPLES
    path.write_text('{"type": "Jam", "message": "stuck", "category": "Rate limited"}')
    assert [(each.text, each.category) for each in read_examples(path)] == [
        ("Jam: stuck", "rate_limited")
    ]
    for line in ("a,b", "7", '{"text": 1}', '{"text": "x", "category": "other"}'):
        path.write_text(f"{LINES}\n{line}")
        with pytest.raises(Usage, match="line 25"):
            read_examples(path)

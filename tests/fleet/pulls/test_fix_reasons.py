"""A real node names the reason for a missing fix, and `pulls try` shows the fix once there is one."""

import pytest

from tests.fleet.shop import eventually
from tests.needs import needs_sandbox

FRAME = {"function": "<module>", "file": "/srv/shop/worker.py", "line": 1}
CRASH = {
    "message": "No module named 'tide'",
    "exceptions": [{"type": "ModuleNotFoundError", "frames": [FRAME]}],
}


@pytest.mark.long
def test_reason_is_listed_and_commented_and_try_writes_nothing(shop, start):
    def commit(requirements):
        files = {"worker.py": "import tide\n", "requirements.txt": requirements}
        shop.hub.steer("/commits", {"repository": shop.name, "files": files})

    commit("six\n")
    node = start(changed={"pulls.repositories": [shop.name]})
    node.report({**CRASH, "count": 3})
    (row,) = eventually(lambda: node.cli("pulls", "list"), "the reason", shown=node.story)
    listed = node.run_cli("pulls", "list").stdout
    assert "unknown name" in listed
    assert "No module named" in listed

    commit("six\ntide==1.1\n")
    commit("six\n")
    assert "+tide==1.1\n" in node.cli("pulls", "try", row["group"], "--no-check")["fix"]["diff"]
    (issue,) = [each for each in shop.open_issues() if "tide" in each["title"]]
    comments = shop.github.get(f"issues/{issue['number']}/comments").json()
    assert sum("unknown name" in each["body"] for each in comments) == 1
    assert shop.github.get("pulls?state=all").json() == []


PATTERNS = r"""
licence = { pattern = 'seat \d+ is taken', programs = true, advice = "Free a seat.", fix = false }
deploy = { pattern = 'run[.]sh', programs = true, advice = "Commit scripts from Linux." }
"""


@pytest.mark.long
@needs_sandbox
def test_own_categories_show_in_issues_drafts_and_commands(shop, start, tmp_path):
    def list_states():
        return sorted(row["state"] for row in node.cli("pulls", "list"))

    file = tmp_path / "own.toml"
    file.write_text(PATTERNS)
    shop.hub.steer("/commits", {"repository": shop.name, "files": {"run.sh": "#!/bin/sh\n"}})
    node = start(changed={"pulls.repositories": [shop.name], "ci.patterns": str(file)})
    node.report({"type": "SeatError", "message": "seat 4711 is taken", "count": 3})
    node.report({"message": "sh: 1: ./run.sh: Permission denied", "count": 3})
    eventually(lambda: list_states() == ["draft", "refused"], "both results", shown=node.story)

    (pull,) = shop.github.get("pulls").json()
    assert "Category: `deploy`. Commit scripts from Linux." in pull["body"]
    (row,) = [each for each in node.cli("pulls", "list") if "`fix = false`" in each["why"]]
    (issue,) = [each for each in shop.open_issues() if "seat" in each["title"]]
    tried, previewed = node.cli("pulls", "try", row["group"]), node.cli("preview", row["group"])
    for text in (issue["body"], previewed["body"], tried["reason"]):
        assert "Category: `licence`. Free a seat" in text
    classified = node.run_cli("pulls", "classify", "seat 9 is taken").stdout
    assert classified == "licence (90%, no pull request): Free a seat.\n"
    assert {each["cause"] for each in node.cli("pulls", "analyze")["causes"]} == {"deploy", "licence"}

    file.write_text("[licence")
    assert "own.toml: not valid TOML" in str(node.cli("doctor", "--offline", check=False))

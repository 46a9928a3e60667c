"""A real node names the reason for a missing fix, and `pulls try` shows the fix once there is one."""

from tests.fleet.shop import eventually

FRAME = {"function": "<module>", "file": "/srv/shop/worker.py", "line": 1}
CRASH = {
    "message": "No module named 'tide'",
    "exceptions": [{"type": "ModuleNotFoundError", "frames": [FRAME]}],
}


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

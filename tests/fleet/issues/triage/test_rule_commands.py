"""Rules on a real node, from the command line to the issue."""


def test_rules_choose_issues_and_assignees_until_they_are_removed(shop, start):
    node = start()

    def run(line):
        ran = node.run_cli(*line.split())
        assert ran.returncode == 0, ran.stderr
        return ran.stdout

    assert "No rules" in run("rules")
    assert "none of today's errors" in run("rules add --environment Staging --no-issue")
    added = run(
        "rules add --service bill* --assignee @Alice,nobody --label env:{environment} --chat #dev"
    )
    assert "has the chat dev" in added
    error = {"message": "no total", "service": "billing", "count": 5}
    node.report(
        error | {"type": "Early", "environment": "staging"},
        error | {"type": "Late", "environment": "live"},
    )
    late = node.wait_state("Late", "filed")["group"]
    (issue,) = shop.github.get("issues").json()
    assert [each["login"] for each in issue["assignees"]] == ["alice"]
    assert "env:live" in [each["name"] for each in issue["labels"]]
    assert "did not assign `nobody`." in shop.issue(1)["comment_list"][0]["body"]
    assert "Alice, nobody" in run(f"preview {late}")

    again = node.cli("rules", "add", "--environment", "staging", "--no-issue")
    assert (again["changed"], again["matches"]) == (False, 1)
    assert "environment Staging: no issue" in run(f"explain {node.error('Early')['group']}")
    assert "Staging" not in run(f"explain {late}")
    run(f"rules remove {again['row']['name']}")
    node.wait_state("Early", "filed")

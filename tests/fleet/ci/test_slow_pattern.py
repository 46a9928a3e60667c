"""A pattern of `ci.patterns` that would search for years."""

import pytest

from node.ci.cli.analyze import analyze
from node.cli.command import Cli
from tests.fleet.filing_node import BY_HAND
from tests.fleet.shop import eventually
from tests.fleet.workflows import Workflows

SLOW = "[stuck]\ncategory = 'other'\npattern = '(a|aa)+[0-9]'"
TEST, NAMED = "test_" + "a" * 80, "[stuck] is disabled"


@pytest.mark.long
def test_node_files_the_issue_and_names_the_pattern_until_it_is_corrected(start, shop, tmp_path):
    file = tmp_path / "patterns.toml"
    file.write_text(SLOW)
    Workflows(shop).red(TEST)
    node = start({**BY_HAND, "ci.interval": "200ms", "ci.enabled": True, "ci.patterns": str(file)})
    eventually(shop.open_issues, "an issue", shown=node.story)
    eventually(lambda: NAMED in node.run_cli("status", "--json").stdout, "a warning", shown=node.story)
    file.write_text("[stuck]\npattern = 'a+[0-9]'")
    eventually(
        lambda: NAMED not in node.run_cli("status", "--json").stdout, "no warning", shown=node.story
    )


@pytest.mark.long
def test_analysis_names_the_pattern_and_uses_the_others(tmp_path, capsys):
    (tmp_path / "patterns").write_text(f"{SLOW}\n[jam]\npattern = 'jammed'")
    (tmp_path / "log").write_text(f"{TEST}\njammed\n")
    answer = analyze(Cli(environment={}), str(tmp_path / "log"), patterns=tmp_path / "patterns")
    assert answer.value["category"] == "jam"
    assert NAMED in capsys.readouterr().err

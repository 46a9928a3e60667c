"""Coming from another tool: its settings, its patterns in `ci analyze`, and the tasks for VS Code."""

import json
import re
import tomllib

import pytest

from node.ci.cli.analyze import analyze
from node.cli.app import make_parser
from node.cli.command import Cli, Problem
from node.cli.settings.config_import import import_settings
from node.config import ConfigError
from tests.integration.run_cli import ROOT, Home

TOKEN = "ghp_" + "a1B2" * 9
JSON = {
    "enabled": True,
    "github_repo": "acme/shop",
    "max_log_lines": 50,
    "issue_labels": ["auto-heal"],
    "github_token": TOKEN,
}
YAML = """\
auto_healing:
  enabled: yes
  min_confidence: 70
  rate_limits: {max_prs_per_hour: 10, max_issues_per_hour: 5}
excluded_workflows: ["Docs, nightly"]
error_patterns:
  licence: {pattern: 'seat \\d+ is taken', confidence: 85, fix_type: wait, auto_pr: false}
issue_settings: {create_issue: true, add_labels: [automated]}
pr_settings: {add_labels: [automated-fix, needs review]}
notifications: {on_failure_detected: false}
"""


def cli_in(folder, **variables):
    return Cli(folder / "config.toml", folder / "control.sock", Home(folder, **variables).environment())


@pytest.mark.long
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_usual_files_and_variables_are_imported(tmp_path, monkeypatch, encoding):
    monkeypatch.chdir(tmp_path)
    files = {
        ".ipfs_kit/auto_heal_config.json": json.dumps(JSON),
        ".github/workflow-auto-fix-config.yml": YAML,
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).write_text(text, encoding, newline="\r\n")
    cli = cli_in(tmp_path, IPFS_AUTO_PR=" True ", IPFS_AUTO_HEAL="0")
    planned = import_settings(cli)
    assert not list(tmp_path.glob("*.toml"))
    done = import_settings(cli, write=True)
    assert done.value.changes == planned.value.changes
    assert not import_settings(cli, write=True).value.written
    saved = tomllib.loads(cli.config_path.read_text())
    assert "first" not in saved.pop("notify")["events"]
    assert saved == {
        "filing": {"issues": True, "issues_per_hour": 5, "labels": ["automated", "auto-heal"]},
        "github": {"repository": "acme/shop"},
        "client": {"max_log_lines": 50},
        "pulls": {
            "repositories": ["acme/shop"],
            "labels": ["automated-fix", "needs review"],
            "drafts_per_hour": 10,
        },
        "ci": {"enabled": True, "excluded_workflows": ["Docs, nightly"], "patterns": "ci-patterns.toml"},
    }
    left_out = {
        "min_confidence",
        "error_patterns.*.fix_type",
        "github_token",
    }
    assert set(done.value.left_out) == left_out
    assert TOKEN not in repr(done)


@pytest.mark.parametrize(
    ("text", "values"),
    [
        ("enabled: true\nauto_create_issues: false", {}),
        ("auto_create_issues: true", {}),
        ("export IPFS_REPO='a/b' # ours\nGITHUB_REPOSITORY=c/d", {"github.repository": "a/b"}),
        ("IPFS_KIT_AUTO_HEAL=1\nIPFS_AUTO_PR=true", {"filing.issues": True}),
    ],
)
def test_only_what_was_on_is_turned_on(tmp_path, text, values):
    (tmp_path / "old").write_text(text)
    done = import_settings(cli_in(tmp_path), [tmp_path / "old"]).value
    assert {each.key: each.new for each in done.changes} == values


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("enabled: true\nauto_create_issues: nope", "auto_create_issues.*true or false"),
        ("max_log_lines: -1", "max_log_lines"),
        ("error_patterns: {a: {pattern: '('}}", "not a regular expression"),
    ],
)
def test_wrong_value_is_named_and_the_others_are_kept(tmp_path, text, message):
    (tmp_path / "old.yml").write_text(f"github_repo: a/b\n{text}")
    done = import_settings(cli_in(tmp_path), [tmp_path / "old.yml"])
    assert re.search(message, str(done.value.refused))
    assert (done.code, [each.key for each in done.value.changes]) == (1, ["github.repository"])


def test_unreadable_file_changes_nothing(tmp_path):
    (tmp_path / "old.yml").write_text(f"github_repo: a/b\ngithub_token: {TOKEN}: b")
    with pytest.raises(ConfigError, match=r"line 2$"):
        import_settings(cli_in(tmp_path), [tmp_path / "old.yml"], write=True)
    assert not list(tmp_path.glob("*.toml"))


@pytest.mark.long
async def test_analysis_uses_imported_patterns_and_hides_secrets(tmp_path):
    home = Home(tmp_path)
    (tmp_path / "old.yml").write_text(YAML)
    assert (await home.run("config", "import", "--write", str(tmp_path / "old.yml"))).err == ""
    assert "fallback = true" in next(tmp_path.rglob("ci-patterns.toml")).read_text()
    ran = await home.run(
        "ci", "analyze", "--json", "-", given=f"seat 3 is taken\nerror: bad {TOKEN}".encode()
    )
    assert set(ran.json) == {
        "key_lines",
        "excerpt",
        "step",
        "command",
        "tests",
        "category",
        "confidence",
        "advice",
    }
    assert ran.json["key_lines"][0] == {"number": 1, "text": "seat 3 is taken"}
    assert (ran.json["category"], ran.json["confidence"]) == ("licence", 0.85)
    assert TOKEN not in ran.out


def test_analysis_says_what_to_do_with_an_archive_or_the_number_of_a_run(tmp_path):
    (tmp_path / "logs.zip").write_bytes(b"PK\x03\x04")
    for file, remedy in ((str(tmp_path / "logs.zip"), "unpack it"), ("4711", "--run 4711")):
        with pytest.raises(Problem, match=remedy):
            analyze(cli_in(tmp_path).for_writing(), file)


@pytest.mark.long
def test_tasks_for_vs_code_are_valid_commands():
    text = (ROOT / "configs/vscode/tasks.json").read_text()
    assert set(re.findall(r"\{input:(\w+)", text)) == {each["id"] for each in json.loads(text)["inputs"]}
    for task in json.loads(re.sub(r"\$\{.*?\}", "1", text))["tasks"]:
        assert make_parser().parse_args(task["args"]).run

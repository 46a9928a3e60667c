"""`aggregator ci template` in a checkout."""

import os
import re
import subprocess
from pathlib import Path

import pytest
from check_jsonschema.builtin_schemas import get_builtin_schema
from jsonschema import validate
from ruamel.yaml import YAML

from node.ci.cli.template import template
from node.cli.command import Cli, Problem
from node.sandbox.start import APPARMOR_REMEDY

CLI = Cli(Path(os.devnull), environment={"AGGREGATOR_CI_EXCLUDED_WORKFLOWS": "docs"})


@pytest.fixture
def folder(tmp_path, monkeypatch):
    folder = tmp_path / ".github/workflows"
    folder.mkdir(parents=True)
    (folder / "a.yml").write_text("name: 'C++: \"$(id)\" 🚀' # x\r\non: [push]\r\n", encoding="utf-16")
    (folder / "b.yaml").write_text("on:\n  push:\n", encoding="utf-8-sig")
    (folder / "c.yml").write_text("name: 3.10\non: push\n")
    (folder / "called.yml").write_text("name: Called\non: workflow_call\n")
    (folder / "docs.yml").write_text("name: Manual\non: push\n")
    (folder / "report.yml").touch()
    monkeypatch.chdir(folder.parent)
    return folder


@pytest.mark.long
def test_template_is_a_valid_workflow_that_gives_the_shell_no_names(folder):
    workflow = YAML(typ="safe", pure=True).load(template(CLI).text)
    validate(workflow, get_builtin_schema("github-workflows"))
    assert workflow["on"]["workflow_run"]["workflows"] == [
        ".github/workflows/b.yaml",
        "3.10",
        'C\\+\\+: "$(id)" 🚀',
    ]
    assert workflow["permissions"] == {
        "actions": "read",
        "checks": "read",
        "issues": "write",
        "contents": "write",
    }
    assert """'success' || !contains(fromJSON('["issues", """ in workflow["jobs"]["report"]["if"]
    scripts = "".join(step.get("run", "") for step in workflow["jobs"]["report"]["steps"])
    assert "${{" not in scripts
    assert "$(id)" not in scripts


@pytest.mark.long
def test_password_in_the_package_address_gets_a_warning(folder, capsys):
    for address, is_warned in (
        ("git+https://x:pw@example.org/a", True),
        ("git+ssh://git@example.org/a@b", False),
    ):
        template(CLI, package=address)
        assert ("ERROR_AGGREGATOR_PACKAGE_TOKEN" in capsys.readouterr().err) is is_warned


@pytest.mark.long
def test_only_the_job_that_cannot_write_gets_secrets_and_the_sandbox(folder):
    text = template(CLI, fix=True).text
    workflow = YAML(typ="safe", pure=True).load(text)
    validate(workflow, get_builtin_schema("github-workflows"))
    for step in (step for job in workflow["jobs"].values() for step in job["steps"]):
        action, options = step.get("uses", ""), step.get("with", {})
        assert "${{" not in step.get("run", "")
        assert "cache" not in f"{action} {options}"
        assert "checkout" not in action or options["persist-credentials"] is False
        if step.get("name") == "Install error-aggregator":
            assert step["env"].pop("PACKAGE_TOKEN") == "${{ secrets.ERROR_AGGREGATOR_PACKAGE_TOKEN }}"
    assert "PACKAGE_TOKEN }}" not in str(workflow)
    assert workflow["jobs"].pop("fix")["permissions"] == {"contents": "read"}
    assert "secrets." not in str(workflow)
    for profile_or_command in APPARMOR_REMEDY.split("`")[1::2]:
        assert profile_or_command in text


@pytest.mark.long
def test_git_gets_the_token_of_a_private_copy_and_nothing_prints_or_stores_it(folder, tmp_path):
    workflow = YAML(typ="safe", pure=True).load(template(CLI, fix=True).text)
    install, token = workflow["jobs"]["fix"]["steps"][1]["run"], "the-token-of-the-copy"
    (tmp_path / ".gitconfig").write_text("[credential]\nhelper = store\n")
    # Like a clone, this pip asks git for the credentials, and then reports that they have worked.
    pip = tmp_path / "error-aggregator/bin/pip"
    pip.parent.mkdir(parents=True)
    pip.write_text(
        "#!/bin/sh -e\nanswer=$(echo url=https://git.invalid | git credential fill)\n"
        'echo "$answer" | grep -qx "password=$PACKAGE_TOKEN"\n'
        'echo "$answer" | git credential approve\necho "$@"\n'
    )
    pip.chmod(0o755)
    variables = {"PATH": os.environ["PATH"], "HOME": tmp_path, "RUNNER_TEMP": tmp_path}
    variables |= {"GITHUB_PATH": tmp_path / "path", "PACKAGE": "git+https://git.invalid/copy"}
    variables |= {"PACKAGE_TOKEN": token, "GIT_TERMINAL_PROMPT": "0"}
    script = f"python() {{ :; }}\n{install}"
    done = subprocess.run(["bash", "-ec", script], env=variables, text=True, capture_output=True)
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout == "install error-aggregator[ci] @ git+https://git.invalid/copy\n"
    assert not any(token.encode() in each.read_bytes() for each in tmp_path.rglob("*") if each.is_file())


@pytest.mark.long
@pytest.mark.parametrize(
    ("content", "why"),
    [
        ("on: push\njobs:\n\ta: b\n", "line 3 is indented with a tab"),
        ("name: a\non: [push\njobs: {}\n", "mistake in lines 2 to 3"),
        ("name: a: b\n", "mistake in line 1;"),
        ("name: 'a\n", "mistake in line 1;"),
        ("name: \x01", "not YAML text"),
        ("name: [a]", "`name` must be a text"),
    ],
)
def test_mistake_in_a_workflow_is_explained_in_plain_words(folder, content, why):
    (folder / "c.yml").write_text(content)
    with pytest.raises(Problem, match=why):
        template(CLI, check=True)


@pytest.mark.long
@pytest.mark.parametrize("fix", [False, True])
def test_template_leaves_itself_out_and_check_names_each_change(folder, fix):
    with pytest.raises(Problem, match="To make one"):
        template(CLI, check=True)
    text = template(CLI, fix=fix).text
    (folder / "report.yml").write_text(text)
    assert (template(CLI, fix=fix).text, template(CLI, check=True).code) == (text, 0)
    (folder / "c.yml").write_text("name: New\non: push\n")
    outdated = template(CLI, check=True)
    assert (outdated.code, outdated.value) == (1, {"add": ["New"], "remove": ["3.10"]})


@pytest.mark.parametrize("content", [b"a: [", b"- a", b"name: [a]", b"\x01"])
def test_broken_workflow_is_named(folder, content, capsys):
    (folder / "c.yml").write_bytes(content)
    with pytest.raises(Problem, match=r"c\.yml is not a valid workflow"):
        template(CLI, check=True)
    assert template(CLI).value["workflows"][:2] == [
        ".github/workflows/b.yaml",
        ".github/workflows/c.yml",
    ]
    assert "c.yml is not a valid workflow" in capsys.readouterr().err


@pytest.mark.parametrize("content", [b"\x00\x01", "name: New\non: push\n".encode("utf-16-le")])
def test_workflow_in_another_encoding_is_named_with_the_remedy(folder, content, capsys):
    (folder / "c.yml").write_bytes(content)
    message = r"c\.yml: it has another encoding; save this file as UTF-8"
    with pytest.raises(Problem, match=message):
        template(CLI, check=True)
    assert ".github/workflows/c.yml" in template(CLI).value["workflows"]
    assert re.search(message, " ".join(capsys.readouterr().err.split()))

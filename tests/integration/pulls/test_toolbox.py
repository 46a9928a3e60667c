"""The agent's tools are installed once, and the project's packages no more often than a fair check needs."""

import os
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
import trio
from msgspec.structs import replace

from aggregator.pulls.checks.judge import why_wrong
from aggregator.pulls.fix import Toolbox, script
from node.pulls.agent.setup import agent_toolbox
from node.sandbox import SandboxError
from node.sandbox.toolbox import open_toolbox
from tests.integration.projects import check_fix
from tests.integration.pulls.fixers.test_engine import PROJECT, PROVE, REPAIR
from tests.integration.pulls.test_workplace import NOTE, UNITTEST, plan
from tests.needs import needs_sandbox


@pytest.fixture
def toolbox(tmp_path, monkeypatch):
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(free=1 << 40))
    return Toolbox(("true",), str(tmp_path / "cache" / "tools"))


async def read(toolbox, content=b"new"):
    """The archive that an attempt gets if a build would give `content`."""

    async def build(_, file):
        file.write(content)

    async with open_toolbox(toolbox, build) as file:
        return file and file.read()


async def test_archive_is_replaced_if_its_recipe_or_python_changes(toolbox, monkeypatch):
    assert [await read(toolbox, each) for each in (b"first", b"second")] == [b"first"] * 2
    newer = replace(toolbox, build=("false",))
    assert await read(newer, b"third") == b"third"
    monkeypatch.setattr(sys, "version", "3.99")
    assert await read(newer, b"fourth") == b"fourth"
    assert os.listdir(Path(toolbox.path).parent) == ["tools"]


async def test_damaged_archive_is_replaced(toolbox):
    await read(toolbox, b"old")
    whole = await trio.Path(toolbox.path).read_bytes()
    for damaged in (b"", whole[:-1], whole[:-1] + b"!", bytes(32) + b"old"):
        await trio.Path(toolbox.path).write_bytes(damaged)
        assert await read(toolbox) == b"new"


@pytest.mark.parametrize("error", [SandboxError("no index"), OSError(28, "No space left on device")])
async def test_failed_build_leaves_no_file_and_the_attempt_goes_on(toolbox, error):
    async def build(_, file):
        file.write(b"half")
        raise error

    async with open_toolbox(toolbox, build) as file:
        assert file is None
    assert not os.listdir(Path(toolbox.path).parent)


async def test_archive_is_not_kept_on_a_nearly_full_disk_or_without_a_home(toolbox, monkeypatch):
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(free=1 << 20))
    assert await read(toolbox) is None
    assert await read(agent_toolbox({})) is None


async def test_two_builds_at_once_do_not_disturb_each_other(toolbox):
    async def build(_, file):
        file.write(b"slow")
        assert await read(toolbox, b"fast") == b"fast"
        file.write(b" build")

    async with open_toolbox(toolbox, build) as file:
        assert file.read() == b"slow build"
    assert await read(toolbox) == b"fast"


@pytest.mark.long
@needs_sandbox
async def test_toolbox_is_built_once_without_the_project_which_cannot_change_it(toolbox):
    build = 'test -z "$(ls)$AGENT_MODEL_API_KEY"', 'head -c 2500000 /dev/urandom >"$TMPDIR/toolbox"'
    spoil = 'echo spoiled >"$TMPDIR/toolbox"'
    fix = plan(spoil, NOTE, 'cksum <"$TMPDIR/toolbox"', spoil)
    fix = replace(fix, toolbox=replace(toolbox, build=script("", *build)))
    first, second = [await check_fix(fix, PROJECT, AGENT_MODEL_API_KEY="key") for _ in range(2)]
    assert first.explanation == second.explanation
    assert first.explanation.endswith(" 2500000")


# It notes each installation in the environment, and the check prints the notes.
INSTALL = f"""python3 -m venv --without-pip "$TMPDIR/tests"; . "$TMPDIR/tests/bin/activate"
    echo check >>"$VIRTUAL_ENV/notes"; test ! -e "$TMPDIR/state"; touch "$TMPDIR/state"
    {UNITTEST}; echo notes: $(cat "$VIRTUAL_ENV/notes")"""
COPY_CODE = """cd "$TMPDIR"/tests/lib/*/site-packages; mkdir -p shop.dist-info
    echo '{"url": "file:///repository", "dir_info": {}}' >shop.dist-info/direct_url.json"""


@pytest.mark.parametrize(
    ("edit", "later_step", "notes"),
    [
        ("", "", "check check"),
        ("echo attrs >requirements.txt", "", "check"),
        ("echo '# attrs' >setup.py", "", "check"),
        ("", f"({COPY_CODE})", "check"),
    ],
    ids=["code", "requirements", "setup", "copied-code"],
)
@pytest.mark.long
@needs_sandbox
async def test_final_check_reuses_only_its_own_packages_and_only_if_they_stay_the_same(
    edit, later_step, notes
):
    own_install = 'echo agent >>"$VIRTUAL_ENV/notes"'
    fix = plan(f"{INSTALL}\n{later_step}", own_install, REPAIR, PROVE, edit)
    checked = await check_fix(fix, PROJECT | {"requirements.txt": "", "setup.py": ""})
    assert why_wrong(checked) == ""
    assert checked.output.endswith(f"notes: {notes}")

"""A change of a workflow is judged only by the faults that it adds."""

import pytest

from aggregator.pulls.fix import Change, Fix
from node import sandbox
from node.sandbox.folder import pack_folder
from node.sandbox.workflows import why_invalid
from tests.unit.ci_logs import WORKFLOW

FAULTY = """\
on: [push, eclipse]
env: {A: 1, A: 2}
jobs:
  test:
    runs-on: ubuntu-latest
    colour: red
    permissions: {weather: read}
    steps:
      - run: make
        retries: 3
      - run: make test
        env:
          EMPTY:
"""
STEPS = "    steps:\n"


def judge(old, new):
    assert old != new
    return why_invalid([Change(WORKFLOW, new.encode())], {WORKFLOW: old.encode()})


@pytest.mark.long
@pytest.mark.parametrize(
    ("old", "new"),
    [
        (STEPS, STEPS + "      - run: pipx install ruff\n"),
        (STEPS, "    timeout-minutes: 15\n" + STEPS),
        ("weather: read", "weather: read, issues: write"),
        ("- run: make\n", "- if: always()\n        run: make all\n"),
        ("[push", "[fork, push"),
        ("  test:", "  check:"),
        ("    colour: red\n", ""),
    ],
)
def test_old_faults_do_not_block_a_change(old, new):
    assert judge(FAULTY, FAULTY.replace(old, new)) == ""


@pytest.mark.long
@pytest.mark.parametrize(
    ("old", "new", "place"),
    [
        (STEPS, "    timeout: 3\n" + STEPS, "test.timeout"),
        (STEPS, "    timeout-minutes: soon\n" + STEPS, "test.timeout-minutes"),
        (STEPS, "    runs-on: macos-latest\n" + STEPS, "test.runs-on"),
        (STEPS, "    if: !cancelled()\n" + STEPS, "test.if"),
        (STEPS, STEPS + "      - name: Nothing\n", "steps[0]"),
        (STEPS, STEPS + "      - run: ls\n        retries: 3\n", "retries"),
        (
            "        retries: 3\n      - run: make test",
            "      - run: make test\n        retries: 3",
            "[1].retries",
        ),
        ("retries: 3", "retries: 3\n        uses: a/b@v1", "steps[0]"),
        ("weather: read", "weather: read, issues: all", "permissions.issues"),
        ("colour", "flavour", "test.flavour"),
        ("eclipse", "comet", "on[1]"),
        ("    runs-on: ubuntu-latest\n", "", "jobs.test"),
        ("jobs:\n", "jobs:\n  lint: {runs-on: x, colour: red}\n", "lint.colour"),
        ("jobs:", "jobs: [", "YAML"),
    ],
)
def test_added_fault_is_refused_beside_old_ones(old, new, place):
    assert judge(FAULTY, FAULTY.replace(old, new)).endswith(place)


@pytest.mark.parametrize("unreadable", [FAULTY.replace("  ", "\t"), FAULTY.replace("ubuntu", "[ubuntu")])
def test_repair_of_the_syntax_may_keep_faults_but_add_none(unreadable):
    assert judge(unreadable, FAULTY) == ""
    assert judge(unreadable, FAULTY + "speed: 9\n").endswith("speed")


async def test_check_compares_with_the_repository_and_publishes_no_secret(tmp_path):
    async def check(text):
        fix = Fix(fixer="", title="", reason="", changes=(Change(WORKFLOW, text.encode()),), check=())
        return await sandbox.check(fix, tmp_path / "archive", {"DB_PASSWORD": "postgres"}, (), None)

    old = "name: postgres\n" + FAULTY
    (tmp_path / WORKFLOW).parent.mkdir(parents=True)
    (tmp_path / WORKFLOW).write_text(old)
    pack_folder(tmp_path, tmp_path / "archive")
    assert (await check(old + "      - run: ls\n")).passed_after
    assert not (await check(old + "      - walk: ls\n")).passed_after
    for text in (old + "      - run: login postgres\n", "# beside the value\n" + old):
        with pytest.raises(sandbox.SandboxError, match="DB_PASSWORD"):
            await check(text)

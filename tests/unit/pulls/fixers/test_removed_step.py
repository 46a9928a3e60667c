"""An install step that a job has lost is restored from the history of its workflow."""

from textwrap import indent

import pytest

from aggregator.github.calls import OldFile
from aggregator.pulls.fix import Checkout
from aggregator.pulls.fixers import choose_history, find_fix
from tests.unit.ci_logs import WORKFLOW, failed_job

WHOLE = """\
# The manual has diagrams
- name: System packages
  if: runner.os == 'Linux'  # only there
  env:
    DEBIAN_FRONTEND: noninteractive
  shell: bash
  working-directory: docs
  run: |
    sudo apt-get install -y \\
      graphviz fonts-noto

    # that is all
"""
FILES = {
    "requirements.txt": "flask\n",
    "dev/all.txt": "-r test.txt\n",
    "dev/test.txt": "pytest\n",
    "pyproject.toml": "[project.optional-dependencies]\ntypes = ['mypy']\n",
    "package.json": '{"devDependencies": {"typescript": "5", "left-pad": "1"}}',
    "tools.sh": "cargo install mdbook\n",
    "Makefile": "deps:\n\t@go install a.example/mockgen@v1\nlint:\n\tmockgen\n",
    ".github/actions/env/action.yml": "runs:\n  steps:\n    - uses: azure/setup-helm@v4\n",
    "app.py": "import yaml\n",
}
NO_YAML = "app.py:1: in <module>\n    import yaml\nE   ModuleNotFoundError: No module named 'yaml'"


def job(steps="", key="test", work="- run: ./prepare\n- run: make check\n"):
    steps = indent(f"- uses: actions/checkout@v4\n{steps}{work}", " " * 6)
    return f"  {key}:\n    runs-on: ubuntu-latest\n    steps:\n{steps}"


def workflow(*arguments, **options):
    return "on: push\njobs:\n" + job(*arguments, **options)


def restore(today, *earlier, missing="dot", lists=()):
    """The new text; None if no step is restored."""
    record = failed_job("make check", missing if " " in missing else f"sh: 1: {missing}: not found")
    history = (*lists, *(OldFile("c" * 40, WORKFLOW, text) for text in earlier))
    checkout = Checkout(FILES | {WORKFLOW: today}, history=history)
    assert WORKFLOW in choose_history(record, checkout)
    fix = find_fix(record, checkout)
    return fix.changes[0].content.decode() if fix and fix.title.startswith("Restore") else None


@pytest.mark.long
@pytest.mark.parametrize(
    ("missing", "steps"),
    [
        ("dot", WHOLE),
        ("dot", "- {uses: ts-graphviz/setup-graphviz@v2}\n"),
        ("dot", "-\n  run: apt-get install graphviz\n"),
        ("dot", WHOLE + "- if: runner.os == 'macOS'\n  run: brew install graphviz\n"),
        ("npm", "- uses: actions/setup-node@v4\n  with:\n    node-version: 22\n"),
        ("just", "- uses: taiki-e/install-action@just\n"),
        (
            "error: no such command: `nextest`",
            "- uses: a/install-action@v2\n  with: {tool: cargo-nextest}\n",
        ),
        ("uv", "- run: curl -LsSf https://a.example/uv/install.sh | sh\n"),
        (
            "poetry",
            "- run: curl -sSL https://install.python-poetry.org | python3 -\n- run: poetry install\n",
        ),
        ("frob", "- name: Install the frob compiler\n  run: cp vendor/f /usr/bin\n"),
        ("pytest", "- run: python -m pip install -r dev/all.txt\n"),
        ("mypy", "- uses: actions/setup-python@v6\n- run: pip install -e '.[types]'\n"),
        ("tsc", "- uses: pnpm/action-setup@v4\n- run: pnpm install --frozen-lockfile\n"),
        (
            "tsc",
            "- id: c\n  uses: actions/cache@v4\n- if: steps.c.outputs.cache-hit != 'true'\n  run: npm ci\n",
        ),
        ("Error: Cannot find module 'left-pad'", "- run: yarn\n"),
        (
            "a.c:1:10: fatal error: sodium.h: No such file or directory",
            "- run: apt install libsodium-dev\n",
        ),
        ("mdbook", "- run: bash tools.sh\n"),
        ("mockgen", "- run: make deps\n"),
        ("helm", "- uses: ./.github/actions/env\n"),
        (NO_YAML, "- run: pip install PyYAML==6.0 rich\n"),
    ],
)
def test_step_returns_whole_to_its_place(missing, steps):
    assert restore(workflow(), workflow(steps + "- run: ./unrelated\n"), missing=missing) == workflow(
        steps
    )


@pytest.mark.long
@pytest.mark.parametrize(
    ("missing", "steps"),
    [
        ("dot", "- run: apt-get install jq  # not graphviz\n"),
        ("dot", "- run: pip install rich && dot -V\n"),
        ("dot", "- run: echo install graphviz\n"),
        ("dot", "- if: runner.os != 'Linux'\n  run: brew install graphviz\n"),
        ("pytest", "- run: pip install -r requirements.txt\n"),
        ("pytest", "- run: pip install pytest -r deleted.txt\n"),
        ("mypy", "- run: pip install --upgrade pip\n"),
        ("tsc", "- run: npm install -g pnpm\n"),
        ("tsc", "- run: npm run ci\n"),
        ("dot", "- run: pip install graphviz\n"),
        (NO_YAML, "- run: npm install yaml\n"),
        ("mockgen", "- run: make lint\n"),
        ("poetry", "- name: Install poetry packages\n  run: poetry install\n"),
        ("pnpm", "- uses: actions/setup-node@v4\n  with: {cache: pnpm}\n"),
    ],
)
def test_step_that_would_not_help_stays_out(missing, steps):
    assert restore(workflow(), workflow(steps), missing=missing) is None


def test_newest_form_is_found_behind_other_commits_and_a_new_name_of_the_job():
    earlier = [workflow(), "jobs: [", workflow(key="unit"), workflow(WHOLE, "unit").replace("v4", "v3")]
    assert restore(workflow(), *earlier, workflow(WHOLE.replace("noto", "old"), "unit")) == workflow(
        WHOLE
    )


@pytest.mark.long
def test_step_of_another_job_or_after_the_failure_stays_out():
    assert restore(workflow(), workflow() + job(WHOLE, "docs")) is None
    assert restore(workflow() + job(key="docs"), workflow(WHOLE, "docs")) is None
    assert restore(workflow(), workflow(WHOLE, "docs", "- run: make html\n")) is None
    assert restore(workflow(), workflow(work="- run: make check\n" + WHOLE)) is None


@pytest.mark.parametrize(
    "today",
    [WHOLE.replace("graphviz", ""), "- run: apt install fonts-noto\n", "- uses: a/setup-graphviz@v2\n"],
)
def test_edited_or_replaced_step_gets_no_twin(today):
    assert restore(workflow(today), workflow(WHOLE)) is None


def test_similar_step_does_not_pass_for_the_removed_one():
    one, other = (f"- name: Install\n  run: apt install {each}\n" for each in ("graphviz", "jq"))
    assert restore(workflow(other), workflow(one + other)) == workflow(one + other)


def test_package_that_a_list_has_lost_returns_to_that_list():
    lists = [OldFile("d" * 40, "requirements.txt", "flask\nPyYAML\n")]
    assert (
        restore(workflow(), workflow("- run: pip install PyYAML\n"), missing=NO_YAML, lists=lists)
        is None
    )


def test_step_stays_out_if_it_has_lost_its_matrix_value():
    old = workflow("- run: apt-get install graphviz ${{ matrix.more }}\n")
    assert restore(workflow(), old) == old  # it never had one
    assert restore(workflow(), old + "    strategy: {matrix: {more: [jq]}}\n") is None


def test_namesake_of_another_package_manager_does_not_replace_the_step():
    binding = "- run: pip install graphviz\n"
    old = workflow("- run: apt-get install graphviz\n" + binding)
    assert restore(workflow(binding), old) == old


def test_comment_that_stayed_is_not_repeated():
    assert restore(workflow("# The manual has diagrams\n"), workflow(WHOLE)) == workflow(WHOLE)


def test_step_takes_the_indentation_and_the_line_ends_of_today():
    def widen(steps):
        steps = indent(f"{steps}-   run: make check\n", " " * 8)
        return f"jobs:\n    test:\n        steps:\n{steps}".replace("\n", "\r\n")

    narrow = "# Why\n- env:\n    A: b\n  run: |\n    apt install \\\n      graphviz\n"
    wide = "# Why\n-   env:\n        A: b\n    run: |\n        apt install \\\n          graphviz\n"
    work = "- run: make check\n"
    assert restore(widen(""), workflow(narrow)) == widen(wide)
    assert restore(workflow(work=work), widen(wide)) == workflow(narrow, work=work)


def test_other_failures_cost_no_requests_for_the_history():
    assert choose_history(failed_job("make", "error: dead link"), Checkout({WORKFLOW: workflow()})) == []

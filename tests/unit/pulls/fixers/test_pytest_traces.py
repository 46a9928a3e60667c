"""The fixers get all frames of the stack traces that the real pytest prints in a CI job."""

import pytest
from msgspec.structs import replace

from aggregator.ci.logs.facts import read_facts
from aggregator.pulls.failed_job import find_program_errors
from aggregator.pulls.fix import Checkout, NoFix
from aggregator.pulls.fixers import search_fix
from tests.forked_pytest import run_pytest
from tests.unit.ci_logs import WORKFLOW, analyze, record_of, step

__all__ = ["run_pytest"]

STEPS = "      - uses: actions/setup-python@v6\n      - run: pytest\n"
PROJECT = {
    WORKFLOW: f"on: push\njobs:\n  test:\n    runs-on: ubuntu-latest\n    steps:\n{STEPS}",
    "requirements.txt": "flask\n",
    "test_menu.py": "import menu\ndef test_read():\n    menu.read()\n",
}
# The frames of these libraries are longer than the excerpt of a log.
LIBRARIES = {
    **{f"part{number}.py": f"import part{number + 1}\n" for number in range(30)},
    "part30.py": "from werkzeug.urls import url_quote\n",
    "werkzeug/__init__.py": "",
    "werkzeug/urls.py": "",
}
IN_FUNCTION = "def read():\n    import seaborn\n"
HANDLER = "def read():\n    try:\n        {}\n    except Exception as error:\n        {}\n"
CASES = {
    "function": ({"menu.py": IN_FUNCTION}, "python-package"),
    "collection": ({"menu.py": "import part0\n"}, "version-limit"),
    "conftest": ({"menu.py": "import part0\n", "conftest.py": "import menu\n"}, "version-limit"),
    "library": ({"menu.py": "def read():\n    import part0\n"}, "version-limit"),
    "handler": ({"menu.py": HANDLER.format("1 / 0", "import seaborn")}, "python-package"),
    "cause": (
        {
            "menu.py": HANDLER.format("import plot", "raise OSError from error"),
            "plot.py": "import seaborn",
        },
        "python-package",
    ),
    "only-test": ({"test_menu.py": "def test_it():\n    import seaborn\n"}, "workflow-install"),
    "test-first": (
        {"menu.py": IN_FUNCTION, "test_a.py": "def test_it():\n    import seaborn\n"},
        "python-package",
    ),
}
REPORT = """\
__________________________________ test_read ___________________________________

    def test_read():
>       menu.read()

test_menu.py:3:
_ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _

    def read():
>       import seaborn
E       ModuleNotFoundError: No module named 'seaborn'

menu.py:2: ModuleNotFoundError
"""


def write_project(folder, files):
    for name, texts in (("shop", files), ("site-packages", LIBRARIES)):
        for path, text in texts.items():
            (folder / name / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / name / path).write_text(text)


@pytest.mark.long
@pytest.mark.parametrize(
    ("case", "form"), [*((case, "auto") for case in CASES), ("library", "short"), ("cause", "short")]
)
def test_fixer_finds_the_file_that_needs_the_package(run_pytest, tmp_path, case, form):
    files, fixer = CASES[case]
    write_project(tmp_path, PROJECT | files)
    ran = run_pytest(tmp_path / "shop", f"--tb={form}", "-o", f"pythonpath={tmp_path}/site-packages")
    record = record_of("pytest", ran.stdout + ran.stderr)
    assert search_fix(record, Checkout(PROJECT | files)).fixer == fixer


def test_frames_come_from_the_excerpt_if_an_older_node_made_the_record():
    new = record_of("pytest", REPORT + "--- Captured stdout call ---\nother.py:7: in log\n")
    old = replace(new, context={"ci": new.context["ci"] | {"stack_traces": []}})
    for record in (new, old):
        error = next(find_program_errors(record, read_facts(record)))
        frames = [(each.file, each.line, each.function) for each in error.exceptions[0].frames]
        assert frames == [("test_menu.py", 3, "test_read"), ("menu.py", 2, "read")]


def test_each_failed_test_has_its_own_stack_trace_and_an_assertion_has_none():
    other = REPORT.replace("test_read", "test_sum").replace("ModuleNotFoundError", "AssertionError")
    summary = "=== short test summary info ===\nFAILED a.py::test_sum\nFAILED a.py::test_read\n"
    tests = analyze(step("pytest", other + REPORT + summary)).failed_tests
    assert [len(each.stack_traces) for each in tests] == [0, 1]


def test_workflow_does_not_install_a_package_that_the_lists_of_the_program_lack():
    record, files = record_of("pytest", REPORT), {WORKFLOW: PROJECT[WORKFLOW], "menu.py": IN_FUNCTION}
    with pytest.raises(NoFix, match="only in CI would hide the error"):
        search_fix(record, Checkout(files | {"Pipfile": '[packages]\nflask = "*"\n'}))
    for lists in ({}, {"requirements.txt": "seaborn\n"}):
        assert search_fix(record, Checkout(files | lists)).fixer == "workflow-install"


def test_caller_of_importlib_is_the_file_that_needs_the_package():
    report = (
        "__________ test_read __________\n"
        "shop/menu.py:2: in read\n    import_module('seaborn')\n"
        "/usr/lib/python3.11/importlib/__init__.py:126: in import_module\n    return _gcd_import(name)\n"
        "E   ModuleNotFoundError: No module named 'seaborn'\n"
    )
    record, files = record_of("pytest", report), PROJECT | {"shop/__init__.py": ""}
    fix = search_fix(record, Checkout(files | {"shop/menu.py": "import_module('seaborn')"}))
    assert [(each.path, "seaborn" in each.text) for each in fix.changes] == [("requirements.txt", True)]
    with pytest.raises(NoFix, match=r"`shop/menu\.py` needs `seaborn`"):
        search_fix(record, Checkout(files | {"shop/menu.py": "import_module(name)"}))

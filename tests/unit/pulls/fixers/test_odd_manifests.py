"""No manifest makes a fixer raise an exception."""

from itertools import product

import pytest

from aggregator.pulls.fix import Checkout
from aggregator.pulls.fixers import find_fix
from tests.unit.pulls.fixers import test_node_package as node
from tests.unit.pulls.fixers import test_python_package as python

VALUES = ("1", "true", '"dependencies"', "[]", "[1]", '[""]', '["dependencies"]', "[{}]", "{}")


@pytest.mark.long
def test_fixers_survive_values_of_the_wrong_type() -> None:
    keys = ("project", "project.dependencies", "tool", "tool.poetry", "tool.poetry.dependencies")
    for key, value, listed in product((*keys, f"{keys[-1]}.rich"), VALUES, ("", "rich")):
        files = {"pyproject.toml": f"{key} = {value}", "requirements.txt": listed}
        find_fix(python.crash(), Checkout(python.WORKER | files))
    texts = ("%s", '{"dependencies": %s}', '{"dependencies": {"ws": %s}}')
    for text, value in product(texts, (*VALUES, "null")):
        find_fix(node.not_required(), Checkout(node.WORKER | {"package.json": text % value}))


@pytest.mark.long
def test_fixers_survive_a_damaged_line_in_any_file() -> None:
    for record, files, *_ in (*python.REPAIRED.values(), *node.REPAIRED.values()):
        for path, text in files.items():
            for line in filter(None, text.splitlines()):
                for damaged in ("", f"{line} \\", f"\ufeff{line}", f"{line}\n{line}", line[:-2], "\0"):
                    find_fix(record, Checkout(files | {path: text.replace(line, damaged)}))

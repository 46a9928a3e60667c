"""An import does not compile a lazy expression, so a mistake in one would otherwise appear only at its first use."""

import subprocess
import sys

import pytest

from tests.fleet.harness import PATIENCE, ROOT, environment_in
from tests.test_imports import FILES

# The garbage collector also knows the expressions that only a closure holds.
COMPILE_ALL = """
import gc, importlib, sys, types
for module in sys.argv[1:]:
    importlib.import_module(module)
for each in gc.get_objects():
    if isinstance(each, types.FunctionType) and each.__qualname__.startswith("lazy_pattern."):
        if each.__name__ != "__annotate__":
            print(ascii(each().pattern))
"""


@pytest.mark.long
def test_every_lazy_expression_compiles_without_a_warning(tmp_path):
    uses = {module: path.read_text().count("lazy_pattern(") for module, path in FILES.items()}
    modules = [module for module, count in uses.items() if count]
    command = [sys.executable, "-W", "error", "-c", COMPILE_ALL, *modules]
    compiled = subprocess.check_output(command, cwd=ROOT, env=environment_in(tmp_path), timeout=PATIENCE)
    assert len(compiled.splitlines()) >= sum(uses.values())

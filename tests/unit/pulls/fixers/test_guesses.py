"""A fixer mentions a guessed version only if its diff contains that version."""

import json

import pytest

from aggregator.pulls.fix import Checkout
from aggregator.pulls.fixers import find_fix
from aggregator.records.record import ErrorRecord
from tests.unit.pulls.fixers.test_python_package import IMPORTS, crash


@pytest.mark.parametrize(
    ("other", "others_failed", "origin"),
    [
        ("six==1.16.0", False, "Version 6.0.3 is a guess"),
        ("six>=6.0.3", False, "The version is a guess"),
        ("six", False, "The new entry has no version"),
        ("six", True, "Version 6.0.3 is a guess"),
    ],
)
def test_python_fixer_describes_the_entry_that_it_wrote(other, others_failed, origin):
    fix = find_fix(crash(), Checkout({"worker/main.py": IMPORTS, "requirements.txt": f"{other}\n"}))
    assert ("guess" in fix.origin) == (other != "six")
    assert fix.resolver.remake("6.0.3", others_failed).origin.startswith(origin)


@pytest.mark.parametrize(("other", "origin"), [("^1.2.3", "Version 4.17.21"), ("^1", "The version")])
def test_node_fixer_describes_the_entry_that_it_wrote(other, origin):
    record = ErrorRecord(
        type="Error", message="Cannot find module 'lodash'\nRequire stack:\n- /srv/web.js"
    )
    manifest = json.dumps({"dependencies": {"ms": other}}, indent=2)
    fix = find_fix(
        record, Checkout({"web.js": "const _ = require('lodash')\n", "package.json": manifest})
    )
    assert fix.resolver.remake("4.17.21", False).origin.startswith(f"{origin} is a guess")

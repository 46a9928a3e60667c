"""Small projects for the tests of fixers: let one crash, and check a fix of it in the real sandbox."""

import os
import subprocess
import sys
import tempfile
from contextlib import nullcontext
from pathlib import Path

import msgspec

from aggregator.base.commands import Command
from aggregator.base.steps import finish
from aggregator.pulls.fix import Checked, Fix
from aggregator.records.record import ErrorRecord, decode
from aggregator.records.sample import redact_in_steps
from node import sandbox
from node.config.schema import Pulls
from node.pulls.agent.access import plan_access
from tests.integration.fake_node import FakeNode
from tests.integration.programs import PATIENT, ROOT, environment
from tests.integration.pulls.test_sandbox import TOP, entry, pack
from tests.packages.registry import serve_registry
from tests.unit.pulls.fixers.test_python_package import Files

EXEC = (sys.executable, "-m", "aggregator", "exec", "--")
# Slow tests download packages, and this machine may need these variables to reach PyPI and npm.
INDEX = {
    name: os.environ[name]
    for name in (
        "PIP_INDEX_URL",
        "PIP_CERT",
        "UV_DEFAULT_INDEX",
        "npm_config_registry",
        "NODE_EXTRA_CA_CERTS",
    )
    if name in os.environ
}
# A check imports few of the modules that it installs, and compiling all takes seconds.
INDEX["PIP_COMPILE"] = "0"


def record_crash(files: Files, *command: str) -> ErrorRecord:
    """Run `command` in a project. Returns the reported error, as a node keeps it."""
    with tempfile.TemporaryDirectory() as name, FakeNode(Path(name, "ingest.sock")) as node:
        project = Path(name, "shop")
        for path, text in files.items():
            (project / path).parent.mkdir(parents=True, exist_ok=True)
            (project / path).write_text(text)
        variables = environment(Path(name), PYTHONPATH=f"{PATIENT}:{ROOT}", TMPDIR=name, **INDEX)
        assert subprocess.run(command, cwd=project, env=variables, check=False).returncode
        record = decode(msgspec.msgpack.encode(node.wait_records(1)[0]))
    return finish(redact_in_steps(record, {}))


async def check_fix(
    fix: Fix, files: Files, *extra: Command, models=(), served=None, online=False, **variables: str
) -> Checked:
    """The variables are listed in `pulls.environment`. `models` are those of the built-in agent.

    Packages come from a registry on loopback, which also has the files in `served`. Only a slow test may be `online`.
    """
    registry = nullcontext(INDEX) if online else serve_registry(served)
    with registry as index, tempfile.TemporaryDirectory() as folder:
        variables = index | variables
        config = Pulls(environment=tuple(variables), engine=() if models else ("engine",))
        variables, network = plan_access(config, variables, models)
        entries = (entry(f"{TOP}/{path}", text.encode()) for path, text in files.items())
        return await sandbox.check(fix, pack(Path(folder), *entries), variables, extra, network)


def changed_files(checked: Checked) -> Files:
    """The new texts of a fix that must have passed its check."""
    assert checked.failed_before, checked.output
    assert checked.passed_after, checked.output
    return {change.path: change.content.decode() for change in checked.changes}

"""Runs structlog's own tests without the library and with it: `python -m tests.compatibility.structlog_suite`.

Each test must have the same result both times. The tests come from the source distribution that the lock file names.
"""

import os
import re
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from xml.etree import ElementTree

from tests.compatibility.__main__ import PACKAGES, ROOT
from tests.integration.fake_node import FakeNode

LOCK = Path(__file__).parent / "requirements" / "frameworks.lock"
PYTHON = PACKAGES / "bin" / "python"
RUNNER = """
import sys, aggregator, pytest
aggregator.install("structlog")
sys.exit(pytest.main(sys.argv[1:]))
"""


def fetch_source(folder):
    requirement = folder / "requirement.txt"
    requirement.write_text(re.search(r"(?m)^structlog==.*\n(?: .*\n)+", LOCK.read_text())[0])
    options = ["--quiet", "--no-deps", "--no-binary=structlog", "--require-hashes", "--dest", folder]
    subprocess.run([PYTHON, "-m", "pip", "download", *options, "-r", requirement], check=True)
    (archive,) = folder.glob("structlog-*.tar.gz")
    with tarfile.open(archive) as files:
        files.extractall(folder)
    return folder / archive.name.removesuffix(".tar.gz")


def run_tests(source, **variables):
    """Return the result of each test, such as `passed` or `failure`."""
    report = source / "report.xml"
    report.unlink(missing_ok=True)
    variables |= {"PATH": os.environ["PATH"], "HOME": str(source), "PYTHONPATH": str(ROOT)}
    command = [PYTHON, "-c", RUNNER, f"--junit-xml={report}"]
    subprocess.run(command, cwd=source, env=variables, stdout=subprocess.DEVNULL)
    return {
        f"{case.get('classname')}.{case.get('name')}": next((each.tag for each in case), "passed")
        for case in ElementTree.parse(report).iter("testcase")
    }


def main():
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        source = fetch_source(folder)
        alone = run_tests(source, AGGREGATOR_DISABLED="1")
        with FakeNode(folder / "ingest.sock") as node:
            watched = run_tests(
                source, AGGREGATOR_SOCKET=f"{folder}/ingest.sock", AGGREGATOR_SPOOL=f"{folder}/spool"
            )
    passed = sum(result == "passed" for result in alone.values())
    assert passed, "no test of structlog passes, even without the library"
    assert node.records, "the library has reported none of the errors that the tests log"
    changed = sorted(test for test in alone | watched if alone.get(test) != watched.get(test))
    for test in changed:
        print(f"{test}: {alone.get(test)} without the library, {watched.get(test)} with it")
    print(
        f"structlog: {passed} of {len(alone)} tests pass, and the library changes {len(changed)} results"
    )
    sys.exit(bool(changed))


if __name__ == "__main__":
    main()

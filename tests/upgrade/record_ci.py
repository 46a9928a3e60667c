"""Lets a release file the runs of `ci_stories`: `python -m tests.upgrade.record_ci CHECKOUT`.

The product, the `Desk` and the virtual GitHub come from that checkout. Only the stories and their runs come from here.
"""

import subprocess
import sys
from pathlib import Path

from tests.upgrade.machine import FIXTURES

PROGRAM = """
import runpy, sys, msgspec, tests
tests.__path__.append(sys.argv[1])
stories = runpy.run_path(sys.argv[1] + "/upgrade/ci_stories.py")
for name, story in stories["STORIES"].items():
    print(msgspec.json.encode([name, stories["record"](story)]).decode())
"""


def main(checkout: Path) -> None:
    release = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=checkout, text=True)[:7]
    command = [checkout / ".venv/bin/python", "-B", "-c", PROGRAM, Path(__file__).parents[1]]
    (FIXTURES / f"{release}-ci.jsonl").write_bytes(subprocess.check_output(command, cwd=checkout))


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())

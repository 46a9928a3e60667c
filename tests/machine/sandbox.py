"""Run by inside.sh as the node's user: the sandbox of systemd checks a fix, and shows a program there no secret."""

import sys
import tarfile
import tempfile
from pathlib import Path

import trio

from aggregator.pulls.fix import Change, Fix, script
from aggregator.pulls.fixers.engine import engine_fix
from aggregator.records.record import ErrorRecord
from node.sandbox import LIMITS, Network, SandboxError, check, why_not

SECRET = (
    "/var/lib/error-aggregator",
    "/run/error-aggregator",
    "/run/credentials",
    "/etc/credstore",
    "/root",
    "/home",
)
HIDDEN = "\n".join(f"if ls {path}/* 2>/dev/null; then exit 1; fi" for path in SECRET)
ENDLESS = "setsid sleep 1000000 & setsid sleep 1000000 & sleep 1000000"


async def run(command: str, seconds: float = LIMITS.seconds) -> str:
    """Why the command did not pass, or an empty text."""
    with tempfile.TemporaryDirectory() as folder:
        archive = Path(folder, "empty")
        tarfile.open(archive, "w:gz").close()
        commands = (("test", "-e", "fixed"), ("sh", "-c", command))
        fix = Fix(fixer="test", title="", reason="", changes=(Change("fixed", b""),), check=commands)
        try:
            checked = await check(fix, archive, {}, (), Network(), LIMITS._replace(seconds=seconds))
        except SandboxError as error:
            return str(error)
        return "" if checked.passed_after else f"failed: {checked.output}"


async def run_engine() -> str:
    """Why the sandbox did not see a new test go from red to green, or an empty text."""
    test = "import unittest\nclass T(unittest.TestCase):\n    def test_it(self): import rates"
    engine = script("", f"echo '{test}' >test_rates.py", "echo 'RATE = 1' >rates.py")
    fix = engine_fix(engine, ("python", "-m", "unittest"), ErrorRecord(message="no rates"))
    with tempfile.NamedTemporaryFile() as archive:
        tarfile.open(archive.name, "w:gz").close()
        checked = await check(fix, Path(archive.name), {}, (), Network())
    return "" if checked.comparison and checked.comparison.repaired else f"failed: {checked}"


async def main() -> str:
    return (
        await why_not()
        or await run(HIDDEN)
        or await run_engine()
        or ("took longer" not in await run(ENDLESS, 3) and "no limit")
        or ""
    )


if __name__ == "__main__":
    sys.exit(trio.run(main) or None)

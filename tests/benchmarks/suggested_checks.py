"""Does the suggested check run the tests of real packages? `python -m tests.benchmarks.suggested_checks`

Each source archive becomes a repository with its version as a tag. The real sandbox then runs the check on the
unchanged files, as before an agent starts. pip runs each package's build code when it downloads.
"""

import argparse
import subprocess
import sys
import tarfile
import tempfile
import time
from pathlib import Path

import trio
from msgspec.structs import replace

from aggregator.pulls.checks.judge import why_wrong
from aggregator.pulls.fixers import search_fix
from aggregator.pulls.fixers.engine import Evidence
from aggregator.records.record import ErrorRecord
from node import sandbox
from node.config.schema import Pulls
from node.pulls.cli.try_fix import open_folder
from node.pulls.tasks.fixing import Fixing, Workshop
from tests.integration.projects import INDEX

# Each package was chosen before its first run. No rule was changed for idna, or for those of the second list.
TUNED = (
    "cachetools==5.5.2", "django-environ==0.12.0", "humanize==4.12.3", "idna==3.10",
    "itsdangerous==2.2.0", "markupsafe==3.0.2", "pluggy==1.6.0", "tomlkit==0.13.2",
)  # fmt: skip
FRESH = ("findpython==0.6.3", "platformdirs==4.3.8", "python-dotenv==1.1.0", "tenacity==9.1.2")


def make_repository(package: str, downloads: Path, room: Path) -> Path:
    name, _, version = package.partition("==")
    if not any(downloads.glob("*.tar.gz")):
        pip = [f"{sys.base_prefix}/bin/python3", "-m", "pip", "download", "--quiet", "--no-deps"]
        subprocess.run([*pip, "--no-binary", name, "--dest", downloads, package], check=True)
    with tarfile.open(next(downloads.glob("*.tar.gz"))) as tar:
        tar.extractall(room / "source", filter="data")
    (folder,) = (room / "source").iterdir()
    (folder / "PKG-INFO").unlink()  # a clone has none, and it would give the version away
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com"]
    for words in ("init", "add .", "commit -m Release", f"tag v{version}"):
        subprocess.run([*git, *words.split()], cwd=folder, check=True, capture_output=True)
    return folder


async def measure(folder: Path, archive: Path, verbose: bool) -> tuple[bool, str]:
    """Whether tests ran, and the verdict."""
    workshop = Workshop(sandbox.read_checkout, search_fix, sandbox.check, sandbox.SandboxError)
    config = Pulls(engine=("true",), environment=tuple(INDEX))
    fixing = Fixing(workshop, config, INDEX, "acme/package", archive)
    record = ErrorRecord(type="ValueError", message="an example")
    fix, why = fixing.plan_agent(Evidence(record), await open_folder(fixing, folder, record))
    if fix is None:
        return False, why
    try:
        checked = await fixing.check(replace(fix, edit=()))
    except sandbox.SandboxError as error:
        return False, str(error)
    if verbose:
        print(*(checked.check or fix.check), (checked.output_before or checked.output)[-1000:], sep="\n")
    if checked.cannot_run:
        return False, why_wrong(checked)
    which = "the first suggestion" if checked.check in ((), fix.check) else "a later suggestion"
    return bool(checked.tests_run), f"{which} ran {checked.tests_run} tests"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("packages", nargs="*", metavar="NAME==VERSION")
    parser.add_argument("--fresh", action="store_true", help="the four packages without tuning")
    parser.add_argument("--downloads", type=Path, help="a folder that keeps the archives")
    parser.add_argument("--verbose", action="store_true", help="print each check and its last output")
    options = parser.parse_args()
    packages, good = options.packages or (FRESH if options.fresh else TUNED), 0
    for package in packages:
        with tempfile.TemporaryDirectory() as name:
            room, started = Path(name), time.monotonic()
            folder = make_repository(package, (options.downloads or room) / package, room)
            has_run, verdict = trio.run(measure, folder, room / "archive", options.verbose)
        good += has_run
        print(f"{package} ({time.monotonic() - started:.0f} s): {verdict}", flush=True)
    print(f"The suggested check ran tests in {good} of {len(packages)} packages.")


if __name__ == "__main__":
    main()

"""A real `sentry-sdk` checks in at a real node: `python -m tests.compatibility.check_ins`."""

import json
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from tests.docs.world import World

PROGRAM = """
import sentry_sdk
from sentry_sdk.crons import capture_checkin, monitor

sentry_sdk.init()
nightly = {"schedule": {"type": "crontab", "value": "0 3 * * *"}, "timezone": "Asia/Tokyo", "checkin_margin": 5}
often = {"schedule": {"type": "interval", "value": 2, "unit": "hour"}}

with monitor("backup", nightly):
    pass
run = capture_checkin("import", status="in_progress", monitor_config=often)
capture_checkin("import", run, "error", 1.5)
with monitor("invoices", often):
    raise LookupError("no tax rate")
"""
JOBS = {
    "backup": ("ok", "0 3 * * * (Asia/Tokyo)"),
    "import": ("failed", "every 2 hour"),
    "invoices": ("failed", "every 2 hour"),
}
ERRORS = {"import failed": 1, "LookupError": 1}


def main() -> None:
    with tempfile.TemporaryDirectory() as folder, ExitStack() as reserved:
        world = World(Path(folder), reserved)
        with world.node():
            dsn = world.run("aggregator enable --sentry").splitlines()[-1].removeprefix("SENTRY_DSN=")
            subprocess.run(
                [sys.executable, "-c", PROGRAM],
                env={"SENTRY_DSN": dsn},
                timeout=120,
                capture_output=True,
            )
        with world.node():  # the stop has counted the runs that waited for an exception
            jobs = json.loads(world.run("aggregator jobs --json"))["jobs"]
            errors = json.loads(world.run("aggregator errors --json"))
    found = (
        {job["name"]: (job["result"], job["schedule"]) for job in jobs},
        {error["title"].partition(":")[0]: error["count"] for error in errors},
    )
    print(f"check-ins of sentry-sdk: {len(jobs)} jobs and {len(errors)} errors arrived")
    if found != (JOBS, ERRORS):
        sys.exit(f"  expected: {JOBS, ERRORS}\n  found:    {found}")


if __name__ == "__main__":
    main()

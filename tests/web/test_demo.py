"""The whole of `make web-demo`, from its start to Ctrl-C."""

import os
import re
import signal
import subprocess
import sys
import time
from itertools import takewhile
from pathlib import Path

import pytest

from aggregator.base.text import rfc3339
from node.api.schemas.errors import ErrorFilter
from tests.fleet.fleet import Patient
from tests.fleet.harness import PATIENCE, ROOT
from tests.web.programs import COMMITS


@pytest.mark.slow
def test_demo_lists_real_errors_first_and_leaves_nothing_after_ctrl_c():
    began = time.time()
    command = [sys.executable, "-m", "tests.web"]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    with subprocess.Popen(command, cwd=ROOT, start_new_session=True, **pipes) as demo:
        try:
            printed = "".join(takewhile(lambda line: "Ctrl-C" not in line, demo.stdout))
            assert "--config" in printed, printed
            directory = Path(re.search(r"--config (\S+)", printed)[1]).parent
            wanted = ErrorFilter(since="24h", sort="trend")
            rows = Patient(directory / "control.sock").search(wanted).rows
        finally:
            os.killpg(demo.pid, signal.SIGINT)
        assert demo.communicate(timeout=PATIENCE)[0].strip() == ""

    crash, hang = sorted((row for row in rows if row.severity == "critical"), key=lambda row: row.title)
    assert hang.title == "Hang: no progress in worker.reserve_stock"
    assert crash.title == "FatalError: Segmentation fault in worker.render_label"
    assert {row.first_release for row in (hang, crash, *rows[:3])} == set(COMMITS)
    assert all(row.first_seen < rfc3339(began) for row in (hang, crash, *rows[:5]))
    assert demo.returncode == 0
    assert not directory.parent.exists()
    with pytest.raises(ProcessLookupError):
        os.killpg(demo.pid, 0)

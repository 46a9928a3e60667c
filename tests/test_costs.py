"""The summary at the end of `make test-all`."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests import costs


def test_summary_has_the_ten_tests_with_the_most_cpu_time_and_the_total(tmp_path, monkeypatch, capsys):
    rows = [{"test": f"test_a.py::test_{cpu}", "seconds": 100 - cpu, "cpu": cpu} for cpu in range(1, 13)]
    rows += [{"test": f"test_b.py::test_table[{case}]", "seconds": 2, "cpu": 1} for case in range(20)]
    path = tmp_path / "costs.jsonl"
    path.write_text("".join(json.dumps(row) + "\n" for row in rows))
    monkeypatch.setattr(
        sys, "argv", ["costs", str(path), "--since", "cpu  100 200 300 9000 800 40 60 7 0 0"]
    )
    now = costs.machine_seconds(Path("/proc/stat").read_text())
    costs.main()
    printed = capsys.readouterr().out
    assert re.findall(r"::test_(\w+)", printed) == ["table", *map(str, range(12, 3, -1))]
    total = re.search(
        r"CPU time: ([\d,]+) seconds on this machine, and 98 seconds in 32 tests\n$", printed
    )
    assert int(total[1].replace(",", "")) >= int(now) - 7, (
        "the machine had been busy for 7 seconds before"
    )


@pytest.mark.long
def test_cpu_time_includes_a_child_while_it_runs_and_after_its_end():
    program = "import time\nwhile time.process_time() < 0.2: pass\nprint(flush=True)\ninput()"
    before = costs.cpu_seconds(os.getpid())
    with subprocess.Popen(
        [sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as child:
        child.stdout.readline()
        while_running = costs.cpu_seconds(os.getpid())
        child.communicate(b"\n")
    # The kernel counts in steps of 0.01 seconds.
    assert min(while_running, costs.cpu_seconds(os.getpid())) - before > 0.15

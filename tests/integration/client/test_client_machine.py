"""The facts about the machine in the records of a real program."""

import pytest

from tests.integration.client.reports import report

FORKING = """
import os
log.error("in the parent")
aggregator.flush(60)
if os.fork() == 0:
    os.environ["RANK"] = "1"
    log.error("in the child")
else:
    os.wait()
"""


@pytest.mark.long
def test_forked_worker_reports_its_own_rank(tmp_path):
    ranks = {
        each["message"]: each["machine_facts"]["rank"] for each in report(tmp_path, FORKING, RANK="0")
    }
    assert ranks == {"in the parent": "0", "in the child": "1"}

"""A program that has no free file descriptor still reports, and never loses a file to the library."""

import socket
import textwrap

import pytest

from tests.integration.client.reports import HEAD, count, report_unforked
from tests.integration.fake_node import read_spool
from tests.integration.programs import run

LEAK = """
import os, resource
resource.setrlimit(resource.RLIMIT_NOFILE, (64, 64))
def leak():
    try:
        while True: os.open(os.devnull, os.O_RDONLY)
    except OSError: pass
"""
FAILURES = """
for task in (weigh, lambda: 1 / 0):
    leak()
    try: task()
    except Exception: log.exception("no parcel")
    aggregator.flush(60)
leak()
raise EOFError
"""
EXPECTED = {"KeyError": 1, "ZeroDivisionError": 1, "EOFError": 1}


def list_spooled(folder):
    records = [each for path in (folder / "spool").glob("*.spool") for each in read_spool(path)[1]]
    return [{"count": 1} | each for each in records]


def test_errors_reach_the_node_with_their_source_lines(tmp_path):
    records = report_unforked(tmp_path, LEAK + FAILURES)
    assert count(records) == EXPECTED
    assert records[0]["exceptions"][0]["frames"][-1]["source"] == 'return dict()["grams"]'


@pytest.mark.long
def test_errors_reach_the_spool_although_a_killed_node_has_left_its_socket(tmp_path):
    with socket.socket(socket.AF_UNIX) as stale:
        stale.bind(str(tmp_path / "ingest.sock"))
    run(tmp_path, HEAD.format("") + LEAK + FAILURES, patient=False)
    records = list_spooled(tmp_path)
    assert count(records) == EXPECTED
    assert all(frame["source"] for each in records for frame in each["exceptions"][0]["frames"])


@pytest.mark.long
def test_errors_arrive_although_the_program_takes_every_descriptor_that_becomes_free(tmp_path):
    records = report_unforked(tmp_path, LEAK + textwrap.dedent("""
        close = os.close
        os.close = lambda fd: (close(fd), leak())
    """) + FAILURES)  # fmt: skip
    assert count(records) == EXPECTED


@pytest.mark.long
def test_parent_and_forked_child_each_have_their_own_spares(tmp_path):
    records = report_unforked(tmp_path, LEAK + "leak()\nif os.fork(): os.wait()\n" + FAILURES)
    assert count(records) == dict.fromkeys(EXPECTED, 2)


@pytest.mark.long
def test_installed_package_of_the_program_is_recognised_without_a_free_descriptor(tmp_path):
    metadata = tmp_path / "site-packages/depot-1.dist-info"
    metadata.mkdir(parents=True)
    (metadata / "direct_url.json").write_text('{"dir_info": {}}')
    (metadata / "INSTALLER").write_text("pip")
    (metadata / "RECORD").write_text("depot.py,,")
    (metadata.parent / "depot.py").write_text("def store(): 1 / 0")
    code = f"sys.path.append({str(metadata.parent)!r})\nimport depot\nleak()\ndepot.store()"
    (record,) = report_unforked(tmp_path, LEAK + code)
    assert record["exceptions"][0]["frames"][-1]["in_app"]


@pytest.mark.long
def test_daemon_that_closes_the_spool_keeps_its_files_and_its_errors(tmp_path):
    ran = run(tmp_path, HEAD.format("") + textwrap.dedent(f"""
        import os
        aggregator.report("before")
        aggregator.flush(60)
        os.closerange(3, 64)
        files = [open(f"{tmp_path}/file{{number}}", "w") for number in range(20)]
        aggregator.report("after")
        aggregator.client.api.uninstall()
        print({{os.fstat(file.fileno()).st_size for file in files}})
    """))  # fmt: skip
    assert ran.stdout == "{0}\n", ran.stderr
    assert count(list_spooled(tmp_path)) == {"before": 1, "after": 1}

"""What the library sends so that a node can keep and find single occurrences."""

import pytest

from aggregator.client.settings import Settings
from tests.integration.fake_node import FakeNode, read_spool
from tests.integration.forked_programs import run

# The sender thread starts only at the end, as if the program were too fast for it.
BURST = """
import aggregator, aggregator.client.worker as worker
aggregator.install()
start, worker.Worker._ensure_running = worker.Worker._ensure_running, lambda _: False
for _ in range(150):
    aggregator.report("no flour")
for _ in range(150):
    aggregator.report("no salt")
for status in (404, 503):
    aggregator.report(f"HTTP {status}")
worker.Worker._ensure_running = start
"""


@pytest.mark.long
def test_first_repeats_go_singly_and_never_cause_different_errors_to_be_folded(tmp_path):
    with FakeNode(tmp_path / "ingest.sock") as node:
        run(tmp_path, BURST)
    messages = [each["message"] for each in node.records]
    assert messages == ["no flour"] * 150 + ["no salt"] * 150 + ["HTTP 404", "HTTP 503"]
    assert sum(each["count"] for each in node.records) == 302


@pytest.mark.long
def test_repeats_are_folded_while_no_node_is_there(tmp_path):
    run(tmp_path, BURST)
    (spool,) = (tmp_path / "spool").glob("*.spool")
    assert [each["count"] for each in read_spool(spool)[1]] == [150, 150, 1, 1]


@pytest.mark.parametrize(
    "typed",
    [
        "gpu=RTX 4090,zone=eu",
        '"gpu = RTX 4090; zone = eu;"\r',
        "gpu='RTX 4090' zone=eu",
        '{"gpu": "RTX 4090", "zone": "eu"}',
    ],
)
def test_tags_are_read_as_people_type_them(typed):
    assert Settings({"AGGREGATOR_TAGS": typed}).tags == {"gpu": "RTX 4090", "zone": "eu"}


@pytest.mark.long
def test_installed_program_sends_its_tags_its_sentence_and_its_innermost_variables(tmp_path):
    (tmp_path / "site-packages").mkdir()
    (tmp_path / "site-packages/mill.py").write_text(
        "def grind(sacks):\n    1 / sacks\n    grind(sacks - 1)"
    )
    code = f"""
        import logging, sys, aggregator
        sys.path.append("{tmp_path}/site-packages")
        import mill
        aggregator.install(with_variables=True, tags=dict(zone="us"))
        try: mill.grind(4)
        except Exception: logging.exception("order %d failed at /pay?card=4711", 512)
    """
    with FakeNode(tmp_path / "ingest.sock") as node:
        run(tmp_path, code, AGGREGATOR_TAGS="gpu=A10,zone=eu")
    (record,) = node.records
    variables = [each.get("variables", {}).get("sacks") for each in record["exceptions"][0]["frames"]]
    assert variables == [None, None, None, "2", "1", "0"]
    assert record["context"]["tags"] == {"gpu": "A10", "zone": "us"}
    assert record["context"]["logged"].startswith("order 512 failed")
    assert "4711" not in record["context"]["logged"]


@pytest.mark.long
@pytest.mark.parametrize(("release", "lines"), [("1.0", 0), ("1.1", 3)])
def test_second_install_trusts_a_changed_file_only_with_a_new_release(tmp_path, release, lines):
    for name in ("mill", "oven"):
        (tmp_path / f"{name}.py").write_text("def work():\n    sacks = 0\n    return 1 / sacks\n")
    code = f"""
        import logging, os, sys, time, aggregator
        sys.path.append("{tmp_path}")
        import mill, oven
        aggregator.install(release="1.0")
        installed = time.time()
        while os.stat(oven.__file__).st_ctime <= installed:
            os.utime(oven.__file__)
        aggregator.install("bakery", "{release}")
        for module in (mill, oven):
            try: module.work()
            except Exception: logging.exception("no bread")
    """
    with FakeNode(tmp_path / "ingest.sock") as node:
        run(tmp_path, code)
    failing = [each["exceptions"][0]["frames"][-1] for each in node.records]
    assert [len(each.get("snippet", ())) for each in failing] == [3, lines]

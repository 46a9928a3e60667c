"""A dependency logs a customer's name. The name stays in the fleet."""

import sys

import msgspec

from aggregator.pulls.fixers.engine import describe
from aggregator.records.record import ErrorRecord
from node.cli.command import Cli
from node.cli.errors.detail import detail_text
from node.cli.errors.mcp import Tools
from tests import forked
from tests.fleet.shop import eventually

MILL = """
import logging
def grind(name):
    logging.error("gave up on %s", name)
    logging.error("dropped %s", name, exc_info=KeyError("town"))
"""
PROGRAM = """
import logging, sys, aggregator
sys.path.append("site-packages")
import mill
aggregator.install("shop")
logging.warning("opening %s", "early")
for number in range(10):
    logging.warning("sack %s", number)
mill.grind("Lovelace")
assert aggregator.flush(60)
"""


def test_value_that_a_dependency_logs_takes_no_way_out_of_the_fleet(start, shop, tmp_path):
    chat = tmp_path / "chat"
    chat.touch()
    node = start(
        {
            "bundle.threshold": 1,
            "notify.command": ["sh", "-c", f"cat >> {chat}"],
            "notify.interval": "10ms",
        }
    )
    (tmp_path / "site-packages").mkdir()
    (tmp_path / "site-packages/mill.py").write_text(MILL)
    (program := tmp_path / "program.py").write_text(PROGRAM)
    done = forked.run([sys.executable, str(program)], env=node.environment, cwd=tmp_path)
    assert done.returncode == 0, done.stderr
    eventually(lambda: len(shop.issues()) == 2, "the issues")
    eventually(lambda: "gave up on" in chat.read_text(), "the notification")
    for issue in shop.issues():
        for part in ("root: opening early\n", "root: gave up on …\n", "aggregator show"):
            assert part in issue["body"]
    published = [chat.read_text(), shop.issues()]

    cli = Cli(node.config, environment=node.environment)
    tools = Tools(cli)
    for row in node.errors():
        name = row["signature"]
        record = msgspec.convert(cli.node.show(name).records[0], ErrorRecord)
        assert "Lovelace" in record.logs[-1]
        eventually(lambda id=record.id: '"message"' in tools.search_errors(id), "the occurrence")
        detail = cli.node.show(name)
        assert f"(last 10 of {len(record.logs)} lines" in detail_text(detail)
        (found,) = node.cli("errors", record.id)
        assert "opening early" in detail_text(cli.node.show(found["occurrences"][0]["name"]))
        published += tools.show_error(name), tools.explain_error(name), tools.search_errors(record.id)
        published.append(describe(record, ("pytest",)))

    name = node.cli("merge", "--like", "gave up on *")["pattern"]["name"]
    published += tools.show_error(name), tools.explain_error(name), node.cli("preview", name)
    assert "lovelace" not in str(published).lower()

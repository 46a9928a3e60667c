"""`aggregator report` reads the library's variables, and uses the spool while no node runs."""

import socket

import pytest

from node.api.client import Unreachable
from node.cli import report
from node.cli.command import Cli


@pytest.mark.parametrize("name", ["service", "release", "environment"])
@pytest.mark.parametrize(
    ("variable", "option", "expected"),
    [("staging", "", "staging"), ("staging", "production", "production"), (" ", "", None)],
)
def test_option_takes_precedence_over_the_variable(
    tmp_path, monkeypatch, name, variable, option, expected
):
    records = []
    monkeypatch.setattr(
        report, "send", lambda _, record: records.append(record) or report.Reported("", "")
    )
    (tmp_path / "config.toml").touch()
    variables = {"HOME": str(tmp_path), f"AGGREGATOR_{name.upper()}": variable}
    report.report(Cli(tmp_path / "config.toml", environment=variables), "disk full", **{name: option})
    assert records[0].get(name) == expected


def make_cli(folder, **variables):
    (folder / "config.toml").touch()
    places = {
        "AGGREGATOR_SOCKET": str(folder / "ingest.sock"),
        "AGGREGATOR_SPOOL": str(folder / "spool"),
    }
    return Cli(folder / "config.toml", environment={"HOME": str(folder), **places, **variables})


def test_report_without_a_node_waits_in_the_spool_without_its_secrets(tmp_path):
    report.report(make_cli(tmp_path), "disk full", count=3, context=["password=hunter2hunter2"])
    (path,) = (tmp_path / "spool").iterdir()
    assert b"hunter2" not in path.read_bytes()
    assert b'"message":"disk full"' in path.read_bytes()


def test_report_fails_if_neither_a_node_nor_the_spool_takes_it(tmp_path):
    with pytest.raises(Unreachable, match="no node accepts errors"):
        report.report(make_cli(tmp_path, AGGREGATOR_ON_ABSENT="drop"), "disk full")
    (tmp_path / "spool").touch()
    with pytest.raises(Unreachable, match="cannot be saved"):
        report.report(make_cli(tmp_path), "disk full")


def test_report_that_a_node_may_have_counted_is_not_spooled(tmp_path, monkeypatch):
    monkeypatch.setattr(report, "SECONDS", 0.01)
    with socket.socket(socket.AF_UNIX) as silent:
        silent.bind(str(tmp_path / "ingest.sock"))
        silent.listen()
        with pytest.raises(Unreachable):
            report.report(make_cli(tmp_path), "disk full")
    assert not (tmp_path / "spool").exists()

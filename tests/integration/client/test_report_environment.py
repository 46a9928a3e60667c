"""`aggregator report` takes its environment from the option, and otherwise from the variable."""

import pytest

from node.cli import report
from node.cli.command import Cli


@pytest.mark.parametrize(
    ("variable", "option", "expected"),
    [("staging", "", "staging"), ("staging", "production", "production"), (" ", "", None)],
)
def test_option_takes_precedence_over_the_variable(tmp_path, monkeypatch, variable, option, expected):
    records = []
    monkeypatch.setattr(
        report, "send", lambda _, record: records.append(record) or report.Reported("", "")
    )
    (tmp_path / "config.toml").touch()
    variables = {"HOME": str(tmp_path), "AGGREGATOR_ENVIRONMENT": variable}
    report.report(Cli(tmp_path / "config.toml", environment=variables), "disk full", environment=option)
    assert records[0].get("environment") == expected

"""`aggregator pulls list` on a terminal."""

import pytest

from node.api.schemas import PullRow
from node.cli.pulls import listed


def test_whole_reason_fits_into_80_columns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    monkeypatch.setenv("COLUMNS", "80")
    why = "too many pull requests of python-package failed; to try again: aggregator pulls reset python-package"
    text = listed([PullRow("acme/shop", "s1-2be960eeef23", "", "none", 0, "", "", "", 0, "", (), why)])
    assert why in " ".join(text.split())
    assert max(map(len, text.splitlines())) <= 80

"""`aggregator pulls list` and `aggregator panic` on a terminal."""

from unittest.mock import Mock

import pytest

from node.cli.command import Usage
from node.cli.running.operate import panic
from node.pulls.cli.pulls import listed
from node.pulls.schemas import PullRow


def test_whole_reason_fits_into_80_columns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    monkeypatch.setenv("COLUMNS", "80")
    why = "too many pull requests from python-package failed; to try again: aggregator pulls reset python-package"
    text = listed([PullRow("acme/shop", "s1-2be960eeef23", "", "none", 0, "", "", "", 0, "", (), why)])
    assert why in " ".join(text.split())
    assert max(map(len, text.splitlines())) <= 80


def test_empty_list_names_the_setting() -> None:
    assert "pulls.repositories" in listed([])


def test_panic_refuses_to_close_and_end_at_once() -> None:
    with pytest.raises(Usage, match="--close first"):
        panic(Mock(), close=True, end=True)


def test_red_checks_conflict_and_requested_changes_fit_into_80_columns(monkeypatch):
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setenv("NO_COLOR", "1")
    for repository in ("acme/shop", "acme-industries/billing-api"):
        fields = (
            "s1-2be9",
            "KeyError " * 20,
            "draft",
            1234,
            "",
            "engine",
            "2026-01-01T00:00:00Z",
            1,
            "red",
            (),
            "",
        )
        text = listed([PullRow(repository, *fields, conflict=True, changes_requested_by=("ann",))])
        assert max(map(len, text.splitlines())) <= 80
        assert all(word in text for word in ("red", "conflict", "requested", "KeyError"))


def test_issue_of_a_person_is_named_with_its_repository():
    assert "acme/shop#7" in listed(
        [PullRow("acme/shop", "issue-7", "", "none", 0, "", "", "", 0, "", (), "a")]
    )

"""Rows and times, on the page and on a terminal, without a node."""

import sys
import time
from datetime import datetime
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from starlette.requests import Request

from aggregator.base.text import clock_time
from aggregator.records.record import ErrorRecord
from node.api.schemas.code import CodeFacts, CommitRow
from node.api.schemas.errors import Detail, ErrorPage, ErrorRow, IssueRef
from node.cli.errors.detail import detail_text
from node.cli.errors.listing import errors_table
from node.web import pages
from node.web.render import _templates, render
from node.web.times import sample_time, split_times

AT = "2026-01-02T03:04:05Z"
ROW = ErrorRow(
    signature="s1-0123456789", group="s1-0123456789", title="KeyError: 'currency'", count=1_900, total=1_900,
    nodes=[], machines=[], services={"storefront": 1_000, "billing": 900}, releases={},
    environments={"staging": 4, "production": 1_896}, first_seen=AT, last_seen=AT, severity="medium", threshold=3,
    state="filed", reason="", issue=IssueRef("acme/shop", 117, ""), repository="acme/shop", trend=[1] * 24,
    regression=True, assignees=["ann", "bob"],
)  # fmt: skip


def list_page(rows_by_state, repositories=()):
    def search(wanted):
        rows = rows_by_state.get(wanted.state, [])
        return ErrorPage(
            rows=rows, total=len(rows), errors=len(rows), trend_start=AT, trend_step=1, occurrences=0, exact=True,
            new=0, rising=0, new_by_release={}, repositories=list(repositories),
        )  # fmt: skip

    request = Request({"type": "http", "method": "GET", "path": "/", "query_string": b"", "headers": []})
    node = SimpleNamespace(search=search)
    return render(pages.errors(node, request), request, "read").body.decode()


@pytest.mark.long
def test_row_names_its_repository_only_if_the_fleet_has_several():
    assert "acme/shop" not in list_page({"active": [ROW]}, ["acme/shop"])
    assert "acme/shop" in list_page({"active": [ROW]}, ["acme/shop", "acme/billing"])


def test_page_and_show_have_the_link_and_the_commits_of_the_issue():
    url = "https://github.com/acme/shop"
    commit = CommitRow(
        place="cart.py:5", commit="ab" * 20, url=f"{url}/commit/abab", subject="Add <b>VAT", author="octocat", at=AT,
        pull=7, pull_url=f"{url}/pull/7", release="1.4",
    )  # fmt: skip
    code = CodeFacts(place="cart.py:5", url=f"{url}/blob/abab/cart.py#L5", commits=[commit])
    detail = Detail(ROW.group, "acme/shop", [ROW], [], [], None, [], code=code)
    page = _templates.get_template("code.html").render(detail=detail, parts=SimpleNamespace(ago=str))
    assert all(f'href="{each}"' in page for each in (code.url, commit.url, commit.pull_url))
    assert "Add &lt;b&gt;VAT" in page
    shown = detail_text(detail)
    assert code.url in shown
    assert 'cart.py:5 in abababa "Add <b>VAT" (octocat, 2026-01-02, #7, part of release 1.4)' in shown


@pytest.mark.parametrize("columns", [80, 120, 160])
def test_terminal_shows_regression_environment_and_assignee(monkeypatch, columns):
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    monkeypatch.setenv("COLUMNS", str(columns))
    monkeypatch.setenv("NO_COLOR", "1")
    shown = errors_table([ROW, replace(ROW, regression=False, resolved=True, environments={})])
    assert all(each in shown for each in ("[regression, @ann +1] KeyError", "prod", "closing #117"))
    assert max(map(len, shown.splitlines())) <= columns


def test_time_in_a_sentence_is_found_with_its_date():
    at = time.time() // 60 * 60 + 400 * 86_400
    before, (_, moment), after = split_times(f"until {clock_time(at, time.time())} UTC: known")
    assert (before, datetime.fromisoformat(moment).timestamp(), after) == (
        ("until ", ""),
        at,
        (": known", ""),
    )


@pytest.mark.parametrize("text", ["at 25:61 UTC", "31 Feb 10:00 UTC", "10:00 UTC+2", "10:11:12 UTC"])
def test_other_times_in_a_sentence_stay_text(text):
    assert list(split_times(text)) == [(text, "")]


@pytest.mark.parametrize("given", [None, "yesterday", -1.0, 1e300, float("nan")])
def test_sample_with_an_unreadable_time_shows_none(given):
    assert sample_time(ErrorRecord(message="failed", time=given)) == ""

"""Tables fit the terminal, and show the text of an error without its control characters."""

import json
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from aggregator.counts.writer import OVERFLOW_NAME
from aggregator.records.record import ErrorRecord
from aggregator.reporters.follow.dry_run import _format_row
from aggregator.state import Fact, FactKey, IssueState
from node.api.queries import Queries
from node.api.schemas.errors import Detail, ErrorFilter, ErrorRow
from node.api.words.answers import first_of, problems_in
from node.cli import tables
from node.cli.command import format_json
from node.cli.errors.detail import detail_text
from node.cli.errors.listing import errors_table
from node.cli.settings.config import set_setting, show_settings
from tests.integration.command_line import CommandLine
from tests.integration.view import NOW, WINDOW, some_view
from tests.unit.factories import BOB, name, tally

ESCAPE = "\x1b]0;title\x07\x1b[2J\u202e"


def test_text_of_a_record_cannot_control_the_terminal() -> None:
    record = ErrorRecord(
        message=ESCAPE, type=ESCAPE, context={ESCAPE: ESCAPE, "map": {ESCAPE: [ESCAPE]}}
    )
    plain = {"message": record.message, "type": record.type, "context": record.context}
    assert detail_text(Detail("s1-0", "", [], [], [], None, [plain])).replace("\n", "").isprintable()


def test_json_cannot_control_the_terminal_and_keeps_its_value() -> None:
    value = {"message": f"{ESCAPE}\x9b31m\U000e0041 Grüße"}
    for indent in (2, -1):
        shown = format_json(value, indent)
        assert shown.replace("\n", "").isprintable()
        assert "Grüße" in shown
        assert json.loads(shown) == value


async def test_an_error_in_two_repositories_shows_both_issues(tmp_path: Path) -> None:
    view = some_view(tmp_path)
    view.known.shared.put_fact(FactKey("acme/web", name(3)), Fact(IssueState.FILED, NOW, 7))
    found = await Queries(view.services).errors(ErrorFilter())
    rows = [msgspec.json.decode(row, type=ErrorRow) for row in found]
    assert "issue #12, #7" in errors_table(rows)


async def test_status_warns_for_an_hour_after_errors_found_no_room(tmp_path: Path) -> None:
    view = some_view(tmp_path)
    queries, overflow = Queries(view.services), tally(signature=OVERFLOW_NAME, group=OVERFLOW_NAME)
    assert not problems_in(await queries.status())
    view.count(overflow, number=1)
    view.count(overflow, origin=BOB)
    [warning] = problems_in(await queries.status())
    assert "and 1 other machine had too many different errors" in warning
    view.clock.time = WINDOW + 3_601
    assert not problems_in(await queries.status())


@pytest.fixture
def terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    """Tables see a terminal with 80 columns."""
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setenv("NO_COLOR", "1")
    stdout = SimpleNamespace(isatty=lambda: True)
    monkeypatch.setattr(tables, "sys", SimpleNamespace(stdout=stdout, maxsize=sys.maxsize))


@pytest.mark.usefixtures("terminal")
def test_settings_fit_80_columns(tmp_path: Path) -> None:
    machine = CommandLine(tmp_path)
    machine.do(set_setting, key="bundle.threshold", value="5")
    shown = machine.do(show_settings).out
    assert "config.toml" in shown
    assert max(map(len, shown.splitlines())) <= 80


@pytest.mark.usefixtures("terminal")
def test_a_wide_character_takes_two_columns() -> None:
    for title, shown in (
        ("x" * 77, "x" * 77),
        ("x" * 78, "x" * 76 + "…"),
        ("満" * 38, "満" * 38),
        ("満" * 39, "満" * 38 + "…"),
    ):
        assert tables.table(("N", "TITLE"), [(1, title)], "") == f"N  TITLE\n1  {shown}"


def test_cells_and_fields_are_padded_by_their_width() -> None:
    rows = [("決済サービス", "a"), ("cafe\u0301", "b"), ("🚀", "c"), ("shop", "d")]
    padded = ["決済サービス  a", "cafe\u0301          b", "🚀            c", "shop          d"]
    assert tables.table(("SERVICE", "N"), rows, "").split("\n") == ["SERVICE       N", *padded]
    assert tables.fields(rows).split("\n") == padded


def test_a_long_name_is_cut_by_its_width() -> None:
    assert first_of(["決済サービス", "shop"], 12) == "決済サービス +1"
    assert first_of(["決済サービス", "shop"], 8) == "決済サ… +1"
    assert first_of(["cafe\u0301 au lait"], 5) == "cafe\u0301…"


@pytest.mark.usefixtures("terminal")
def test_wide_words_are_wrapped_by_their_width() -> None:
    assert tables.wrap("決済サービス 決済サービス shop", 60) == ["決済サービス 決済", "サービス shop"]


def test_dry_run_wraps_a_title_by_its_width(monkeypatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    assert _format_row("1  決済  ", "満" * 40) == f"1  決済  {'満' * 35}\n{' ' * 9}{'満' * 5}"


@pytest.mark.long
def test_a_table_without_wide_characters_does_not_load_wcwidth() -> None:
    code = (
        "import sys; from node.cli.errors.listing import BARS, table;"
        "table(('A', 'B'), [(BARS + '↑≥…', 'x')], ''); sys.exit('wcwidth' in sys.modules)"
    )
    assert subprocess.run([sys.executable, "-c", code]).returncode == 0

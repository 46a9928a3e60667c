"""Generated pages match the code, and every name that users see is documented."""

import re
from pathlib import Path

from aggregator.base.reason import Reason
from aggregator.notify import KINDS
from node.cli.app import make_parser
from tests.docs.commands import PAGES, ROOT
from tests.hostile import BAD, SENT
from tests.integration.run_cli import verbs
from tests.reference import write_pages

DOCS = ROOT / "docs"
DOCTOR = [*(ROOT / "node" / "ops" / "doctor").glob("*.py"), *(ROOT / "node").rglob("doctor.py")]


def text(name: str) -> str:
    return (DOCS / name).read_text()


def section(name: str, heading: str) -> str:
    return text(name).split(f"\n## {heading}\n")[1].split("\n## ")[0]


def checks() -> set[str]:
    """All checks of `doctor`."""
    code = "".join(path.read_text() for path in DOCTOR)
    return set(re.findall(r'(?:ok|problem|unknown)\(\s*"(\w+)"', code))


def test_every_command_is_documented() -> None:
    page = text("reference/commands.md")
    assert "`aggregator peers`" in page  # This other name of `machines` has the same subcommands.
    names = {re.sub(r"^peers ", "machines ", name) for name in verbs(make_parser())}
    assert [name for name in names if not re.search(rf"`(aggregator )?{name}[ `]", page)] == []


def test_every_check_of_doctor_is_documented() -> None:
    assert (
        set(
            re.findall(
                r"^\| `(\w+)` \|", section("reference/troubleshooting.md", "Checks"), re.MULTILINE
            )
        )
        == checks()
    )


def test_every_symptom_has_existing_checks_and_every_check_has_a_symptom() -> None:
    rows = re.findall(
        r"^\| (?!what you see|---)(.*?) \| (.*?) \|(.*)\|$",
        section("reference/troubleshooting.md", "Symptoms"),
        re.MULTILINE,
    )
    named = [set(re.findall(r"`(\w+)`", looked)) for _, _, looked in rows]
    assert len(rows) > 15
    assert set[str]().union(*named) == checks()
    without = [what for (_, what, _), each in zip(rows, named, strict=True) if not each]
    assert all("`aggregator " in what for what in without), "a symptom without a check needs a command"


def test_every_reason_has_a_text_of_its_own_in_the_file_that_the_page_links() -> None:
    """An enum makes a name with the text of another one its alias."""
    assert "](reasons.md)" in text("reference/troubleshooting.md")
    assert [reason.name for reason in Reason if reason.value] == list(Reason.__members__)


def test_every_protocol_between_nodes_is_documented() -> None:
    code = "".join(path.read_text() for path in ROOT.glob("[an]*/cluster/**/*.py"))
    names = set(re.findall(r'"/error-aggregator/([\w-]+/\d+)"', code))
    assert names == set(re.findall(r"`([\w-]+/\d+)`", section("internals/protocols.md", "Connection")))


def test_every_label_of_refused_records_is_documented() -> None:
    page = text("reference/troubleshooting.md").split("## Refused at the ingest socket")[1]
    words = {bad.counted for bad in BAD} - {SENT}
    assert [word for word in sorted(words) if f"`{word}`" not in page] == []


def test_every_reason_for_closing_a_connection_is_documented() -> None:
    code = "".join(path.read_text() for path in (ROOT / "node" / "ingest").glob("*.py"))
    ends = set(re.findall(r'(?:_send_away\(\w+, |on_failure\(|_end\()"(\w+)"', code))
    assert {"busy", "gap", "stopping", "storage"} <= ends
    assert [
        end
        for end in sorted(ends)
        if f"`{end}`" not in text("internals/protocols.md") + text("reference/troubleshooting.md")
    ] == []


def test_every_kind_of_event_is_documented() -> None:
    assert re.findall(r"^\| `(\w+)` \|", section("reference/alerts.md", "Events"), re.MULTILINE) == list(
        KINDS
    )


def test_reference_matches_the_code():
    for path, generated in write_pages().items():
        assert path.read_text() == generated, "run: make reference"


def test_table_rows_stay_on_one_line():
    """Markdown ends a row at a line break."""
    for page in PAGES:
        assert re.findall(r"(?m)^\| .*[^|\n]$", page.read_text()) == [], page


def test_every_page_is_reachable_from_the_readme() -> None:
    reached, waiting = set[Path](), [ROOT / "README.md"]
    while waiting:
        here = waiting.pop()
        reached.add(here)
        linked = re.findall(r"\]\(([^)#:\s]+\.md)", here.read_text())
        waiting += {(here.parent / each).resolve() for each in linked} - reached
    assert [each.name for each in PAGES if each not in reached] == []


def test_readme_says_how_a_further_machine_differs_from_the_first() -> None:
    """`join` refuses a machine that ran `init`, and a machine without `enable` never takes over."""
    steps = section("../README.md", "Add more machines")
    assert "skip `aggregator init`" in steps
    assert "`aggregator enable" in steps

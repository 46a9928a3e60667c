"""Commands and answers about an issue that a person has closed as a duplicate."""

from unittest.mock import AsyncMock

import msgspec
import pytest

from aggregator.state import kinds
from node.api import digest
from node.api.errors.index import UnknownNameError
from node.api.queries import Queries
from node.api.refusals import BadRequestError
from node.api.schemas.decisions import DecisionRequest
from node.api.schemas.errors import ErrorRow
from node.api.words.answers import reason_text
from node.api.words.digest import write_digest
from node.cli.errors.detail import error_text
from tests.integration.whole_filer import WholeFiler

EXPORT, IMPORT = {"message": "the export stops"}, {"message": "no file to import"}


@pytest.fixture
async def node():
    """The export has issue 1 and the import has issue 2. A maintainer has written issue 3."""
    made = await WholeFiler().start()
    made.names = []
    for record in (EXPORT, IMPORT):
        made.names += await made.send(record)
        await made.file()
    made.github.virtual.report_by_hand("The export loses a row", "", "maintainer")
    return made


async def close(node, duplicate, original):
    node.github.virtual.close(duplicate, "duplicate", duplicate_of=original)
    await node.file()


async def find_row(node, index):
    (row,) = [each for each in await node.rows() if each["signature"] == node.names[index]]
    return row


async def test_answers_name_the_persons_issue_until_ours_reopens(node, monkeypatch):
    monkeypatch.setattr(digest, "list_running_programs", AsyncMock(return_value=[]))
    with pytest.raises(UnknownNameError, match=r"did not create the issue #3.*as a duplicate of #3"):
        await node.order("merge", "1", "3")
    await close(node, 1, 3)
    row = await find_row(node, 0)
    assert (row["issue"]["number"], row["issue"]["original"]) == (1, 3)
    assert (row["state"], row["closed"], row["resolved"]) == ("filed", True, False)
    shown = msgspec.convert(row, ErrorRow)
    assert reason_text(shown) == "closed #1: a duplicate of #3"
    assert "acme/old/issues/3" in error_text(shown)
    lines = {each.ending: each.url for each in write_digest(await Queries(node.services).digest("1d"))}
    assert [url[-2:] for ending, url in lines.items() if "#1 closed as duplicate of #3" in ending] == [
        "/3"
    ]
    ruled = await node.commands.decide(DecisionRequest(action="resolve", subject="1"))
    assert "never changes a person's issue, so close #3" in " ".join(ruled.notes)
    assert (ruled.issues, ruled.decisions) == ([], [])
    await node.file()
    assert node.open() == [2, 3]

    node.github.virtual.close(3, "completed")
    await node.file()
    await node.send(EXPORT, release="2.1")
    await node.file()
    row = await find_row(node, 0)
    assert (node.open(), row["issue"].get("original"), row["closed"]) == ([1, 2], None, False)


async def test_both_errors_show_the_open_issue_until_they_are_split(node):
    await node.order("mute", "1")
    await close(node, 1, 2)
    assert [(each["issue"]["number"], each["state"]) for each in await node.rows()] == [(2, "filed")] * 2
    for action in ("mute", "unmute", "refile"):
        with pytest.raises(BadRequestError, match="#1 is a duplicate of #2"):
            await node.order(action, "1")
    await node.order("split", "1")
    assert [bool(node.known.shared.read(kinds.MUTE, each)) for each in node.names] == [True, False]
    await node.order("unmute", "1")
    await node.send(EXPORT)
    await node.file()
    assert node.open() == [1, 2, 3]
    assert "regression" not in node.told
